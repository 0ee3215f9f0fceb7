# A disposable cache: the application can recompute every key. Availability comes before keeping keys.

settings:
  maxmemory-policy: allkeys-density  # a full node evicts any key
  auto-recover: true  # after the loss of a quorum, the remaining pods resume by themselves, and may have lost writes

# Without volumes, a pod can move to any machine or zone.
persistence:
  enabled: false
volume:
  enabled: false
