"""Writes through Sentinel: redis-py-sentinel.py default|tuned KEY SENTINEL...; see sentinelWriter."""

import sys

import redis

options, key, *addresses = sys.argv[1:]
sentinels = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
tuned = {}
if options == "tuned":
    once = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
    tuned = {"socket_timeout": 6, "sentinel_kwargs": {"socket_timeout": 1, "retry": once}}
client = redis.Sentinel(sentinels, **tuned).master_for("mymaster")
for line in sys.stdin:
    try:
        client.rpush(key, line.strip())
        print("ok", flush=True)
    except redis.RedisError as err:
        print("error", repr(err), flush=True)
