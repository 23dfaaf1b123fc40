import redis
import rq
from producer import QUEUES, URL, produce, report

queues = [rq.Queue(name, connection=redis.from_url(URL)) for name in QUEUES]
produce(lambda number: queues[number % 3].enqueue(report, "done", number), redis.RedisError)
