"""redis-py subscribes through one node and publishes through another: redis-py-channels.py cluster|plain NAME HOST PORT PORT; see TestLibrariesSubscribe."""

import sys
import threading
import time

import redis

mode, name, host, *ports = sys.argv[1:]
kind = redis.RedisCluster if mode == "cluster" else redis.Redis
subscriber, publisher = (kind(host=host, port=int(port), decode_responses=True) for port in ports)
KINDS = {"message": "channel", "pmessage": "pattern", "smessage": "shard"}


def forever(step):
    """Calls step again and again. redis-py connects and subscribes anew at the next call after an error."""
    while True:
        try:
            step()
        except Exception as err:  # RedisCluster of 7.3 raises AttributeError if it cannot connect
            print(repr(err), file=sys.stderr)
            time.sleep(0.1)


def publish():
    time.sleep(0.1)
    publisher.publish(name, time.time_ns() // 10**6)
    publisher.spublish(name, time.time_ns() // 10**6)


def listen(get):
    message = get(timeout=0.1)
    if message and message["type"] in KINDS:
        sys.stdout.write(f"{KINDS[message['type']]} {message['data']}\n")
        sys.stdout.flush()


channels, shards = subscriber.pubsub(), subscriber.pubsub()
channels.subscribe(name)
channels.psubscribe(name + "*")
shards.ssubscribe(name)
get_sharded = shards.get_sharded_message if mode == "cluster" else shards.get_message
for step in (lambda: listen(channels.get_message), lambda: listen(get_sharded)):
    threading.Thread(target=forever, args=(step,), daemon=True).start()
forever(publish)
