# Adds TLS, ACL users and a cluster secret to compose.yaml.
#
#   deploy/compose/secrets.sh    # once; needs cachectl and openssl
#   docker compose -f deploy/compose.yaml -f deploy/compose.secure.yaml up -d --wait
#   cachectl --cacert deploy/secrets/ca/ca.crt --user admin --pass-file deploy/secrets/admin.password status
x-settings: &settings
  RINGCACHE_PORT: "0"
  RINGCACHE_TLS_CERT_FILE: /etc/ringcache/node.crt
  RINGCACHE_TLS_KEY_FILE: /etc/ringcache/node.key
  RINGCACHE_TLS_CA_CERT_FILE: /etc/ringcache/ca.crt
  RINGCACHE_TLS_AUTH_CLIENTS: "no"
  RINGCACHE_TLS_CLUSTER: "yes"
  RINGCACHE_HTTP_TLS: "yes"
  RINGCACHE_CLUSTER_SECRET_FILE: /etc/ringcache/secret
  RINGCACHE_ACLFILE: /etc/ringcache/users.acl
  RINGCACHE_CACERT: /etc/ringcache/ca.crt # for the health check

# A directory, because a container would not see the replacement of a file that is mounted by itself.
x-secrets: &secrets
  {type: bind, source: "${SECRETS_DIR:-./secrets}/node", target: /etc/ringcache, read_only: true, bind: {create_host_path: false}}

services:
  node1:
    environment: {<<: *settings, RINGCACHE_TLS_PORT: "7000"}
    volumes: [*secrets]
  node2:
    environment: {<<: *settings, RINGCACHE_TLS_PORT: "7001"}
    volumes: [*secrets]
  node3:
    environment: {<<: *settings, RINGCACHE_TLS_PORT: "7002"}
    volumes: [*secrets]
  backup:
    environment:
      RINGCACHE_CACERT: /etc/ringcache/ca.crt
      RINGCACHE_SNI: node1 # or it would look for the other nodes at their announced name, localhost
      RINGCACHE_USER: admin # the service also restores
      RINGCACHE_REQUIREPASS_FILE: /etc/ringcache/admin.password
    volumes:
      - {<<: *secrets, source: "${SECRETS_DIR:-./secrets}/backup"}
  prometheus:
    volumes:
      - ./compose/prometheus.secure.yml:/etc/prometheus/prometheus.yml:ro
      - ${SECRETS_DIR:-./secrets}/prometheus:/etc/prometheus/secrets:ro
