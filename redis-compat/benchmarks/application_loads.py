"""The loads of applications for peers_bench: scripts, transactions, pipelines and real job queues.

A load is a function of a node and a share. It runs for about that share of a second, and returns how many requests it
sent.
"""

import contextlib
import json
import pathlib
import random
import statistics
import subprocess
import time
from collections.abc import Callable, Sequence

from harness import load, wire
from harness.server import Server

Load = Callable[[Server, float], int]
Command = tuple[object, ...]

KEYS = 100_000
VALUE = "x" * 100
CLIENTS = pathlib.Path(__file__).resolve().parents[1] / "clients"
RATE_LIMITER = """local count = redis.call('incr', KEYS[1])
if count == 1 then redis.call('pexpire', KEYS[1], 60000) end
return count"""
# The key of the job is not declared, as in BullMQ's scripts.
ENQUEUE = """local id = redis.call('incr', KEYS[1])
redis.call('hset', ARGV[1] .. id, 'data', ARGV[2])
redis.call('lpush', KEYS[2], id)
redis.call('xadd', KEYS[3], 'MAXLEN', '~', 1000, '*', 'event', 'added')
return id"""
DEPTH = 16


def repeated(all_requests: int, *command: str, clients: int = 50, depth: int = 1) -> Load:
    """Sends one command with redis-benchmark, which replaces __rand_int__ by a key's number."""

    def run(node: Server, share: float) -> int:
        requests = int(all_requests * share)
        options = {"-p": node.port, "-n": requests, "-c": clients, "-P": depth, "-r": KEYS}
        words = [str(word) for option in options.items() for word in option]
        subprocess.run(["redis-benchmark", "-q", *words, *command], capture_output=True, check=True, timeout=300)
        return requests

    return run


def enqueue_script(prefix: str) -> Load:
    keys = (f"{prefix}:{name}" for name in ("id", "wait", "events", "job:"))
    return repeated(10_000, "EVAL", ENQUEUE, "3", *keys, VALUE, clients=20)


def transactions(node: Server, share: float) -> int:
    """Twenty clients enqueue jobs with MULTI, as Sidekiq and RQ do."""
    rounds = int(400 * share)
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(node.connect()) for _ in range(20)]
        for _ in range(rounds):
            for connection in connections:
                job = ("SADD", "queues", "jobs"), ("LPUSH", "jobs", VALUE), ("INCR", f"stat:{random.randrange(KEYS)}")
                connection.send_raw(b"".join(wire.encode(*command) for command in (("MULTI",), *job, ("EXEC",))))
            for connection in connections:
                *_, reply = (connection.read() for _ in range(5))
                if not isinstance(reply, list):
                    raise RuntimeError(f"EXEC replied {reply}")
    return rounds * len(connections)


def nine_gets_to_one_set(mode: str) -> Load:
    """Pipelines in which every tenth request is a SET. `mode` is READONLY or READWRITE.

    REQUIRES: all keys have a value of the length of VALUE."""

    def pipeline() -> tuple[bytes, int]:
        """Returns the requests, and the length of their replies."""
        keys = [load.key_name(random.randrange(KEYS)) for _ in range(DEPTH)]
        commands = [("SET", key, VALUE) if random.randrange(10) == 0 else ("GET", key) for key in keys]
        replies = ("+OK\r\n" if name == "SET" else f"${len(VALUE)}\r\n{VALUE}\r\n" for name, *_ in commands)
        return b"".join(wire.encode(*command) for command in commands), sum(map(len, replies))

    def run(node: Server, share: float) -> int:
        rounds, pipelines = int(400 * share), [pipeline() for _ in range(2000)]
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(node.connect()) for _ in range(50)]
            for connection in connections:
                connection.call(mode)  # A Redis without cluster mode refuses both, and needs neither.
            for _ in range(rounds):
                chosen = random.choices(pipelines, k=len(connections))
                for connection, (requests, _) in zip(connections, chosen):
                    connection.send_raw(requests)
                for connection, (_, reply_bytes) in zip(connections, chosen):
                    connection.read_exactly(reply_bytes)
        return rounds * len(connections) * DEPTH

    return run


def one_client_us(node: Server, waits: bool) -> float:
    """Returns the median latency of SET. If `waits`, a Redis gets WAIT 1 in the same packet, and so has two copies."""
    request, reply_bytes = wire.encode("SET", "one", VALUE), len("+OK\r\n")
    if waits and node.redis:
        request, reply_bytes = request + wire.encode("WAIT", 1, 0), reply_bytes + len(":1\r\n")
    latencies = []
    with node.connect() as connection:
        for _ in range(3000):
            began = time.perf_counter()
            connection.send_raw(request)
            connection.read_exactly(reply_bytes)
            latencies.append(time.perf_counter() - began)
    return statistics.median(latencies) * 1e6


def job_rates(program: Sequence[object], jobs: int, node: Server) -> dict[str, float]:
    """Returns the jobs per second that BULLMQ or SIDEKIQ has `added` and `processed`."""
    command = [str(word) for word in (*program, "rate", jobs, node.port)]
    output = subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=900).stdout
    rates: dict[str, float] = json.loads(output)
    return rates


BULLMQ = ("node", CLIENTS / "bullmq_load.mjs")
SIDEKIQ = ("ruby", CLIENTS / "sidekiq_load.rb")
