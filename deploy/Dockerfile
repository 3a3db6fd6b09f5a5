# Build the image: docker build -f deploy/Dockerfile -t kvorum .
# Run a single node that other containers can connect to:
#   docker run -p 6379:6379 -v kvorum:/data -e KVORUM_REQUIREPASS=... -e KVORUM_CLUSTER_SECRET=... kvorum
FROM node:24-bookworm-slim AS build
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run build && npm prune --omit=dev --no-audit --no-fund

FROM node:24-bookworm-slim
LABEL org.opencontainers.image.version="0.6.0-dev"
ENV NODE_ENV=production \
    KVORUM_BIND=0.0.0.0,:: \
    KVORUM_DATA=/data
WORKDIR /kvorum
COPY --from=build /build/package.json /build/LICENSE /build/CHANGELOG.md /build/SECURITY.md ./
COPY --from=build /build/bin ./bin
COPY --from=build /build/dist ./dist
COPY --from=build /build/docs ./docs
COPY --from=build /build/node_modules ./node_modules
COPY --from=build /build/deploy/kubernetes/before-stop.mjs ./deploy/kubernetes/
RUN mkdir /data && chown node:node /data
# The user `node`. A kubelet can verify runAsNonRoot only for a numeric ID.
USER 1000:1000
VOLUME /data
# The ports for Redis clients, HTTP and other nodes.
EXPOSE 6379 8379 16379
# Connects to the socket that locks the data directory, so the check works with any ports and with
# TLS. It is an abstract socket, so it also works on volumes that do not support socket files.
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s \
  CMD ["node", "-e", "const { dev, ino } = require('fs').statSync(process.env.KVORUM_DATA, { bigint: true }); require('net').connect(`\\0kvorum-lock-${dev}-${ino}`).on('error', () => process.exit(1)).on('close', () => process.exit(0)).resume()"]
# On SIGTERM, the node transfers leadership and closes its write-ahead log cleanly.
STOPSIGNAL SIGTERM
ENTRYPOINT ["bin/kvorum"]
CMD ["server"]
