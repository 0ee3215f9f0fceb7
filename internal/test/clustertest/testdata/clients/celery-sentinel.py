"""Enqueues and runs jobs through Sentinel: celery-sentinel.py default QUEUE SENTINEL...; see sentinelWriter."""

import contextlib
import os
import re
import socket
import sys
import threading

import celery
import kombu.transport.redis
import redis

_, queue, *addresses = sys.argv[1:]
app = celery.Celery(broker=";".join(f"sentinel://{address}" for address in addresses))
app.conf.task_default_queue = queue
app.conf.broker_transport_options = {"master_name": "mymaster"}


def say(line):
    os.write(1, f"{line}\n".encode())  # the worker redirects sys.stdout


# kombu discards a job that the server has delivered in two cases. These wrappers report such a job, and do not save it.


def append(qos, message, tag, original=kombu.transport.redis.QoS.append):
    """After BRPOP, kombu writes the job to the hash "unacked", and runs it only if that succeeds."""
    try:
        original(qos, message, tag)
    except redis.ConnectionError as err:
        say(f"dropped {message.headers['id']} could not be written to unacked: {err!r}")
        raise


def close(channel, original=kombu.transport.redis.Channel.close):
    """When any of its connections fails, kombu closes all of them without reading the reply to BRPOP."""
    sock, unread = channel._in_poll and channel._in_poll._sock, b""
    if sock:
        with contextlib.suppress(OSError):
            sock.shutdown(socket.SHUT_WR)  # the server sees the same EOF as after a close
        with contextlib.suppress(OSError):
            while data := sock.recv(4096):
                unread += data
    if found := re.search(rb'"id": "(\d+)"', unread):
        say(f"dropped {found[1].decode()} was in a reply that kombu did not read")
    original(channel)


kombu.transport.redis.QoS.append = append
kombu.transport.redis.Channel.close = close


@app.task(name="job")
def job(number):
    say(f"ran {number}")


def enqueue():
    for line in sys.stdin:
        try:
            job.apply_async([line.strip()], task_id=line.strip())
            say("ok")
        except Exception as err:
            say(f"error {err!r}")
    os._exit(0)


@celery.signals.worker_ready.connect
def start(**_):
    threading.Thread(target=enqueue).start()


app.worker_main(["--quiet", "worker", "--pool=solo"])
