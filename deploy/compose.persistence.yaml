# Adds persistence and backups to compose.yaml. Each node's journal is in its volume, which `down -v` deletes.
# Pass this file to every later `up`. Without it, the journals stay on, but the other settings below are reset.
#
#   docker compose -f deploy/compose.yaml -f deploy/compose.persistence.yaml up -d --wait
#
# Compose has no scheduler. For a daily backup into the volume "backups", add this line to the host's crontab:
#
#   0 3 * * * cd /path/to/ringcache && docker compose -f deploy/compose.yaml -f deploy/compose.persistence.yaml run --rm -T backup
x-persistent: &persistent
  environment:
    RINGCACHE_APPENDONLY: "yes"
    RINGCACHE_APPENDFSYNC: ${APPENDFSYNC:-everysec}
  stop_grace_period: 40s # shutdown-timeout, and the last sync of the journal

services:
  node1: *persistent
  node2: *persistent
  node3: *persistent

  # Older backups are ringcache.rdb.TIME. With compose.secure.yaml, add cachectl's TLS and login variables.
  backup:
    profiles: [backup]
    build: ..
    entrypoint: [cachectl, --addr=node1:7000]
    command: [backup, /data/ringcache.rdb]
    environment:
      RINGCACHE_BACKUP_KEEP: ${BACKUP_KEEP:-7} # not --keep, which an older image would reject
      TMPDIR: /data # for `run --rm backup restore ringcache.rdb --verify`
    volumes: ["backups:/data"]
    healthcheck: {disable: true}
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  backups:
