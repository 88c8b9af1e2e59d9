"""The group `latency` of peers_bench: three nodes with a delay between them.

redis-compat/README.md describes each row.
"""

import argparse
import concurrent.futures
import contextlib
import dataclasses
import itertools
import signal
import time
from collections.abc import Callable, Iterator

from benchmarks import measure, open_loop, peer_table
from benchmarks.measure import Limit
from benchmarks.peer_table import PeerTable
from harness import deployment
from harness.deployment import Deployment
from harness.server import Server
from harness.slow_links import SlowLinks

ROWS = ("reads", "writes", "paused", "slower")
NODES = 3
REQUESTS_PER_S = 2000
SLOWER_S = 0.05
DELAYED_S = 0.04  # a write that takes so long has waited for the faulty node
WRITE_INTERVAL_S = 0.005
RECOVERY_S = 3  # between two faults, so that leases are granted again


@dataclasses.dataclass
class Sides:
    """What is compared, by name, and the proxies between the nodes of each."""

    clusters: dict[str, Deployment]
    links: dict[str, SlowLinks]


def percentile_us(node: Server, mix: str, name: str, seed: int, arguments: argparse.Namespace) -> float:
    """One open-loop run through `node`; `name` is a field of the generator's report."""
    of_run = argparse.Namespace(**vars(arguments), mix=mix, duration=arguments.seconds)
    return float(open_loop.generate(node, arguments.rate or REQUESTS_PER_S, seed, of_run, pinned=False)[name])


def read_rows(table: PeerTable, sides: Sides, arguments: argparse.Namespace) -> None:
    titles = ["a lone node", *(f"node {number + 1}" for number in range(NODES))]
    medians: list[dict[str, list[float]]] = [{name: [] for name in sides.clusters} for _ in titles]
    with contextlib.ExitStack() as stack:
        lone = {name: start(stack, 1) for name, start in deployment.starters(arguments).items()}
        for server in lone.values():
            measure.fill(server, arguments.keys, arguments.size)
            measure.settle(server)
        for number, name in measure.turns(lone, arguments.rounds):
            for samples, node in zip(medians, [*lone[name].nodes, *sides.clusters[name].nodes]):
                samples[name].append(percentile_us(node, "1:0", "p50_us", number + 1, arguments))
    for title, samples in zip(titles, medians):
        table.compare(f"median GET through {title}, µs", samples, 0)
    for title, samples in zip(titles[1:], medians[1:]):
        to_lone = {name: peer_table.ratios(samples[name], medians[0][name]) for name in samples}
        table.show(f"{title} / a lone node", to_lone, 2, Limit(at_most=1.2))


def write_row(table: PeerTable, sides: Sides, arguments: argparse.Namespace) -> None:
    samples: dict[str, list[float]] = {name: [] for name in sides.clusters}
    for number, name in measure.turns(samples, arguments.rounds):
        samples[name].append(percentile_us(sides.clusters[name].nodes[0], "0:1", "p99_us", number + 1, arguments))
    # Redis acknowledges a write before any replica has it, so only another Quorate sets a limit.
    limit = None if sides.clusters[measure.YARDSTICK].redis else Limit(at_most=1.3)
    table.compare("p99 of SET, µs", samples, 0, limit)


def key_coordinated_by(cluster: Deployment, node: Server) -> str:
    """Any key if the cluster is a Redis, whose primary coordinates all keys."""
    keys = (f"probe:{node.port}:{number}" for number in itertools.count())
    if cluster.redis:
        return next(keys)
    with cluster.connect() as connection:
        slots = connection.call("CLUSTER", "SLOTS")
        own = {slot for first, last, at, *_ in slots if at[1] == node.port for slot in range(first, last + 1)}
        if not own:
            raise RuntimeError(f"the node at port {node.port} coordinates no slot")
        return next(key for key in keys if connection.call("CLUSTER", "KEYSLOT", key) in own)


