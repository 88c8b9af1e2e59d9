#!/usr/bin/env python3
"""SIGTERM in the middle of pipelined writes, again and again, of each node in its turn.

The node must end in order (exit code 0), with everything acknowledged on its disk: after all nodes
have ended and started again, every key has what was acknowledged last, or what was under way.

In a cluster elements also move between lists of all nodes while one after the other stops: none is
lost or doubled, and nobody is left in doubt.
"""

import argparse
import collections
import pathlib
import random
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import server as server_module
from harness import wire

CLIENTS = 8
LISTS = 30
ELEMENTS = 600
KEYS = 40
DEPTH = 16


class Writer(threading.Thread):
    """Sets its keys to ascending numbers, DEPTH at a time, until its connection ends."""

    def __init__(self, number, node):
        super().__init__()
        self._node = node
        self._number = number
        self.known = {}
        self.possible = {}
        self.acknowledged = 0
        self.ended = False

    def key(self, value):
        return f"stop:{self._number}:{value % KEYS}"

    def run(self):
        value = 0
        try:
            with self._node.connect() as connection:
                while True:
                    batch = range(value, value + DEPTH)
                    value += DEPTH
                    for number in batch:
                        self.possible.setdefault(self.key(number), set()).add(number)
                    connection.send_raw(
                        b"".join(wire.encode("SET", self.key(number), number) for number in batch)
                    )
                    for number in batch:
                        if connection.read() == b"OK":
                            self.note(number)
        except (OSError, wire.ProtocolBroken):
            self.ended = True

    def note(self, number):
        self.acknowledged += 1
        self.known[self.key(number)] = number
        self.possible[self.key(number)] = {n for n in self.possible[self.key(number)] if n >= number}


class Mover(threading.Thread):
    """Moves elements between random lists, through whichever node answers."""

    def __init__(self, number, nodes):
        super().__init__()
        self._nodes = nodes
        self._random = random.Random(number)
        self.moves = 0
        self.errors = []
        self.done = False

    def run(self):
        while not self.done:
            try:
                with self._random.choice(self._nodes).connect() as connection:
                    while connection.call("PING") != b"PONG":  # The node recovers its data.
                        time.sleep(0.01)
                    while not self.done:
                        self.move(connection)
            except (OSError, wire.ProtocolBroken):
                time.sleep(0.05)

    def move(self, connection):
        lists = [f"list:{self._random.randrange(LISTS)}" for _ in range(2)]
        reply = connection.call("LMOVE", *lists, "LEFT", "RIGHT")
        if isinstance(reply, wire.ReplyError) and not reply.startswith("TRYAGAIN"):
            self.errors.append(reply)
        self.moves += 1


def attempt_moves(servers, nodes):
    with nodes[0].connect() as connection:
        for number in range(ELEMENTS):
            connection.call("RPUSH", f"list:{number % LISTS}", number)
    movers = [Mover(number, nodes) for number in range(CLIENTS)]
    for mover in movers:
        mover.start()
    for node in nodes:
        time.sleep(1)
        node.stop()
        node.start()
        servers.wait_until_agreed()
    for mover in movers:
        mover.done = True
    for mover in movers:
        mover.join()
    found = collections.Counter()
    with nodes[0].connect() as connection:
        for number in range(LISTS):
            found.update(connection.call("LRANGE", f"list:{number}", 0, -1))
        connection.call("FLUSHALL")
    problems = [error for mover in movers for error in mover.errors]
    if len(found) != ELEMENTS or found.total() != ELEMENTS:
        problems.append(f"{len(found)} of {ELEMENTS} elements are left, {found.total()} with doubles")
    moves = sum(mover.moves for mover in movers)
    print(f"{moves} moves while {len(nodes)} nodes stopped")
    return problems if moves > 100 else [*problems, "hardly anything moved"]


def attempt(servers, nodes, victim):
    """Returns what went wrong, and how many writes were acknowledged."""
    writers = [Writer(i, nodes[i % len(nodes)]) for i in range(CLIENTS)]
    for writer in writers:
        writer.start()
    time.sleep(0.5)
    problems = []
    order = [victim] + [node for node in nodes if node is not victim]
    for node in order:
        try:
            node.stop()
        except server_module.ServerFailed as failure:
            problems.append(str(failure))
    for writer in writers:
        writer.join()
    for node in nodes:
        node.start()
    if len(nodes) > 1:
        servers.wait_until_agreed()
    for node in nodes:
        with node.connect() as connection:
            for writer in writers:
                for key, known in writer.known.items():
                    got = connection.call("GET", key)
                    if not isinstance(got, bytes) or int(got) not in writer.possible[key] | {known}:
                        problems.append(f"{key} is {got!r}, {known} was acknowledged")
    with nodes[0].connect() as connection:
        connection.call("FLUSHALL")
    return problems, sum(writer.acknowledged for writer in writers)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--rounds", type=int, default=6)
    arguments = parser.parse_args()
    failures, acknowledged = [], 0
    with cluster.start_server(arguments) as servers:
        nodes = servers.nodes if arguments.nodes > 1 else [servers]
        for number in range(arguments.rounds):
            problems, writes = attempt(servers, nodes, nodes[number % len(nodes)])
            failures += problems
            acknowledged += writes
        if arguments.nodes > 1:
            failures += attempt_moves(servers, nodes)
    if acknowledged < 100 * arguments.rounds:
        failures.append(f"only {acknowledged} writes were acknowledged")
    for failure in failures[:20]:
        print("FAILED:", failure)
    print(f"{arguments.rounds} stops, {acknowledged} writes acknowledged, {len(failures)} failures")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
