#!/usr/bin/env python3
"""The coordinator of some keys is stopped (SIGSTOP) while others take over, and goes on: what
reached it meanwhile must not undo what they acknowledged.

Clients of all three nodes append numbered pieces to 20 keys and race for locks (SET NX), the same
ones at the same time. Those of the stopped node send on without an answer, and what the other nodes
forwarded to it is on its way, too. At the end every acknowledged piece must be in its key once, at
every node, and no lock may have been given twice. Each round stops another coordinator.
"""

import argparse
import collections
import itertools
import pathlib
import random
import signal
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import seeds
from harness import wire

KEYS = 20
CLIENTS = 2  # of each node
STEP_S = 0.01  # between two commands of a client
AROUND_S = 1.0  # before the pause and after it
TIMEOUT_S = 30


class Client(threading.Thread):
    """Appends and asks for locks in turns, each step at its time, whether or not the last ones were
    answered."""

    def __init__(self, name, node, keys, begin, stop):
        super().__init__()
        self._name = name
        self._keys = keys
        self._begin = begin
        self._halt = stop
        self._connection = wire.Connection(node.port, host=node.host, timeout_s=TIMEOUT_S)
        self._asked = collections.deque()  # (list for an acknowledged one, key, value)
        self.pieces = []  # acknowledged: (key, piece)
        self.locks = []  # acknowledged: (key, token)
        self.sent = 0
        self.refused = collections.Counter()

    def run(self):
        reader = threading.Thread(target=self._read)
        reader.start()
        for step in itertools.count():
            time.sleep(max(0.0, self._begin + step * STEP_S - time.monotonic()))
            if self._halt.is_set():
                break
            key = self._keys[step // 2 % KEYS]
            value = f"<{self._name}.{step}>"
            if step % 2 == 0:
                self._send(self.pieces, key, value, "APPEND", key, value)
            else:
                lock = f"{key}:lock:{step}"
                self._send(self.locks, lock, value, "SET", lock, value, "NX")
        self._send(None, None, None, "PING")
        reader.join()

    def _send(self, acknowledged, key, value, *command):
        self._asked.append((acknowledged, key, value))
        self._connection.send(*command)
        self.sent += 1

    def _read(self):
        while True:
            reply = self._connection.read()
            acknowledged, key, value = self._asked.popleft()
            if acknowledged is None:
                return
            if isinstance(reply, wire.ReplyError):
                self.refused[reply.split()[0]] += 1
            elif reply is not None:
                acknowledged.append((key, value))


def slots_of(node):
    """Returns the ranges of slots that the node coordinates."""
    with node.connect() as connection:
        return [
            range(first, last + 1)
            for first, last, coordinator, *_ in connection.call("CLUSTER", "SLOTS")
            if coordinator[1] == node.port
        ]


def keys_of(node, name):
    """Of which the node is the coordinator."""
    own = slots_of(node)
    with node.connect() as connection:
        candidates = (f"{{{name}:{i}}}" for i in itertools.count())
        here = (
            key
            for key in candidates
            if any(connection.call("CLUSTER", "KEYSLOT", key) in slots for slots in own)
        )
        return list(itertools.islice(here, KEYS))


def run_round(servers, number, pause_s):
    """Returns descriptions of what went wrong."""
    coordinators = [node for node in servers.nodes if slots_of(node)]
    victim = coordinators[number % len(coordinators)]
    keys = keys_of(victim, f"pause:{number}")
    stop = threading.Event()
    begin = time.monotonic() + 0.1
    clients = [
        Client(f"{at}.{i}", node, keys, begin, stop)
        for at, node in enumerate(servers.nodes)
        for i in range(CLIENTS)
    ]
    for client in clients:
        client.start()
    time.sleep(AROUND_S)
    victim.process.send_signal(signal.SIGSTOP)
    try:
        time.sleep(pause_s)
    finally:
        victim.process.send_signal(signal.SIGCONT)
    time.sleep(AROUND_S)
    stop.set()
    for client in clients:
        client.join()
    servers.wait_until_agreed()
    wrong = locks_held_twice(clients)
    for node in servers.nodes:
        with node.connect() as connection:
            wrong += lost(connection, clients)
    refused = sum((client.refused for client in clients), collections.Counter())
    print(
        f"{victim.port} stood still for {pause_s:.1f} s: {sum(client.sent for client in clients)} "
        f"commands, {len(wrong)} wrong, {dict(refused)}",
        flush=True,
    )
    return wrong


def lost(connection, clients):
    """What was acknowledged and is not there as it was."""
    pieces = [acknowledged for client in clients for acknowledged in client.pieces]
    values = {key: connection.call("GET", key) or b"" for key in {key for key, _ in pieces}}
    wrong = []
    for key, piece in pieces:
        times = values[key].count(piece.encode())
        if times != 1:
            wrong.append(f"{piece} is {times} times in {key}")
    for client in clients:
        for lock, token in client.locks:
            holder = connection.call("GET", lock)
            if holder != token.encode():
                wrong.append(f"{lock} was given to {token} and is held by {holder}")
    return wrong


def locks_held_twice(clients):
    holders = collections.defaultdict(list)
    for client in clients:
        for lock, token in client.locks:
            holders[lock].append(token)
    return [f"{lock} was given to {tokens}" for lock, tokens in holders.items() if len(tokens) > 1]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cluster.add_cluster_arguments(parser)
    parser.set_defaults(nodes=3)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--longest", type=float, default=3, help="pause in seconds; the shortest is 1")
    parser.add_argument("--seed", type=int, default=seeds.FIRST_SEED)
    arguments = parser.parse_args()
    print(f"seed {arguments.seed}", flush=True)
    choices = random.Random(arguments.seed)
    failures = []
    with cluster.start_server(arguments) as servers:
        for number in range(arguments.rounds):
            failures += run_round(servers, number, choices.uniform(1, arguments.longest))
        if failures:
            failures = [*failures[:20], servers.log_tail()]
    for failure in failures:
        print("FAILED:", failure)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
