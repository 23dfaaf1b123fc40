"""Celery uses one address, behind which are the nodes' primary ports. A worker that imports this file counts the tasks that it runs.
Run as a program, it sends tasks until it is killed."""

import os
import time

import kombu
import redis
from celery import Celery, bootsteps

app = Celery("by_celery", broker=os.environ["REDIS_URL"])
# The timeout must come before the MASTERDOWN of a node that is cut off, because a worker exits on an error reply.
app.conf.broker_transport_options = {"socket_timeout": 3}
counters = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)


class Ticks(set):
    """If redis-py reconnects inside a callback, kombu 5.2 changes this set while it iterates, and the worker exits, with Redis too."""

    def __iter__(self):
        try:
            yield from super().__iter__()
        except RuntimeError as error:
            raise redis.ConnectionError from error


class ReconnectInsteadOfExit(bootsteps.Step):
    requires = {"celery.worker.components:Hub"}

    def create(self, worker):
        worker.hub.on_tick = Ticks(worker.hub.on_tick)


app.steps["worker"].add(ReconnectInsteadOfExit)


@app.task(name="count")
def count():
    counters.incr("celery-tasks")


if __name__ == "__main__":
    while True:
        try:
            count.delay()
        except (kombu.exceptions.OperationalError, redis.RedisError) as error:
            print(repr(error), flush=True)
        time.sleep(0.1)
