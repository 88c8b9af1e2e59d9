"""The group `cache` of peers_bench: CPU per request, throughput, hit rate and memory of a cache.

redis-compat/README.md describes each row. The limits are those for three nodes beside Valkey.
"""

import argparse
import contextlib
import time
from collections.abc import Callable, Mapping, Sequence

from benchmarks import cache_aside, measure, peer_table
from benchmarks.measure import Case, Limit, Sample
from benchmarks.peer_table import PeerTable, field
from harness import deployment, load
from harness.deployment import Deployment

# A row's request, and its limits on CPU and on throughput.
STRING_ROWS = {
    "get-16": (Case("GET", 16, "get"), Limit(at_most=0.8), Limit(at_least=1.3)),
    "get-1": (Case("GET", 1, "get"), Limit(at_most=1.05), None),
    "set-16": (Case("SET", 16, "set"), Limit(at_most=0.65), Limit(at_least=1.0)),
    "set-1": (Case("SET", 1, "set"), Limit(at_most=1.05), None),
}
HGET = ("HGET", "key:__rand_int__", "field")
HASH_ROWS = {
    "hget-16": (Case("HGET", 16, command=HGET), Limit(at_most=0.8), None),
    "hget-1": (Case("HGET", 1, command=HGET), None, None),
}
ROWS = (*STRING_ROWS, "mset", *HASH_ROWS, "cache-aside", "hit-rate")
MSET_KEYS = 10  # as redis-benchmark sends it
# Keys for each MiB of maxmemory. About 300 fit, so that cache-aside has one miss in nine lookups.
CACHE_ASIDE_KEYS_PER_MB = 400
HIT_RATE_KEYS_PER_MB = 1250
CACHE_ASIDE_LOOKUPS_PER_S = 50_000  # makes a run about --seconds long
HIT_RATE_LOOKUPS_PER_S = 20_000
MIB = 1 << 20


def fill_hashes(target: Deployment, keys: int, value_bytes: int) -> None:
    value = b"x" * value_bytes
    with target.connect(timeout_s=600) as connection:
        for numbers in load.scattered(keys, keys):
            replies = connection.pipeline([("HSET", load.key_name(number), "field", value) for number in numbers])
            if replies != [1] * len(numbers):
                raise RuntimeError(f"HSET answered {set(replies)}")


