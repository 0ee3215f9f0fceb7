# A three-node cluster for development. It has no password, so all ports are published on 127.0.0.1 only.
#
#   docker compose -f deploy/compose.yaml up -d --wait                # localhost:7000, dashboard at localhost:8000
#   docker compose -f deploy/compose.yaml --profile monitoring up -d  # adds Grafana at localhost:3000
#
# A full node evicts any key. For queues, locks or sessions, set MAXMEMORY_POLICY=noeviction.
#
# Use Compose 2.29 or later. compose.secure.yaml adds TLS and users, compose.persistence.yaml adds persistence, and
# compose.sentinel.yaml adds Sentinel.
#
# Compose has no scheduler. For a daily backup into the volume "backups", add this line to the host's crontab, with the
# same -f options as for `up`:
#
#   0 3 * * * cd /path/to/ringcache && docker compose -f deploy/compose.yaml run --rm -T backup
name: ringcache

x-environment: &environment
  # A new cluster uses allkeys-density in place of allkeys-lru, and one on older volumes keeps its policy.
  RINGCACHE_NEW_CLUSTER_DENSITY: "yes" # not a flag, which an older image would reject
  RINGCACHE_SHUTDOWN_GRACE_PERIOD: "30" # stop_grace_period, for `cachectl doctor`

x-node: &node
  build: ..
  command:
    - --bootstrap-expect=3
    - --join=node1:7000,node2:7001,node3:7002
    # Cluster and Sentinel clients on the host reach each node at localhost, so each node has its own ports.
    # For such clients in this Compose network, set ENDPOINT_TYPE=ip.
    - --cluster-announce-hostname=localhost
    - --cluster-preferred-endpoint-type=${ENDPOINT_TYPE:-hostname}
    - --http-port=8000
    - --maxmemory=256mb # a mem_limit must be 384m or more
    - --maxmemory-policy=${MAXMEMORY_POLICY:-allkeys-lru}
  restart: unless-stopped
  stop_grace_period: 30s # must exceed shutdown-timeout (25 s), and the time that a node needs to hand off its keys
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      RINGCACHE_PORT: "7000"
    ports: ["127.0.0.1:7000:7000", "127.0.0.1:12500:12500", "127.0.0.1:8000:8000"]
    volumes: ["node1:/data"]

  node2:
    <<: *node
    environment:
      <<: *environment
      RINGCACHE_PORT: "7001"
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:12501:12501", "127.0.0.1:8001:8000"]
    volumes: ["node2:/data"]

  node3:
    <<: *node
    environment:
      <<: *environment
      RINGCACHE_PORT: "7002"
    ports: ["127.0.0.1:7002:7002", "127.0.0.1:12502:12502", "127.0.0.1:8002:8000"]
    volumes: ["node3:/data"]

  # Older backups are ringcache.rdb.TIME.
  backup:
    profiles: [backup]
    build: ..
    entrypoint: [cachectl, --addr=node1:7000]
    command: [backup, /data/ringcache.rdb]
    environment:
      RINGCACHE_BACKUP_KEEP: ${BACKUP_KEEP:-7} # not --keep, which an older image would reject
      RINGCACHE_STRICT: "yes" # likewise for --strict
      TMPDIR: /data # for `run --rm backup restore ringcache.rdb --verify`
    volumes: ["backups:/data"]
    healthcheck: {disable: true}
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    depends_on: [prometheus]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/ringcache.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./compose/grafana-datasources.yml:/etc/grafana/provisioning/datasources/ringcache.yml:ro
      - ./compose/grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/ringcache.yml:ro
      - ./grafana/ringcache.json:/etc/grafana/dashboards/ringcache.json:ro

volumes:
  node1:
  node2:
  node3:
  backups:
