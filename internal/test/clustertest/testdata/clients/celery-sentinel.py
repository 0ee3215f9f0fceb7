"""Enqueues and runs jobs through Sentinel: celery-sentinel.py default QUEUE SENTINEL...; see sentinelWriter."""

import os
import sys
import threading

import celery

_, queue, *addresses = sys.argv[1:]
app = celery.Celery(broker=";".join(f"sentinel://{address}" for address in addresses))
app.conf.task_default_queue = queue
app.conf.broker_transport_options = {"master_name": "mymaster"}


def say(line):
    os.write(1, f"{line}\n".encode())  # the worker redirects sys.stdout


@app.task(name="job")
def job(number):
    say(f"ran {number}")


def enqueue():
    for line in sys.stdin:
        try:
            job.delay(line.strip())
            say("ok")
        except Exception as err:
            say(f"error {err!r}")
    os._exit(0)


@celery.signals.worker_ready.connect
def start(**_):
    threading.Thread(target=enqueue).start()


app.worker_main(["--quiet", "worker", "--pool=solo"])