class CostTable:
    """The table for one number of nodes."""

    def __init__(self, nodes: int, arguments: argparse.Namespace) -> None:
        self._nodes = nodes
        self._arguments = arguments
        self._table = PeerTable("one node" if nodes == 1 else f"{nodes} nodes", arguments)

    def run(self) -> int:
        """Measures the chosen rows and returns the number of missed limits."""
        chosen = set(self._arguments.rows)
        if chosen & {*STRING_ROWS, "mset"}:
            with contextlib.ExitStack() as stack:
                servers = self._loaded(stack, measure.fill)
                self._request_rows(servers, STRING_ROWS)
                if "mset" in chosen:
                    self._mset_rows(servers)
        if chosen & set(HASH_ROWS):
            with contextlib.ExitStack() as stack:
                self._request_rows(self._loaded(stack, fill_hashes), HASH_ROWS)
        if "cache-aside" in chosen:
            with contextlib.ExitStack() as stack:
                self._cache_aside_rows(self._caches(stack, self._nodes))
        if "hit-rate" in chosen:
            with contextlib.ExitStack() as stack:
                self._hit_rate_rows(self._caches(stack, 1))
        return self._table.missed

    def _loaded(self, stack: contextlib.ExitStack, fill: Callable[..., None]) -> dict[str, Deployment]:
        servers = {name: start(stack, self._nodes) for name, start in deployment.starters(self._arguments).items()}
        for server in servers.values():
            fill(server, self._arguments.keys, self._arguments.size)
        time.sleep(self._arguments.rest)
        for server in servers.values():
            measure.settle(server)
        return servers

    def _caches(self, stack: contextlib.ExitStack, peer_nodes: int) -> dict[str, Deployment]:
        starters = deployment.starters(self._arguments, deployment.cache_options(self._arguments))
        return {
            name: start(stack, self._nodes if name == measure.SUBJECT else peer_nodes)
            for name, start in starters.items()
        }

    def _request_rows(
        self, servers: dict[str, Deployment], rows: Mapping[str, tuple[Case, Limit | None, Limit | None]]
    ) -> None:
        for name, (case, cpu_limit, rate_limit) in rows.items():
            if name not in self._arguments.rows:
                continue
            samples = measure.in_turns(servers, case, self._arguments, pinned=False)
            limited = self._nodes > 1 and servers[measure.YARDSTICK].redis
            limits = (cpu_limit, rate_limit) if limited else (None, None)
            self._print(f"{case.name} `-P {case.pipeline}`", samples, *limits)

    def _print(
        self, title: str, samples: Mapping[str, Sequence[Sample]], cpu: Limit | None = None, rate: Limit | None = None
    ) -> None:
        self._table.compare(f"{title}, µs of CPU", field(samples, "cpu_us"), 2, cpu)
        self._table.compare(f"{title}, requests/s", field(samples, "requests_per_s"), 0, rate)

    def _mset_rows(self, servers: dict[str, Deployment]) -> None:
        mset, sets = Case("MSET", 1, "mset"), Case("SET", MSET_KEYS, "set")
        count = measure.requests_for(servers[measure.YARDSTICK], mset, self._arguments, pinned=False)

        def cpu_us(server: Deployment, case: Case, requests: int) -> float:
            return float(measure.benchmark(server, case, requests, self._arguments, pinned=False).cpu_us)

        of_mset: dict[str, list[float]] = {name: [] for name in servers}
        of_sets: dict[str, list[float]] = {name: [] for name in servers}
        for _, name in measure.turns(servers, self._arguments.rounds):
            of_mset[name].append(cpu_us(servers[name], mset, count))
            of_sets[name].append(cpu_us(servers[name], sets, count * MSET_KEYS) * MSET_KEYS)
        self._table.compare("MSET of ten keys, µs of CPU", of_mset, 1)
        self._table.compare("ten pipelined SETs, µs of CPU", of_sets, 1)
        own_ratios = {name: peer_table.ratios(of_mset[name], of_sets[name]) for name in servers}
        self._table.show("MSET / ten SETs", own_ratios, 2, Limit(at_most=2))

    def _cache_aside_rows(self, servers: dict[str, Deployment]) -> None:
        arguments = self._arguments
        keys = CACHE_ASIDE_KEYS_PER_MB * arguments.maxmemory_mb
        lookups = int(CACHE_ASIDE_LOOKUPS_PER_S * arguments.seconds)
        for server in servers.values():
            with server.connect() as connection:
                load.write(connection, load.scattered(keys, keys), cache_aside.random_value)
            cache_aside.run(server, keys, 2 * keys, arguments.clients, seed=0)
            measure.settle(server)
        samples: dict[str, list[Sample]] = {name: [] for name in servers}
        reads: dict[str, list[float]] = {name: [] for name in servers}
        for number, name in measure.turns(servers, arguments.rounds):
            before_s = servers[name].cpu_s()
            run = cache_aside.run(servers[name], keys, lookups, arguments.clients, seed=number + 1)
            measure.settle(servers[name])
            cpu_us = (servers[name].cpu_s() - before_s) / run.requests * 1e6
            samples[name].append(Sample(run.requests / run.seconds, p50_ms=0, p99_ms=0, cpu_us=cpu_us))
            reads[name].append(100 * run.lookups / run.requests)
        self._print("cache-aside", samples)
        self._table.show("cache-aside, % of requests that are reads", reads, 1)

    def _hit_rate_rows(self, servers: dict[str, Deployment]) -> None:
        arguments = self._arguments
        keys = HIT_RATE_KEYS_PER_MB * arguments.maxmemory_mb
        rate = arguments.rate or HIT_RATE_LOOKUPS_PER_S
        for server in servers.values():
            cache_aside.run(server, keys, 2 * keys, arguments.clients, 0, rate)
        hits: dict[str, list[float]] = {name: [] for name in servers}
        memory: dict[str, list[float]] = {name: [] for name in servers}
        for number, name in measure.turns(servers, arguments.rounds):
            run = cache_aside.run(servers[name], keys, keys, arguments.clients, number + 1, rate)
            memory[name].append(max(node.anonymous_bytes() for node in servers[name].nodes) / MIB)
            hits[name].append(100 * (1 - run.misses / run.lookups))
            measure.settle(servers[name])
        beside = "" if self._nodes == 1 else " (peers on one node)"
        self._table.compare(f"hit rate in %{beside}", hits, 1, Limit(at_least=1))
        limit = Limit(at_most=1.1 * arguments.maxmemory_mb + 20)
        self._table.show(f"anonymous memory of a process in MiB{beside}", memory, 0, limit)


def run(arguments: argparse.Namespace) -> int:
    """Prints a table for each number of nodes. Returns the number of missed limits."""
    return sum(CostTable(nodes, arguments).run() for nodes in arguments.nodes)
