# Adds persistence to compose.yaml. Each node's journal is in its volume, which `down -v` deletes.
# Pass this file to every later `up`. Without it, the journals stay on, but the other settings below are reset.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.persistence.yaml up -d --wait
x-persistent: &persistent
  environment:
    RINGCACHE_APPENDONLY: "yes"
    RINGCACHE_APPENDFSYNC: ${APPENDFSYNC:-everysec}
    RINGCACHE_SHUTDOWN_GRACE_PERIOD: "40"
  stop_grace_period: 40s # shutdown-timeout, and the last sync of the journal

services:
  node1: *persistent
  node2: *persistent
  node3: *persistent
