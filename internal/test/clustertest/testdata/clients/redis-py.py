"""What redis-py finds in a cache: redis-py.py cluster|plain HOST PORT [CA CERT KEY] prints {"size", "lists", "read"}; see TestClientLibraries."""

import json
import sys

import redis

mode, host, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
tls = dict(zip(["ssl_ca_certs", "ssl_certfile", "ssl_keyfile"], sys.argv[4:]))
if tls:
    tls.update(ssl=True, ssl_check_hostname=True, retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0))
if mode == "cluster":
    client = redis.RedisCluster(host=host, port=port, decode_responses=True, **tls)
    every = {"target_nodes": redis.RedisCluster.PRIMARIES}  # without it redis-py asks one node
else:
    client = redis.Redis(host=host, port=port, decode_responses=True, **tls)
    every = {}
lists = [client.keys("*", **every), list(client.scan_iter(count=50))]
read = sum(client.get(key) == key for key in lists[0])
print(json.dumps({"size": client.dbsize(**every), "lists": lists, "read": read}))
