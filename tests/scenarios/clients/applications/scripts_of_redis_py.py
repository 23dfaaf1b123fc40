"""What redis-py does with scripts: its locks, and registered scripts that the server has forgotten after a restart."""

import sys
import threading

import redis
from redis.exceptions import LockError, LockNotOwnedError


def interruption():
    """Asks applications.py to interrupt the server, and waits until it has."""
    print("interrupt", flush=True)
    sys.stdin.readline()


def refuses(error, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except error:
        return
    raise AssertionError(f"no {error.__name__}")


client = redis.Redis(port=int(sys.argv[1]), decode_responses=True, retry_on_error=[redis.ConnectionError])
limit = client.register_script("local n = redis.call('INCRBY', KEYS[1], ARGV[1]); return {n, n > 10 and 'full' or 'free'}")

mine = client.lock("account", timeout=60)
other = client.lock("account", timeout=60, blocking=False)
assert mine.acquire() and not other.acquire()
assert limit(keys=["visits"], args=[4]) == [4, "free"]
interruption()
assert not other.acquire()
assert mine.owned() and mine.extend(60) and client.pttl("account") > 60_000
assert mine.reacquire() and client.pttl("account") <= 60_000
mine.release()
refuses(LockError, mine.release)
assert other.acquire()
client.set("account", "somebody else")
refuses(LockNotOwnedError, other.extend, 1)
refuses(LockNotOwnedError, other.release)
client.delete("account")

assert limit(keys=["visits"], args=[7]) == [11, "full"]
client.script_flush()
with client.pipeline() as pipeline:
    limit(keys=["visits"], args=[1], client=pipeline)
    limit(keys=["visits"], args=[1], client=pipeline)
    assert pipeline.execute() == [[12, "full"], [13, "full"]]

# A counter that is read and written in two steps: only the lock keeps it right.
client.set("counter", 0)


def count():
    for _ in range(10):
        with client.lock("counter:lock", timeout=60, sleep=0.002):
            client.set("counter", int(client.get("counter")) + 1)


threads = [threading.Thread(target=count) for _ in range(5)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
assert client.get("counter") == "50", client.get("counter")