def timed_writes(cluster: Deployment, key: str, seconds: float) -> list[tuple[float, bool]]:
    """SETs `key` through the first node, one request at a time. Returns each one's seconds and success."""
    writes = []
    with cluster.connect() as connection:
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            succeeded = connection.call("SET", key, "value") == b"OK"
            writes.append((time.monotonic() - began, succeeded))
            time.sleep(WRITE_INTERVAL_S)
    return writes


def read_steadily(node: Server, key: str, seconds: float) -> None:
    """GETs `key` through `node`, so that the node holds a read lease and writes wait for it."""
    with node.connect() as connection:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            connection.call("GET", key)
            time.sleep(WRITE_INTERVAL_S)


@contextlib.contextmanager
def paused(node: Server, _: SlowLinks) -> Iterator[None]:
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def slower(node: Server, links: SlowLinks) -> Iterator[None]:
    # Half in each direction.
    links.slow_down(node.tcp_ports(), SLOWER_S / 2)
    try:
        yield
    finally:
        links.slow_down(set(), 0)


def fault_rows(
    table: PeerTable,
    title: str,
    fault: Callable[[Server, SlowLinks], contextlib.AbstractContextManager[None]],
    sides: Sides,
    arguments: argparse.Namespace,
) -> None:
    samples: list[dict[str, list[float]]] = [{name: [] for name in sides.clusters} for _ in range(4)]
    slowest, delayed, slowest_own, failed = samples
    for _, name in measure.turns(sides.clusters, arguments.rounds):
        cluster = sides.clusters[name]
        keys = [key_coordinated_by(cluster, node) for node in (cluster.nodes[0], cluster.nodes[-1])]
        with concurrent.futures.ThreadPoolExecutor(len(keys) + 1) as pool:
            reader = pool.submit(read_steadily, cluster.nodes[-1], keys[0], arguments.seconds + 1)
            writers = [pool.submit(timed_writes, cluster, key, arguments.seconds + 1) for key in keys]
            time.sleep(1)
            with fault(cluster.nodes[-1], sides.links[name]):
                replicated, own = (writer.result() for writer in writers)
            reader.result()
        slowest[name].append(max(seconds for seconds, _ in replicated) * 1000)
        delayed[name].append(sum(seconds > DELAYED_S for seconds, _ in replicated))
        slowest_own[name].append(max(seconds for seconds, _ in own) * 1000)
        failed[name].append(sum(not succeeded for _, succeeded in replicated + own))
        cluster.wait_until_healthy()
        time.sleep(RECOVERY_S)
    table.show(f"{title}: slowest SET, ms", slowest, 0, Limit(at_most=500))
    table.show(f"{title}: SETs over {DELAYED_S * 1000:.0f} ms", delayed, 0, Limit(at_most=1))
    table.show(f"{title}: slowest SET of a key that it coordinates, ms", slowest_own, 0)
    table.show(f"{title}: SETs that failed", failed, 0)


def run(arguments: argparse.Namespace) -> int:
    """Prints the table. Returns the number of missed limits."""
    table = PeerTable(f"{NODES} nodes, {arguments.delay_ms:g} ms apart", arguments)
    sides = Sides({}, {})
    with contextlib.ExitStack() as stack:
        for name, start in deployment.starters(arguments).items():
            links = SlowLinks(arguments.delay_ms / 1000, jitter=False)
            stack.callback(links.close)
            sides.links[name], sides.clusters[name] = links, start(stack, NODES, links)
            measure.fill(sides.clusters[name], arguments.keys, arguments.size)
            measure.settle(sides.clusters[name])
        if "reads" in arguments.rows:
            read_rows(table, sides, arguments)
        if "writes" in arguments.rows:
            write_row(table, sides, arguments)
        if "paused" in arguments.rows:
            fault_rows(table, "a paused replica", paused, sides, arguments)
        if "slower" in arguments.rows:
            fault_rows(table, f"a replica {SLOWER_S * 1000:.0f} ms slower", slower, sides, arguments)
    return table.missed
