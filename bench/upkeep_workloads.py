"""Scripts that go through many keys, for bench/queues. Each function prepares its data, and returns the seconds of one call."""

import os
import subprocess
import time

from support.resp import Client

GROUP_KEYS, JOBS = 100, 1000

# The same commands as the group flush of WordPress's Redis Object Cache: SCAN without COUNT, and one DEL for each key.
FLUSH_GROUP = """
local position, deleted = '0', 0
repeat
  local names
  position, names = unpack(redis.call('SCAN', position, 'MATCH', ARGV[1]))
  for at = 1, #names do deleted = deleted + redis.call('DEL', names[at]) end
until position == '0'
return deleted"""

CLEAN = """
const {Queue} = require('bullmq');
const [host, port, count] = [process.argv[1], ...process.argv.slice(2).map(Number)];
(async () => {
  const queue = new Queue('mail', {connection: {host, port}});
  await queue.clean(0, count, 'completed');  // so that the server has the script
  const began = performance.now();
  const removed = await queue.clean(0, count, 'failed');
  console.log(removed.length, (performance.now() - began) / 1000);
  await queue.close();
})();"""


def flush_group(host: str, port: int, keys: int) -> float:
    with Client(port, host, timeout_s=300) as client:
        if not client.ok("EXISTS", "wp:posts:0"):
            for first in range(0, keys, 5000):
                client.ok("MSET", *(word for i in range(first, min(first + 5000, keys)) for word in (f"wp:posts:{i}", "x" * 100)))
        client.ok("MSET", *(word for i in range(GROUP_KEYS) for word in (f"wp:post-queries:{i * 7919:x}", "x" * 100)))
        began = time.perf_counter()
        assert client.ok("EVAL", FLUSH_GROUP, 0, "wp:post-queries:*") == GROUP_KEYS
        return time.perf_counter() - began


def clean_jobs(host: str, port: int, packages: str) -> float:
    """The jobs are written directly, because running them would take most of the time."""
    fields = ["name", "send", "data", '{"text":"%s"}' % ("x" * 200), "opts", "{}", "timestamp", 1, "processedOn", 2, "finishedOn", 3]
    with Client(port, host, timeout_s=300) as client:
        client.pipeline([("HSET", f"bull:mail:{job}", *fields) for job in range(1, JOBS + 1)])
        client.ok("ZADD", "bull:mail:failed", *(word for job in range(1, JOBS + 1) for word in (job, job)))
    environment = os.environ | {"NODE_PATH": os.path.join(packages, "node_modules")}
    removed, seconds = subprocess.check_output(["node", "-e", CLEAN, host, str(port), str(JOBS)], env=environment).split()
    assert int(removed) == JOBS
    return float(seconds)
