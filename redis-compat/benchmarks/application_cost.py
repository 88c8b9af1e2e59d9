"""The group `applications` of peers_bench: scripts, transactions and job queues on a cluster.

redis-compat/README.md describes each row. The limits are those for three nodes with
`coordinators single` beside Valkey.
"""

import argparse
import concurrent.futures
import contextlib
import statistics
import time
from collections.abc import Callable, Sequence

from benchmarks import measure, paired_rounds, peer_table
from benchmarks import application_loads as loads
from benchmarks.application_loads import DEPTH, KEYS, VALUE, Load, repeated
from benchmarks.measure import Limit
from benchmarks.peer_table import PeerTable
from harness import deployment
from harness.deployment import Deployment
from harness.server import Server
from harness.slow_links import SlowLinks

KEY = "key:__rand_int__"
SETS = repeated(200_000, "SET", KEY, VALUE, depth=DEPTH)
# A row's title, its load, and the limit on its CPU.
CPU_ROWS: dict[str, tuple[str, Load, float]] = {
    "get": ("GET `-P 16`", repeated(400_000, "GET", KEY, depth=DEPTH), 0.8),
    "set": ("SET `-P 16`", SETS, 0.55),
    "set-1": ("SET `-P 1`", repeated(20_000, "SET", KEY, VALUE), 0.9),
    "set-1m": ("SET of 1 MB", repeated(200, "-t", "set", "-d", "1000000", "-r", "20", clients=4), 0.9),
    "mixed": ("nine GETs to one SET `-P 16`", loads.nine_gets_to_one_set("READWRITE"), 1.15),
    "readonly": ("the same after READONLY", loads.nine_gets_to_one_set("READONLY"), 0.8),
    "mset": ("MSET of ten keys", repeated(10_000, "MSET", *(KEY, VALUE) * 10), 0.95),
    "del": ("DEL of three keys", repeated(20_000, "DEL", *(KEY,) * 3), 1.15),
    "hset": ("HSET `-P 16`", repeated(200_000, "HSET", "hash:__rand_int__", "field", VALUE, depth=DEPTH), 0.75),
    "lpush": ("LPUSH `-P 16`", repeated(200_000, "LPUSH", "list", VALUE, depth=DEPTH), 0.75),
    "hget": ("HGET `-P 16`", repeated(400_000, "HGET", "hash:__rand_int__", "field", depth=DEPTH), 0.8),
    "incr": ("INCR `-P 16`", repeated(200_000, "INCR", "count:__rand_int__", depth=DEPTH), 0.75),
    "enqueue": ("a script that enqueues a job", loads.enqueue_script("queue"), 0.9),
    "enqueue-tag": ("the same with a hash tag", loads.enqueue_script("{queue}"), 0.9),
    "multi": ("MULTI of three keys", loads.transactions, 0.95),
    "limiter": ("a rate limiter's script", repeated(20_000, "EVAL", loads.RATE_LIMITER, "1", "ip:__rand_int__"), 1.0),
}
ROWS = (*CPU_ROWS, "busiest", "one-client", "bullmq", "sidekiq", "delay")
LARGE_CLUSTER_LIMIT = 1.5  # on more nodes than replicas
FORWARDING = 0.15  # what another node may add to a limit
JOBS = 5000
ENTRIES = ("coordinator", "other node")
Samples = dict[str, list[float]]


def entries(cluster: Deployment) -> Sequence[Server]:
    """Returns the nodes that coordinate the most and the fewest slots, or the primary of a Redis."""
    if cluster.redis or len(cluster.nodes) == 1:
        return cluster.nodes[:1]
    nodes = sorted(cluster.nodes, key=lambda node: int(node.info("quorum")["coordinated_slots"]))
    return nodes[-1], nodes[0]


def cpu_us_by_node(cluster: Deployment, work: Callable[[], int]) -> list[float]:
    """Returns each node's CPU per request, including the background work that the requests cause."""
    before = [node.cpu_s() for node in cluster.nodes]
    requests = work()
    measure.settle(cluster)
    return [(node.cpu_s() - earlier) / requests * 1e6 for node, earlier in zip(cluster.nodes, before)]


