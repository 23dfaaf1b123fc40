"""Celery uses one address, behind which are the nodes' primary ports. A worker that imports this file counts the tasks that it runs.
Run as a program, it sends tasks until it is killed."""

import os
import time

import kombu
import redis
from celery import Celery

app = Celery("by_celery", broker=os.environ["REDIS_URL"])
# The timeout must come before the MASTERDOWN of a node that is cut off, because a worker exits on an error reply.
app.conf.broker_transport_options = {"socket_timeout": 3}
counters = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=5)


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
