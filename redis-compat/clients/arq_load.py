"""Runs arq and the client-side cache of redis-py for coordinator_faults_test.py, until standard input ends.

    arq_load.py steady host:port ...

It prints a line when jobs flow, and at the end a JSON object with the errors and the numbers of jobs.
"""

import asyncio
import collections
import json
import logging
import sys
import threading
import time
import uuid

sys.modules["hiredis"] = None  # arq installs it, and the cache of redis-py 5 does not work beside it.
import arq
import redis
from arq.connections import RedisSettings
from redis.cache import CacheConfig

QUEUE = uuid.uuid4().hex
STALE_S, WITHIN_S = 2, 30
ends, runs, added, errors = threading.Event(), collections.Counter(), [], []


async def count(_, number):
    runs[number] += 1


async def enqueue(address):
    pool = await arq.create_pool(RedisSettings(*address), default_queue_name=QUEUE)
    while not ends.is_set():
        added.append(number := len(added))
        began = time.monotonic()
        if await pool.enqueue_job("count", number) is None:
            print(f"WATCH has aborted job {number} after {time.monotonic() - began:.2f} s", file=sys.stderr)
        await asyncio.sleep(0.02)


def use_cache(address, writer_address):
    """Each key changes only once, because a later write would hide a lost invalidation."""
    reader, writer = redis.Redis(*address, protocol=3, cache_config=CacheConfig()), redis.Redis(*writer_address)
    keys = collections.deque()
    while not ends.wait(0.05):
        while len(keys) < 20:
            keys.append(uuid.uuid4().hex)
            writer.set(keys[-1], "old", ex=60)
            reader.get(keys[-1])
        writer.set(key := keys.popleft(), "new", ex=60)
        deadline = time.monotonic() + STALE_S
        while reader.get(key) != b"new":
            if time.monotonic() > deadline:
                raise AssertionError("the cache returns an old value")
            time.sleep(0.01)


async def wait_for_runs(jobs):
    deadline = time.monotonic() + WITHIN_S
    while len(runs) < jobs and time.monotonic() < deadline:
        await asyncio.sleep(0.05)


async def main(addresses):
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context.get("exception")))
    workers = [arq.Worker([count], queue_name=QUEUE, redis_settings=RedisSettings(*address), poll_delay=0.1,
                          keep_result=0, handle_signals=False) for address in addresses[:2]]
    working = [asyncio.create_task(worker.main()) for worker in workers]
    clients = asyncio.gather(*map(enqueue, addresses), asyncio.to_thread(use_cache, addresses[0], addresses[-1]),
                             return_exceptions=True)
    await wait_for_runs(5)
    print("running", flush=True)
    await asyncio.to_thread(sys.stdin.read)
    ends.set()
    errors.extend(filter(None, await clients))
    await wait_for_runs(len(added))
    errors.extend(task.exception() for task in working if task.done())
    print(json.dumps({"errors": list(map(repr, errors)), "added": len(added), "lost": len(added) - len(runs),
                      "repeated": runs.total() - len(runs)}))


if __name__ == "__main__":
    logging.disable(logging.WARNING)  # A worker warns when another one has finished its job first.
    asyncio.run(main([(host, int(port)) for host, port in (word.split(":") for word in sys.argv[2:])]))