class ApplicationTable:
    """The table for one number of nodes."""

    def __init__(self, nodes: int, arguments: argparse.Namespace) -> None:
        self._nodes = nodes
        self._arguments = arguments
        self._table = PeerTable(f"{nodes} nodes", arguments)

    def run(self) -> int:
        """Measures the chosen rows and returns the number of missed limits."""
        chosen = self._arguments.rows
        with contextlib.ExitStack() as stack:
            clusters = self._start(stack)
            for cluster in clusters.values():
                measure.fill(cluster, KEYS, len(VALUE))
                measure.settle(cluster)
            for name, (title, load, limit) in CPU_ROWS.items():
                if name in chosen:
                    self._cpu_rows(clusters, title, load, limit if self._nodes <= 3 else LARGE_CLUSTER_LIMIT)
            if "busiest" in chosen:
                self._busiest_row(clusters)
            if "one-client" in chosen:
                self._one_client_rows(clusters)
            if "sidekiq" in chosen:
                self._queue_rows(clusters, "Sidekiq", loads.SIDEKIQ, (Limit(at_least=1), None))
            if "bullmq" in chosen or "delay" in chosen:
                rates = self._queue_rows(clusters, "BullMQ", loads.BULLMQ, (Limit(at_least=1), Limit(at_least=0.7)))
        if "delay" in chosen:
            with contextlib.ExitStack() as stack:
                self._delay_rows(self._start(stack, self._arguments.delay_ms), rates)
        return self._table.missed

    def _start(self, stack: contextlib.ExitStack, delay_ms: float = 0) -> dict[str, Deployment]:
        """A Redis keeps its two replicas on a larger cluster, since Quorate also has three copies."""
        clusters = {}
        for name, start in deployment.starters(self._arguments).items():
            links = SlowLinks(delay_ms / 1000, jitter=False) if delay_ms else None
            if links:
                stack.callback(links.close)
            clusters[name] = start(stack, self._nodes if name == measure.SUBJECT else min(self._nodes, 3), links)
        time.sleep(3)  # The coordinator settles its slots.
        return clusters

    def _in_turns(self, clusters: dict[str, Deployment], run: Callable[[Deployment, Server], float]) -> list[Samples]:
        """Returns the samples for each of ENTRIES. Those of a Redis are the same for both."""
        samples: list[Samples] = [{name: [] for name in clusters} for _ in ENTRIES]
        ours, theirs = samples[0][measure.SUBJECT], samples[0][measure.YARDSTICK]
        for name in paired_rounds.turns(clusters, self._arguments, lambda: peer_table.ratios(ours, theirs)):
            values = [run(clusters[name], node) for node in entries(clusters[name])]
            samples[0][name].append(values[0])
            samples[1][name].append(values[-1])
        return samples

    def _cpu_rows(self, clusters: dict[str, Deployment], title: str, load: Load, limit: float) -> None:
        for cluster in clusters.values():
            load(cluster.nodes[0], 1)  # It creates the keys.
            measure.settle(cluster)
        samples = self._in_turns(clusters, lambda cluster, node: sum(cpu_us_by_node(cluster, lambda: load(node, 1))))
        for entry, of_entry, most in zip(ENTRIES, samples, (limit, limit + FORWARDING)):
            self._table.compare(f"{title}, {entry}, µs of CPU", of_entry, 1, Limit(at_most=most))

    def _one_client_rows(self, clusters: dict[str, Deployment]) -> None:
        for title, waits in (("SET of one client", False), ("the same, with WAIT 1 on the peers", True)):
            samples = self._in_turns(clusters, lambda _, node: loads.one_client_us(node, waits))
            for entry, of_entry, limit in zip(ENTRIES, samples, (Limit(at_most=1) if waits else None, None)):
                self._table.compare(f"{title}, {entry}, µs of latency", of_entry, 0, limit)

    def _busiest_row(self, clusters: dict[str, Deployment]) -> None:
        samples: Samples = {name: [] for name in clusters}
        with concurrent.futures.ThreadPoolExecutor(self._nodes) as pool:
            for _, name in measure.turns(clusters, self._arguments.rounds):
                nodes = clusters[name].writable_nodes()
                used = cpu_us_by_node(clusters[name], lambda: sum(pool.map(SETS, nodes, [1] * len(nodes))))
                samples[name].append(max(used))
        self._table.compare("SET `-P 16` through all nodes, µs of CPU of the busiest", samples, 1, Limit(at_most=1))

    def _queue_rows(
        self, clusters: dict[str, Deployment], title: str, program: Sequence[object], limits: Sequence[Limit | None]
    ) -> list[Samples]:
        samples = self._in_turns(clusters, lambda _, node: loads.job_rates(program, JOBS, node)["processed"])
        for entry, of_entry, limit in zip(ENTRIES, samples, limits):
            self._table.compare(f"{title}, {entry}, jobs/s", of_entry, 0, limit)
        return samples

    def _delay_rows(self, clusters: dict[str, Deployment], undelayed: list[Samples]) -> None:
        apart = f"{self._arguments.delay_ms:g} ms apart"
        delayed = self._queue_rows(clusters, f"BullMQ, {apart}", loads.BULLMQ, (None, None))
        for entry, slow, fast in zip(ENTRIES, delayed, undelayed):
            shares = {name: peer_table.ratios(slow[name], fast[name]) for name in clusters}
            self._table.show(f"the same / without the delay, {entry}", shares, 2, Limit(at_least=0.5))
        for entry, samples in zip(ENTRIES, self._in_turns(clusters, lambda _, node: pipeline_in_sets(node))):
            self._table.show(f"200 MULTIs in a pipeline / one SET, {apart}, {entry}", samples, 1, Limit(at_most=10))


def pipeline_in_sets(node: Server) -> float:
    """Returns the duration of a pipeline of 200 transactions, divided by that of one SET."""
    with node.connect() as connection:

        def seconds(commands: Sequence[loads.Command]) -> float:
            began = time.monotonic()
            connection.pipeline(commands)
            return time.monotonic() - began

        one = statistics.median(seconds([("SET", "one", "1")]) for _ in range(30))
        bodies = ((("MULTI",), ("INCR", f"n:{i}"), ("SADD", "seen", i), ("EXEC",)) for i in range(200))
        return seconds([command for body in bodies for command in body]) / one


def run(arguments: argparse.Namespace) -> int:
    """Prints a table for each number of nodes. Returns the number of missed limits."""
    return sum(ApplicationTable(nodes, arguments).run() for nodes in arguments.nodes)
