"""A client of proxy-port that uses the same slots together, as a job queue does."""

import contextlib
import itertools

from .scenario import equal
from .writer import Writer


def _jobs(client, names, *queues):
    for number, queue in enumerate(itertools.cycle(queues)):
        job = f"job:{number}"
        push = [("MULTI",), ("SADD", names, queue), ("SET", job, 1), ("LPUSH", queue, job), ("EXEC",)]
        replies = client.pipeline([*push, ("BRPOP", *queues, 30), ("DEL", job), ("MGET", f"a:{number}", f"b:{number}")])
        equal(replies[-3:], [[queue.encode(), job.encode()], 1, [None, None]], f"the replies {replies}")
        yield 1


@contextlib.contextmanager
def queue_load(client, keys):
    """The first key is a set, and the others are lists. Each job also has a key of its own, and reads two unrelated keys."""
    with Writer(_jobs(client, *keys), 0.01) as writer:
        yield writer
    if writer.error:
        raise writer.error
