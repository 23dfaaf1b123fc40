"""The workloads of bench/queues. Most imitate the keys and round trips of three job queues, with scripts of our own."""

import hashlib
from dataclasses import dataclass

NEW_ID, RECEIVED_ID = "#" * 10, "@" * 10  # see workers.cc
NOW = 1_800_000_000
Command = list[str | int]


@dataclass
class Workload:
    title: str
    fixed_keys: list[str]
    scripts: list[str]
    cycle: list[list[Command]]  # the commands of each round trip
    jobs_per_cycle: int = 1
    program: str | None = None  # in JavaScript; it runs in place of the cycle
    hash_prefixes: str | None = None  # of the cluster


def payload(job_id: str, attempts: int = 0) -> str:
    return f'["{job_id}",{attempts},"{"x" * 250}"]'


def evalsha(script: str, keys: list[str], *arguments: str | int) -> Command:
    return ["EVALSHA", hashlib.sha1(script.encode()).hexdigest(), len(keys), *keys, *arguments]


def sidekiq() -> Workload:
    names = ["critical", "default", "low"]
    queues = [f"queue:{name}" for name in names]
    cycle: list[list[Command]] = []
    for name, queue in zip(names, queues):
        cycle.append([["MULTI"], ["SADD", "queues", name], ["LPUSH", queue, payload(NEW_ID)], ["EXEC"]])
        cycle.append([["BRPOP", *queues, 20]])
    return Workload("Sidekiq with three queues", ["queues", *queues], [], cycle, len(queues))


def laravel() -> Workload:
    keys = queue, reserved, delayed, notify = [f"queues:default{suffix}" for suffix in ("", ":reserved", ":delayed", ":notify")]
    push = "redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('RPUSH', KEYS[2], 1)"
    move_due = """
        local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
        for _, job in ipairs(due) do
            redis.call('ZREM', KEYS[1], job)
            redis.call('RPUSH', KEYS[2], job)
            redis.call('RPUSH', KEYS[3], 1)
        end
        return #due"""
    reserve = """
        local fields = cjson.decode(redis.call('LPOP', KEYS[1]))
        fields[2] = fields[2] + 1
        local job = cjson.encode(fields)
        redis.call('ZADD', KEYS[2], ARGV[1], job)
        redis.call('LPOP', KEYS[3])
        return job"""
    cycle: list[list[Command]] = [
        [["EVAL", push, 2, queue, notify, payload(NEW_ID)]],
        [["EVAL", move_due, 3, delayed, queue, notify, NOW]],
        [["EVAL", move_due, 3, reserved, queue, notify, NOW]],
        [["EVAL", reserve, 3, queue, reserved, notify, NOW + 90]],
        [["ZREM", reserved, payload(RECEIVED_ID, attempts=1)]],
    ]
    return Workload("Laravel's queue", keys, [], cycle)


def bullmq() -> Workload:
    prefix = "bull:mail:"
    names = "wait active meta events marker id delayed prioritized stalled limiter paused completed metrics"
    keys = [prefix + name for name in names.split()]
    head = """
        local wait, active, meta, events, marker, counter, delayed, prioritized, stalled, limiter = unpack(KEYS)
        local function emit(event, id) redis.call('XADD', events, 'MAXLEN', '~', 10000, '*', 'event', event, 'job', id) end
        redis.call('HMGET', meta, 'paused', 'concurrency')"""
    add = f"""{head}
        local id = string.format('%d', 1000000000 + redis.call('INCR', counter))
        redis.call('HSET', ARGV[1] .. id, 'name', 'send', 'data', ARGV[2], 'created', ARGV[3])
        emit('added', id)
        redis.call('LPUSH', wait, id)
        redis.call('ZADD', marker, 0, 0)
        emit('waiting', id)
        return id"""
    take = f"""{head}
        redis.call('ZRANGEBYSCORE', delayed, 0, ARGV[2], 'LIMIT', 0, 1000)
        redis.call('GET', limiter)
        local id = redis.call('RPOPLPUSH', wait, active)
        local job = ARGV[1] .. id
        redis.call('SET', job .. ':lock', 'token', 'PX', 30000)
        emit('active', id)
        redis.call('HSET', job, 'started', ARGV[2])
        redis.call('HINCRBY', job, 'starts', 1)
        return id .. table.concat(redis.call('HGETALL', job), ' ')"""
    finish = f"""{head}
        local job = KEYS[14]
        assert(redis.call('EXISTS', job) == 1 and redis.call('GET', job .. ':lock') == 'token')
        redis.call('DEL', job .. ':lock')
        redis.call('SREM', stalled, ARGV[1])
        assert(redis.call('SCARD', job .. ':dependencies') == 0 and redis.call('LREM', active, -1, ARGV[1]) == 1)
        redis.call('HINCRBY', job, 'attempts', 1)
        redis.call('ZADD', KEYS[12], ARGV[2], ARGV[1])
        redis.call('HSET', job, 'result', 'null', 'finished', ARGV[2])
        emit('completed', ARGV[1])
        return redis.call('LLEN', wait) + redis.call('ZCARD', prioritized)"""
    cycle = [
        [evalsha(add, keys[:8], prefix, payload(NEW_ID), NOW)],
        [evalsha(take, keys[:11], prefix, NOW)],
        [evalsha(finish, [*keys, prefix + RECEIVED_ID], RECEIVED_ID, NOW)],
    ]
    return Workload("BullMQ without a hash tag", keys, [add, take, finish], cycle)


def bullmq_with_rule() -> Workload:
    return Workload("BullMQ itself, with the rule `bull:*:`", ["bull:mail:"], [], [], program="bullmq_jobs.js", hash_prefixes="bull:*:")


WORKLOADS = {"sidekiq": sidekiq(), "laravel": laravel(), "bullmq": bullmq(), "bullmq-rule": bullmq_with_rule()}
