"""redis-py keeps values in its own memory: redis-py-cache.py cluster|plain HOST PORT; see TestLibrariesCache.

It reads the key that each line of its input names. It answers with a line: whether the value came from its cache, and the value.
"""

import sys

import redis
from redis.cache import CacheConfig

mode, host, port = sys.argv[1:]
kind = redis.RedisCluster if mode == "cluster" else redis.Redis
client = kind(host=host, port=int(port), protocol=3, cache_config=CacheConfig(), decode_responses=True)

# redis-py does not count its hits. A value is from its cache if it has sent nothing for it.
sent = 0
send = redis.Connection.send_packed_command


def counting(*args, **kwargs):
    global sent
    sent += 1
    return send(*args, **kwargs)


redis.Connection.send_packed_command = counting

for line in sys.stdin:
    before = sent
    try:
        value = client.get(line.strip())
        print("hit" if sent == before else "miss", value, flush=True)
    except Exception as err:  # RedisCluster of 7.3 raises AttributeError if it cannot connect
        print(repr(err), file=sys.stderr)
        print("error", flush=True)
