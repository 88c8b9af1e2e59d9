"""The group `memory` of peers_bench: anonymous memory per key, beyond that of the empty server."""

import argparse
import contextlib
import random
import time
from collections.abc import Callable, Iterable

from benchmarks import measure
from benchmarks.peer_table import PeerTable
from harness import deployment, load, wire
from harness.server import Server, ServerFailed

Write = Callable[[], tuple[object, ...]]  # returns a command without its key

CHANCE = random.Random(1)  # for strings that do not compress
KINDS: dict[str, Write] = {
    "a string of 10 bytes": lambda: ("SET", CHANCE.randbytes(10)),
    "a string of 100 bytes": lambda: ("SET", CHANCE.randbytes(100)),
    "a hash of three": lambda: ("HSET", "f1", "value1", "f2", "value2", "f3", "value3"),
    "a sorted set of three": lambda: ("ZADD", 1, "ann", 2, "bob", 3, "eve"),
    "a set of three": lambda: ("SADD", "alpha", "beta", "gamma"),
    "a list of three": lambda: ("RPUSH", "a", "b", "c"),
}
PER_PIPELINE = 10_000
PAGES_RETURN_S = 12


def write_keys(servers: Iterable[Server], kind: Write, keys: int) -> None:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(server.connect(timeout_s=600)) for server in servers]
        for first in range(0, keys, PER_PIPELINE):
            commands: list[tuple[object, ...]] = [("CLIENT", "REPLY", "OFF")]
            for number in range(first, min(first + PER_PIPELINE, keys)):
                name, *rest = kind()
                commands.append((name, load.key_name(number), *rest))
            commands.append(("CLIENT", "REPLY", "ON"))
            pipeline = b"".join(wire.encode(*command) for command in commands)
            for connection in connections:
                connection.send_raw(pipeline)
            for connection in connections:
                connection.read_exactly(len(b"+OK\r\n"))
        if any(connection.call("DBSIZE") != keys for connection in connections):
            raise ServerFailed("a write was refused")


def run(arguments: argparse.Namespace) -> int:
    """Prints the table. Returns 0, because this group has no limits."""
    with contextlib.ExitStack() as stack:
        servers = {title: deployment.lone_servers(stack, arguments) for title in KINDS}
        empty = {server: server.anonymous_bytes() for of_kind in servers.values() for server in of_kind.values()}
        for title, kind in KINDS.items():
            write_keys(servers[title].values(), kind, arguments.keys)
        for server in empty:
            measure.wait_for_compression(server)
        time.sleep(PAGES_RETURN_S)
        table = PeerTable("bytes per key", arguments)
        for title, of_kind in servers.items():
            sizes = {name: [(of.anonymous_bytes() - empty[of]) / arguments.keys] for name, of in of_kind.items()}
            table.compare(title, sizes, 0)
    return 0
