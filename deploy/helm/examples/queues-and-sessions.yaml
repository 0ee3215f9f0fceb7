# A store for queues, locks and sessions: no key may vanish. It needs at least three machines.

settings:
  maxmemory-policy: noeviction  # a full node rejects writes, so watch its memory

# The keys survive a restart of all pods. A power cut on all machines can lose the last writes, unless this is "always".
persistence:
  enabled: true
  appendfsync: everysec

antiAffinity: hard

backup:
  enabled: true
