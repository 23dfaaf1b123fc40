"""A client of proxy-port that uses the same slots together, as a job queue does."""

import itertools

from .background import Background
from .scenario import equal


class QueueLoad(Background):
    """The first key is a set, and the others are lists. Each job also has a key of its own, and reads two unrelated keys."""

    def __init__(self, client, keys):
        super().__init__()
        self.client, self.keys = client, keys

    def work(self):
        names, *queues = self.keys
        for number, queue in enumerate(itertools.cycle(queues)):
            if self.stopping.wait(0.01):
                return
            job = f"job:{number}"
            push = [("MULTI",), ("SADD", names, queue), ("SET", job, 1), ("LPUSH", queue, job), ("EXEC",)]
            replies = self.client.pipeline([*push, ("BRPOP", *queues, 30), ("DEL", job), ("MGET", f"a:{number}", f"b:{number}")])
            equal(replies[-3:], [[queue.encode(), job.encode()], 1, [None, None]], f"the replies {replies}")

    def __exit__(self, *unused):
        self.end()
        if self.error:
            raise self.error
