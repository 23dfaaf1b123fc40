import kombu.exceptions
import redis
from celery import Celery
from producer import QUEUES, URL, produce, report

app = Celery("with_celery", broker=URL)


@app.task(name="job")
def job(number):
    report("done", number)


if __name__ == "__main__":
    produce(lambda number: job.apply_async([number], queue=QUEUES[number % 3]), (redis.RedisError, kombu.exceptions.OperationalError))
