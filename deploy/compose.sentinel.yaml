# Makes every node of compose.yaml a sentinel, for the master name mymaster.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.sentinel.yaml up -d --wait
#
# Clients on the host use localhost:26379, localhost:26380 and localhost:26381. Clients in this Compose network use
# node1:26379, node2:26380 and node3:26381, and need ENDPOINT_TYPE=ip for `up`.
# With compose.secure.yaml, set SENTINEL_TLS=yes, so that the sentinel ports use TLS too.
services:
  node1:
    extends: {file: compose/sentinel-ports.yaml, service: "26379-tls-${SENTINEL_TLS:-no}"}
    environment: {RINGCACHE_CLIENT_MODE: standalone}
    ports: ["127.0.0.1:26379:26379"]
  node2:
    extends: {file: compose/sentinel-ports.yaml, service: "26380-tls-${SENTINEL_TLS:-no}"}
    environment: {RINGCACHE_CLIENT_MODE: standalone}
    ports: ["127.0.0.1:26380:26380"]
  node3:
    extends: {file: compose/sentinel-ports.yaml, service: "26381-tls-${SENTINEL_TLS:-no}"}
    environment: {RINGCACHE_CLIENT_MODE: standalone}
    ports: ["127.0.0.1:26381:26381"]
