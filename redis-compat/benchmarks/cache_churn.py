"""The group `churn` of peers_bench: a long run at maxmemory, with SETs of new keys at a fixed rate.

redis-compat/README.md describes each row. The servers run one after the other, once each.
"""

import argparse
import contextlib
import dataclasses
import itertools
import math
import time
from collections.abc import Callable

from benchmarks import cache_aside
from benchmarks.measure import Limit
from benchmarks.peer_table import PeerTable, print_head, print_row
from harness import deployment, load, wire
from harness.deployment import Deployment

SETS_PER_S = 10_000
BATCHES_PER_S = 50
VALUE_BYTES = 400
RECORD_BYTES = len(load.key_name(0)) + VALUE_BYTES
TTL_S = 8  # of every second key
INTERVALS = 20
FILLED_WITHIN_S = 600
RETURN_WITHIN_S = 300
MIB = 1 << 20


class Writer:
    """Sends SETs of new keys through one connection, at a fixed rate unless the server is slower."""

    def __init__(self, connection: wire.Connection, rate: float) -> None:
        self.sets = 0
        self.errors = 0
        self._connection = connection
        self._batch = max(1, round(rate / BATCHES_PER_S))

    def run(self, seconds: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Writes for `seconds`, and asks `until` twice a second. Returns whether that ended the run."""
        began = time.monotonic()
        next_check = began
        for batches in itertools.count(1):
            numbers = range(self.sets, self.sets + self._batch)
            replies = self._connection.pipeline([self._request(number) for number in numbers])
            self.sets += self._batch
            self.errors += sum(reply != b"OK" for reply in replies)
            now = time.monotonic()
            if now >= next_check:
                if until():
                    return True
                next_check = now + 0.5
            time.sleep(max(0, began + batches / BATCHES_PER_S - time.monotonic()))
            if time.monotonic() >= began + seconds:
                break
        return False

    @staticmethod
    def _request(number: int) -> tuple[object, ...]:
        expiry = ("EX", TTL_S) if number % 2 else ()
        return ("SET", load.key_name(number), cache_aside.random_value(number, VALUE_BYTES), *expiry)


@dataclasses.dataclass
class Interval:
    """A part of the run. Bytes written are the mean of the nodes; memory and disk use are their maximum."""

    sets_per_s: float
    cpu_us: float
    written_per_byte: float
    dirtied_per_byte: float
    memory_mib: float
    disk_mib: float


def measure_interval(
    cache: Deployment, writer: Writer, seconds: float, until: Callable[[], bool] = lambda: False
) -> Interval:
    def counters() -> list[float]:
        written, dirtied = zip(*(node.written_bytes() for node in cache.nodes))
        return [time.monotonic(), writer.sets, cache.cpu_s(), sum(written), sum(dirtied)]

    before = counters()
    writer.run(seconds, until)
    elapsed_s, sets, cpu_s, written, dirtied = (now - then for now, then in zip(counters(), before))
    stored_bytes = sets * RECORD_BYTES * len(cache.nodes)
    return Interval(
        sets / elapsed_s,
        cpu_s / sets * 1e6,
        written / stored_bytes,
        dirtied / stored_bytes,
        max(node.anonymous_bytes() for node in cache.nodes) / MIB,
        max(node.disk_bytes() for node in cache.nodes) / MIB,
    )


def print_interval(title: str, interval: Interval) -> None:
    print_row(title, *(f"{value:,.1f}" for value in dataclasses.astuple(interval)))


def seconds_to_return(cache: Deployment, writer: Writer, away_s: float) -> float:
    """Kills the last node and restarts it after `away_s`, under load. Infinite if it does not become healthy."""
    cache.nodes[-1].kill()
    writer.run(away_s)
    began = time.monotonic()
    cache.nodes[-1].launch().close()
    return time.monotonic() - began if writer.run(RETURN_WITHIN_S, cache.healthy) else math.inf


def churn(cache: Deployment, arguments: argparse.Namespace) -> dict[str, float]:
    """Prints a line for each interval, and returns the figures of SUMMARY."""

    def evicts() -> bool:
        return any(int(node.info("stats")["evicted_keys"]) > 0 for node in cache.nodes)

    with cache.connect(timeout_s=120) as connection:
        writer = Writer(connection, arguments.rate or SETS_PER_S)
        filling = measure_interval(cache, writer, FILLED_WITHIN_S, evicts)
        if not evicts():
            raise RuntimeError(f"nothing was evicted in {FILLED_WITHIN_S} s: raise --rate or lower --maxmemory-mb")
        print_interval("filling", filling)
        full = []
        for number in range(1, INTERVALS + 1):
            full.append(measure_interval(cache, writer, arguments.minutes * 60 / INTERVALS))
            print_interval(f"full for {arguments.minutes * 60 * number / INTERVALS:g} s", full[-1])
        figures = summarise(filling, full)
        if len(cache.nodes) > 1:
            figures["return_s"] = seconds_to_return(cache, writer, arguments.away)
    return {**figures, "errors": writer.errors}


def summarise(filling: Interval, full: list[Interval]) -> dict[str, float]:
    quarter = len(full) // 4
    second, last = full[quarter : 2 * quarter], full[-quarter:]

    def per_set(name: str) -> float:
        total: float = sum(getattr(one, name) * one.sets_per_s for one in last)
        return total / sum(one.sets_per_s for one in last)

    def peak(name: str, intervals: list[Interval]) -> float:
        values: list[float] = [getattr(one, name) for one in intervals]
        return max(values)

    return {
        "filling_cpu_us": filling.cpu_us,
        "full_cpu_us": per_set("cpu_us"),
        "cpu_growth": per_set("cpu_us") / max(filling.cpu_us, 1e-9),
        "written": per_set("written_per_byte"),
        "memory_mib": peak("memory_mib", last),
        "memory_growth": peak("memory_mib", last) / peak("memory_mib", second),
        "disk_mib": peak("disk_mib", last),
        "disk_growth": peak("disk_mib", last) / peak("disk_mib", second),
    }


# A figure's title, digits and limit.
SUMMARY = {
    "filling_cpu_us": ("µs of CPU per SET while filling", 1, None),
    "full_cpu_us": ("µs of CPU per SET in the last quarter", 1, None),
    "cpu_growth": ("last quarter / filling", 2, Limit(at_most=1.3)),
    "written": ("bytes written per byte in the last quarter", 1, Limit(at_most=4)),
    "memory_mib": ("anonymous memory in the last quarter, MiB", 0, None),
    "memory_growth": ("memory, last quarter / second quarter", 2, Limit(at_most=1.1)),
    "disk_mib": ("disk use in the last quarter, MiB", 0, None),
    "disk_growth": ("disk use, last quarter / second quarter", 2, Limit(at_most=1.1)),
    "return_s": ("seconds until a restarted node is alive", 1, Limit(at_most=30)),
    "errors": ("SETs that failed", 0, None),
}
COLUMNS = ("SETs/s", "µs of CPU per SET", "bytes written per byte", "bytes dirtied per byte", "memory MiB", "disk MiB")


def run(arguments: argparse.Namespace) -> int:
    """Prints each server's run and a summary, for each number of nodes. Returns the number of missed limits."""
    starters = deployment.starters(arguments, deployment.cache_options(arguments))
    titles = [*(name for name, _ in arguments.peer), "Quorate"]
    missed = 0
    for nodes in arguments.nodes:
        size = "one node" if nodes == 1 else f"{nodes} nodes"
        figures = {}
        for title, (name, start) in zip(titles, starters.items()):
            print_head(f"{title}, {size}", *COLUMNS)
            with contextlib.ExitStack() as stack:
                figures[name] = churn(start(stack, nodes), arguments)
        table = PeerTable(f"{size} at maxmemory", arguments)
        for key, (title, digits, limit) in SUMMARY.items():
            if key != "return_s" or nodes > 1:
                table.show(title, {name: [of[key]] for name, of in figures.items()}, digits, limit)
        missed += table.missed
    return missed
