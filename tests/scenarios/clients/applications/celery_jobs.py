"""Celery: tasks that waited while the server restarted are done once: delayed ones, one that is tried again, and a chord. Run as a
program it gives work to a worker that it starts; the worker imports it."""

import os
import subprocess
import sys

import redis
from celery import Celery, chord

address = f"redis://127.0.0.1:{os.environ['REDIS_PORT']}"
app = Celery("celery_jobs", broker=address, backend=address)
done = redis.Redis.from_url(address, db=1, decode_responses=True)


@app.task
def double(number):
    done.rpush("double", number)
    return 2 * number


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True, max_retries=3)
def second_time(self):
    done.rpush("second time", self.request.retries)
    if self.request.retries == 0:
        raise self.retry(countdown=0.2)
    return "done"


def main():
    later = double.apply_async([1000], countdown=1)
    all_doubles = chord(double.s(number) for number in range(30))(total.s())
    again = second_time.delay()
    # Before there is a worker: Celery 5.2 does not always take up its work again when its connection was broken.
    print("interrupt", flush=True)
    sys.stdin.readline()
    command = [sys.executable, "-B", "-m", "celery", "-A", "celery_jobs", "worker", "--pool", "threads", "-c", "4", "-l", "error"]
    worker = subprocess.Popen(["setpriv", "--pdeathsig", "TERM", *command], stdin=subprocess.DEVNULL, stdout=sys.stderr)
    try:
        assert all_doubles.get(timeout=60) == 870
        assert again.get(timeout=60) == "done"
        assert later.get(timeout=60) == 2000
        assert sorted(map(int, done.lrange("double", 0, -1))) == [*range(30), 1000]
        assert done.lrange("second time", 0, -1) == ["0", "1"]
    finally:
        worker.terminate()
        worker.wait()


if __name__ == "__main__":
    main()
