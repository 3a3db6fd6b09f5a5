# A three-node cluster on one host, for trying out Kvorum. See docs/getting-started/docker.md.
#   export KVORUM_REQUIREPASS=$(openssl rand -hex 16) KVORUM_CLUSTER_SECRET=$(openssl rand -hex 32)
#   docker compose -f deploy/compose.yaml up --build
# Connect with `redis-cli -a $KVORUM_REQUIREPASS -p 7000`. The dashboard is at http://127.0.0.1:9000.
# The profile `backup` adds a continuous backup to S3, and `monitoring` adds Prometheus and Grafana.
x-kvorum: &kvorum
  build: { context: .., dockerfile: deploy/Dockerfile }
  image: kvorum:0.7.0-dev
  restart: unless-stopped

x-node: &node
  <<: *kvorum
  # Gives a leader time to transfer leadership and finish the writes in flight.
  stop_grace_period: 30s
  # This name resolves to the nodes that are running.
  networks: { default: { aliases: [kvorum] } }
  environment: &environment
    KVORUM_REQUIREPASS: ${KVORUM_REQUIREPASS:?set a password for clients}
    KVORUM_CLUSTER_SECRET: ${KVORUM_CLUSTER_SECRET:?set a secret for the nodes}
    KVORUM_JOIN: node1:16379,node2:16379,node3:16379
    KVORUM_BOOTSTRAP_EXPECT: "3"
    KVORUM_SENTINEL_PORT: "26379"
    KVORUM_SENTINEL_PASSWORD: ${KVORUM_SENTINEL_PASSWORD:-${KVORUM_REQUIREPASS}}

services:
  node1:
    <<: *node
    environment: { <<: *environment, KVORUM_ANNOUNCE: node1 }
    ports: ["127.0.0.1:7000:6379", "127.0.0.1:9000:8379", "127.0.0.1:27000:26379"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    environment: { <<: *environment, KVORUM_ANNOUNCE: node2 }
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:9001:8379", "127.0.0.1:27001:26379"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    environment: { <<: *environment, KVORUM_ANNOUNCE: node3 }
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:9002:8379", "127.0.0.1:27002:26379"]
    volumes: ["node3:/data"]

  backup:
    <<: *kvorum
    profiles: [backup]
    # A backup allows only one writer. Compose does not scale a service that has a container name.
    container_name: ${COMPOSE_PROJECT_NAME}-backup
    # The backup stops before the nodes, so that it can fetch and upload the latest writes.
    depends_on: [node1, node2, node3]
    stop_grace_period: 2m
    # The image's health check is for nodes.
    healthcheck: { disable: true }
    # The shell checks BACKUP_URL, because Compose would require it even without this profile.
    entrypoint:
      - sh
      - -ec
      - |
        if [ -n "$$BACKUP_KEY" ]; then
          (umask 077 && echo "$$BACKUP_KEY" > /tmp/backup.key)
          set -- --key-file /tmp/backup.key
        fi
        exec bin/kvorum backup "$${BACKUP_URL:?set it to s3://bucket/prefix}" --follow \
          --keep "$$BACKUP_KEEP" --spool /data/spool --host kvorum --port 6379 "$$@"
    environment:
      KVORUM_CLI_AUTH: ${KVORUM_REQUIREPASS}
      BACKUP_KEEP: ${BACKUP_KEEP:-14d}
      # These are passed on if they are set.
      BACKUP_URL:
      BACKUP_KEY:
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_REGION:
      AWS_ENDPOINT_URL:
      KVORUM_S3_ADDRESSING:
      KVORUM_S3_SSE:
      KVORUM_S3_SSE_KMS_KEY_ID:
      KVORUM_S3_WRITE_ONCE:
    volumes: ["backup:/data"]

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    secrets: [kvorum-password]
    volumes: ["./prometheus:/etc/prometheus:ro", "prometheus:/prometheus"]
  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${KVORUM_REQUIREPASS}
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/data-source.yml:/etc/grafana/provisioning/datasources/kvorum.yml:ro
      - ./grafana/dashboard-provider.yml:/etc/grafana/provisioning/dashboards/kvorum.yml:ro
      - ./grafana/kvorum.json:/etc/grafana/dashboards/kvorum.json:ro
      - grafana:/var/lib/grafana

secrets:
  kvorum-password: { environment: KVORUM_REQUIREPASS }

volumes: { node1: {}, node2: {}, node3: {}, backup: {}, prometheus: {}, grafana: {} }
