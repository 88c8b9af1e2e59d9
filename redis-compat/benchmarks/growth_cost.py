"""The group `growth` of peers_bench: the CPU per request of the busiest node, in clusters of several sizes.

All nodes share this machine, so their rates say nothing. With a machine for each, the busiest node would limit the
cluster. Each node has as many clients at every size, and they send in bursts, as in thread_cost.py. The CPU that an
idle node takes in the same time is subtracted. The peer is a Redis or Valkey Cluster with two replicas per primary.
"""

import argparse
import contextlib
import dataclasses
import random
import resource
import signal
import statistics
import time
import types
from collections.abc import Sequence

from benchmarks import peer_table, thread_cost
from harness import redis_cluster, wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.server import Server

KEYS = [f"key:{number:08}" for number in range(20_000)]
VALUE = b"v" * 100
COPIES = 3
IDLE_S = 3
REPLIES = {"SET": b"+OK\r\n", "GET": b"$%d\r\n%s\r\n" % (len(VALUE), VALUE), "PUBLISH": b":0\r\n",
           "SPUBLISH": b":0\r\n"}
IDLE_TITLE = "an idle node, % of a core"


@dataclasses.dataclass(frozen=True)
class Row:
    command: str
    depth: int
    knows_slots: bool  # The client sends each request to the node that has its slot.

    @property
    def title(self) -> str:
        return f"{self.command} `-P {self.depth}`, {'cluster' if self.knows_slots else 'plain'} client"

    def request(self, key: str) -> tuple[str | bytes, ...]:
        if self.command == "GET":
            return (self.command, key)
        return (self.command, key, VALUE)


# Reads come last, because writes would wait for the holders of their leases.
ROWS = {
    "set-1": Row("SET", 1, True),
    "set-16": Row("SET", 16, True),
    "spublish": Row("SPUBLISH", 1, True),
    "publish": Row("PUBLISH", 1, False),
    "plain-set-1": Row("SET", 1, False),
    "plain-set-16": Row("SET", 16, False),
    "get-16": Row("GET", 16, True),
    "plain-get-1": Row("GET", 1, False),
    "plain-get-16": Row("GET", 16, False),
}


def keys_by_owner(nodes: Sequence[Server]) -> dict[Server, list[str]]:
    by_port = {node.port: node for node in nodes}
    with nodes[0].connect() as connection:
        ranges = connection.call("CLUSTER", "SLOTS")
    owners = {slot: by_port[owner[1]] for first, last, owner, *_ in ranges for slot in range(first, last + 1)}
    keys: dict[Server, list[str]] = {}
    for key in KEYS:
        keys.setdefault(owners[redis_cluster.slot_of(key)], []).append(key)
    return keys


class MeasuredCluster:
    """Fills a running cluster, and measures it at rest."""

    def __init__(self, nodes: Sequence[Server]) -> None:
        self._nodes = nodes
        for node, keys in keys_by_owner(nodes).items():
            with node.connect() as connection:
                connection.pipeline([("SET", key, VALUE) for key in keys])
        time.sleep(IDLE_S)
        before = sum(self._cpu_s())
        time.sleep(IDLE_S)
        self.idle_share = (sum(self._cpu_s()) - before) / IDLE_S / len(nodes)

    def _cpu_s(self) -> list[float]:
        return [thread_cost.cpu_ns(node)[1] / 1e9 for node in self._nodes]

    def busiest_us(self, row: Row, clients_per_node: int, seconds: float) -> float:
        targets = keys_by_owner(self._nodes) if row.knows_slots else dict.fromkeys(self._nodes, KEYS)
        encoded = {key: wire.encode(*row.request(key)) for key in KEYS}
        with contextlib.ExitStack() as stack:
            clients = {stack.enter_context(node.connect()): keys for node, keys in targets.items()
                       for _ in range(clients_per_node * len(self._nodes) // len(targets))}

            def run_for(duration_s: float) -> int:
                requests, end = 0, time.monotonic() + duration_s
                while time.monotonic() < end:
                    pipelines = {client: b"".join(encoded[key] for key in random.choices(keys, k=row.depth))
                                 for client, keys in clients.items()}
                    self._burst(pipelines, REPLIES[row.command] * row.depth)
                    requests += len(clients) * row.depth
                return requests

            run_for(seconds / 4)
            before, began = self._cpu_s(), time.monotonic()
            requests = run_for(seconds)
            used_s = max(now - then for now, then in zip(self._cpu_s(), before))
            idle_s = self.idle_share * (time.monotonic() - began)
        return (used_s - idle_s) * 1e6 / requests

    def _burst(self, pipelines: dict[wire.Connection, bytes], expected: bytes) -> None:
        with contextlib.ExitStack() as stopped:
            for node in self._nodes:
                node.process.send_signal(signal.SIGSTOP)
                stopped.callback(node.process.send_signal, signal.SIGCONT)
            for client, pipeline in pipelines.items():
                client.send_raw(pipeline)
        for client in reversed(pipelines):
            missing = expected
            while missing:
                received = client.socket.recv(len(expected) + 200)
                if not received or not missing.startswith(received):
                    raise server_module.ServerFailed(f"unexpected replies: {received!r}")
                missing = missing[len(received):]


def start_peer(stack: contextlib.ExitStack, arguments: argparse.Namespace, size: int) -> list[Server]:
    options = [("appendonly", "yes"), ("auto-aof-rewrite-percentage", 0), ("cluster-node-timeout", 15_000),
               *server_module.parse_options(arguments.peer_option)]
    owner = types.SimpleNamespace(start=lambda binary, **more: stack.enter_context(Server(binary, **more)))
    cluster = redis_cluster.RedisCluster(owner, arguments.peer[0][1], max(size // COPIES, 1), options=options)
    for primary in cluster.masters() * (COPIES - 1):
        cluster.add_replica(primary)
    return list(cluster.nodes)


def measure_size(peer: MeasuredCluster, ours: MeasuredCluster, arguments: argparse.Namespace) -> dict[str, list[str]]:
    """Returns the peer's cell and Quorate's for each title. A Redis Cluster serves no keys to plain clients."""
    cells = {}
    for row in (row for name, row in ROWS.items() if name in arguments.rows):
        sides = [peer, ours] if row.knows_slots or row.command == "PUBLISH" else [ours]
        rounds = [[side.busiest_us(row, arguments.clients, arguments.seconds) for side in sides]
                  for _ in range(arguments.rounds)]
        cells[row.title] = [""] * (2 - len(sides)) + [f"{statistics.median(of):.2f}" for of in zip(*rounds)]
    return cells | {IDLE_TITLE: [f"{100 * side.idle_share:.1f}" for side in (peer, ours)]}


def run(arguments: argparse.Namespace) -> int:
    """Prints the table. Returns 0, because this group has no limits."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    sizes, columns = sorted(arguments.nodes), []
    options = [("journal-segment-size", "16mb"), *server_module.parse_options(arguments.option)]
    with cluster_module.Cluster(arguments.server, COPIES, options) as ours:
        for size in sizes:
            ours.grow_to(size)
            with contextlib.ExitStack() as stack:
                peer = MeasuredCluster(start_peer(stack, arguments, size))
                columns.append(measure_size(peer, MeasuredCluster(ours.nodes), arguments))
    names = arguments.peer[0][0], "Quorate"
    peer_table.print_head("µs of CPU on the busiest node", *(f"{name}, {size}" for name in names for size in sizes))
    for title in columns[0]:
        peer_table.print_row(title, *(column[title][side] for side in range(len(names)) for column in columns))
    return 0
