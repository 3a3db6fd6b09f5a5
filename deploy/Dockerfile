# See docs/getting-started/docker.md.
#   docker build -f deploy/Dockerfile -t kvorum .
#   docker build -f deploy/Dockerfile --target redis -t kvorum:redis .
FROM node:26-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run build && npm prune --omit=dev --no-audit --no-fund

FROM node:26-bookworm-slim AS common
LABEL org.opencontainers.image.version="0.7.0-dev"
# The defaults rank below files and flags. /dev/shm is writable even with a read-only root.
ENV NODE_ENV=production \
    KVORUM_DEFAULT_BIND=0.0.0.0,:: \
    KVORUM_DEFAULT_DATA=/data \
    KVORUM_HEALTH_FILE=/dev/shm/kvorum-data-directory
WORKDIR /kvorum
COPY --from=build /build/package.json /build/LICENSE /build/CHANGELOG.md /build/SECURITY.md ./
COPY --from=build /build/bin ./bin
COPY --from=build /build/dist ./dist
COPY --from=build /build/docs ./docs
COPY --from=build /build/node_modules ./node_modules
COPY --from=build /build/deploy/kubernetes/before-stop.mjs ./deploy/kubernetes/
COPY --from=build /build/deploy/image/docker-entrypoint.sh /build/deploy/image/kvorum /usr/local/bin/
# A new volume inherits the mode of /data, so that it works with any `user:`.
RUN for name in redis-server redis-cli valkey-server valkey-cli; do ln -s kvorum /usr/local/bin/$name; done \
 && mkdir -m 1777 /data && chown node:node /data
VOLUME /data
# The ports for Redis clients, HTTP and other nodes.
EXPOSE 6379 8379 11379 16379
# Connects to the socket that locks the data directory, so the check works with any ports and with
# TLS. It is an abstract socket, so it also works on volumes that do not support socket files. The
# server names its directory in the health file. Without that file, the check tries the usual places.
# The start period allows for an import, and ends with the first success.
HEALTHCHECK --interval=10s --timeout=3s --start-period=10m \
  CMD ["node", "-e", "const { env } = process, data = env.KVORUM_DATA || '/data', file = env.KVORUM_HEALTH_FILE; process.exitCode = 1; for (const path of fs.existsSync(file ?? '') ? [fs.readFileSync(file, 'utf8').trim()] : [data, `${data}/kvorum`].filter(fs.existsSync)) { const { dev, ino } = fs.statSync(path, { bigint: true }); net.connect(`\\0kvorum-lock-${dev}-${ino}`).on('error', (error) => console.log(path, error.code)).on('end', () => process.exit(0)).resume() }"]
# On SIGTERM, the node transfers leadership and closes its write-ahead log cleanly.
STOPSIGNAL SIGTERM
ENTRYPOINT ["docker-entrypoint.sh"]

# Starts as the Redis image does: in /data, and as root, so that it can use a volume of any owner.
# The entry point then drops the privileges.
FROM common AS redis
WORKDIR /data
CMD ["redis-server"]

FROM common
# The user `node`. A kubelet can verify runAsNonRoot only for a numeric ID.
USER 1000:1000
CMD ["server"]
