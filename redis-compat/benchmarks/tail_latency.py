"""The group `tail` of peers_bench: the latency of a lone node under an open-loop load.

quorate-latency (latency.cc) sends the same Poisson arrivals of GET and SET to each server. The rate is half of
the first peer's peak without pipelining, unless --rate gives it. The servers share one core, on which they take
turns, and the generator has the other.
"""

import argparse
import contextlib

from benchmarks import measure, open_loop
from benchmarks.measure import Limit
from benchmarks.peer_table import PeerTable
from harness import deployment

# The title, the field of the generator's report, and the limit on the ratio.
FIGURES = (
    ("p50", "p50_us", None),
    ("p90", "p90_us", None),
    ("p99", "p99_us", Limit(at_most=1)),
    ("p99.9", "p99_9_us", Limit(at_most=1)),
    ("p99.99", "p99_99_us", None),
    ("max", "max_us", None),
    ("achieved requests/s", "rate_achieved", None),
)


def run(arguments: argparse.Namespace) -> int:
    """Prints the table, and returns the number of missed limits."""
    generator = argparse.Namespace(**vars(arguments), duration=arguments.seconds)
    with contextlib.ExitStack() as stack:
        servers = deployment.lone_servers(stack, arguments, core=measure.SERVER_CORE)
        for server in servers.values():
            measure.fill(server, arguments.keys, arguments.size)
            measure.settle(server)
        probe = argparse.Namespace(**vars(arguments) | {"seconds": 1})
        rate = arguments.rate or open_loop.peak(servers[measure.YARDSTICK], probe) / 2
        reports: dict[str, list[dict[str, float]]] = {name: [] for name in servers}
        for number, name in measure.turns(servers, arguments.rounds):
            reports[name].append(open_loop.generate(servers[name], rate, number + 1, generator))
    table = PeerTable(f"µs of latency at {rate:,.0f} requests/s", arguments)
    for title, figure, limit in FIGURES:
        table.compare(title, {name: [report[figure] for report in of] for name, of in reports.items()}, 0, limit)
    return table.missed
