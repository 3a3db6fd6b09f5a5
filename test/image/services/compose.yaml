# Services as they are written for the Redis and Valkey images. Only the `image` lines differ, and
# the lines that are marked as added.
services:
  password-flag:
    image: kvorum:redis
    command: redis-server --requirepass ${PASSWORD}
    healthcheck: { test: [CMD, redis-cli, -a, "${PASSWORD}", ping] }
    volumes: ["password-flag:/data"]

  password-variable:
    image: kvorum:redis
    command: [sh, -c, 'exec redis-server --appendonly yes --requirepass "$$REDIS_PASSWORD"']
    environment: { REDIS_PASSWORD: "${PASSWORD}" }
    healthcheck:
      test: '[ "$$(redis-cli --pass "$$REDIS_PASSWORD" ping 2>/dev/null)" = PONG ]'
    volumes: ["password-variable:/data"]

  password-file:
    image: kvorum:redis
    command:
      - bash
      - -c
      - docker-entrypoint.sh --requirepass "$$(cat /run/secrets/password)"
    secrets: [password]
    healthcheck:
      test: REDISCLI_AUTH=$$(cat /run/secrets/password) redis-cli ping | grep -q PONG
    volumes: ["password-file:/data"]

  append-only:
    image: kvorum:redis
    command: redis-server --appendonly yes --appendfsync everysec --maxmemory 256mb --maxmemory-policy noeviction --requirepass ${PASSWORD}
    healthcheck:
      test: [CMD, redis-cli, --no-auth-warning, -a, "${PASSWORD}", --raw, incr, ping]
    volumes: ["./owned-by-root:/data"]

  flags-only:
    image: kvorum:redis
    command: --save 60 1 --loglevel warning
    environment: { KVORUM_PROTECTED_MODE: "no" } # Added, because there is no password.
    healthcheck: { test: [CMD-SHELL, redis-cli ping | grep PONG] }
    volumes: ["flags-only:/data"]

  no-command:
    image: kvorum:redis
    environment: { KVORUM_PROTECTED_MODE: "no" } # Added, because there is no password.
    healthcheck: { test: redis-cli -h localhost -p 6379 ping || exit 1 }
    volumes: ["no-command:/data"]

  mounted-file:
    image: kvorum:redis
    command: redis-server /usr/local/etc/redis/redis.conf
    healthcheck: { test: [CMD, redis-cli, -e, -u, "redis://default:${PASSWORD}@localhost/0", ping] }
    volumes: ["./redis.conf:/usr/local/etc/redis/redis.conf:ro", "mounted-file:/var/lib/redis"]

  file-only:
    image: kvorum:redis
    command: [/etc/redis/redis.conf]
    volumes: ["./relative-dir.conf:/etc/redis/redis.conf:ro", "file-only:/data"]

  standard-input:
    image: kvorum:redis
    entrypoint: [/bin/bash, -c]
    command:
      - |
        exec redis-server - <<END
        requirepass ${PASSWORD}
        save 900 1
        END
    environment: { REDISCLI_AUTH: "${PASSWORD}" }
    healthcheck: { test: echo ping | redis-cli | grep -qx PONG }
    volumes: ["standard-input:/data"]

  valkey:
    image: kvorum:redis
    command: valkey-server --save 30 1 --requirepass "${UNSET:-}" --protected-mode no
    healthcheck: { test: valkey-cli ping | grep -q PONG }
    volumes: ["valkey:/data"]

  hardened:
    image: kvorum:redis
    user: 1234:1234
    read_only: true
    command: [redis-server, --save, "", --appendonly, "no", --requirepass, "${PASSWORD}"]
    environment: { VALKEYCLI_AUTH: "${PASSWORD}" }
    healthcheck: { test: [CMD, valkey-cli, -e, ping] }
    volumes: ["hardened:/data"]

  redis-data:
    image: kvorum:redis
    command: redis-server --appendonly yes --requirepass ${PASSWORD}
    environment: { KVORUM_IMPORT_REDIS_DATA: "yes" } # Added, because the volume has Redis's data.
    healthcheck: { test: "redis-cli -a ${PASSWORD} info persistence | grep -q loading:0" }
    volumes: ["./written-by-redis:/data"]

secrets:
  password: { file: ./password.txt }

volumes:
  password-flag:
  password-variable:
  password-file:
  flags-only:
  no-command:
  mounted-file:
  file-only:
  standard-input:
  valkey:
  hardened:
