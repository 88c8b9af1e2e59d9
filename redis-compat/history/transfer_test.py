#!/usr/bin/env python3
"""Money between random accounts inside MULTI, and SIGKILL: the sum never changes.

Accounts lie on all shards. Each thread sends transfers, and after some of them reads two accounts
that only it uses, inside MULTI: their sum may never be seen wrong. After each kill and restart all
accounts together must hold what was there at first.
"""

import argparse
import itertools
import pathlib
import random
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import seeds
from harness import server as server_module
from harness import wire

THREADS = 4
SHARED = [f"account:{i}" for i in range(50)]
BALANCE = 1000


class Client(threading.Thread):
    def __init__(self, number, servers, seed, doubts):
        super().__init__()
        self._servers = servers
        self._number = number
        self._random = random.Random(seed * THREADS + number)
        self.own = [f"own:{number}:{side}" for side in range(2)]
        self.transfers = 0
        self.refused = 0
        self._doubts = doubts  # amounts of transfers that may have taken effect in part
        self.wrong = []
        self.ends = threading.Event()

    def run(self):
        for server in itertools.islice(itertools.cycle(self._servers), self._number, None):
            try:
                with server.connect() as connection:
                    while not self.ends.is_set():
                        self.transfer(connection, self._random.sample(SHARED, 2), SHARED)
                        self.transfer(connection, self._random.sample(self.own, 2), self.own)
                        self.look(connection)
                    return
            except (OSError, wire.ProtocolBroken):
                if len(self._servers) == 1:
                    return  # it was killed

    def transfer(self, connection, accounts, among):
        amount = self._random.randrange(100)
        self._doubts.append((among, amount))
        reply = transaction(
            connection, ("DECRBY", accounts[0], amount), ("INCRBY", accounts[1], amount)
        )
        if isinstance(reply, wire.ReplyError):
            self.refused += 1
            if reply.startswith("UNCERTAIN"):
                return
        self._doubts.pop()
        self.transfers += 1

    def look(self, connection):
        balances = transaction(connection, *(("GET", key) for key in self.own))
        if isinstance(balances, wire.ReplyError):
            return
        doubt = sum(amount for among, amount in self._doubts if among == self.own)
        if abs(sum(map(int, balances)) - 2 * BALANCE) > doubt:
            self.wrong.append(balances)


def transaction(connection, *commands):
    requests = [("MULTI",), *commands, ("EXEC",)]
    connection.send_raw(b"".join(wire.encode(*request) for request in requests))
    return [connection.read() for _ in requests][-1]


def start(arguments):
    if arguments.nodes == 1:
        return server_module.Server(arguments.server, threads=3)
    # With one coordinator these transfers would not be distributed transactions.
    return cluster_module.Cluster(arguments.server, nodes=arguments.nodes, options=[("coordinators", "spread")])


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    parser.add_argument("--server", required=True)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--seed", type=int, default=seeds.FIRST_SEED)
    arguments = parser.parse_args()
    print(f"--seed {arguments.seed}")
    problems, transfers, refused = [], 0, 0
    with start(arguments) as server:
        servers = getattr(server, "nodes", [server])
        doubts = [[] for _ in range(THREADS)]
        clients = [Client(i, servers, arguments.seed, doubts[i]) for i in range(THREADS)]
        accounts = SHARED + [key for client in clients for key in client.own]
        with server.connect() as connection:
            for key in accounts:
                connection.call("SET", key, BALANCE)
        for number in range(arguments.rounds):
            clients = [
                Client(i, servers, arguments.seed + number, doubts[i]) for i in range(THREADS)
            ]
            for client in clients:
                client.start()
            time.sleep(random.Random(arguments.seed + number).uniform(0.2, 2))
            killed = servers[number % len(servers)]
            killed.kill()
            if len(servers) > 1:
                time.sleep(2)
                for client in clients:
                    client.ends.set()
            for client in clients:
                client.join()
                transfers += client.transfers
                refused += client.refused
                problems += [f"round {number}: saw {seen}" for seen in client.wrong]
            killed.start()
            if len(servers) == 1:
                doubts = [[] for _ in range(THREADS)]  # each was made wholly or not at all
            total = total_of(server, accounts)
            wrong = abs(total - BALANCE * len(accounts))
            if wrong > sum(amount for of in doubts for _, amount in of):
                problems.append(f"round {number}: {total} instead of {BALANCE * len(accounts)}")
    print("\n".join(problems))
    uncertain = sum(map(len, doubts))
    print(
        f"{transfers} transfers, {refused} refused, {uncertain} uncertain, "
        f"{arguments.rounds} kills, {len(problems)} problems"
    )
    return 1 if problems or transfers == 0 else 0


def total_of(server, accounts):
    """The sum of all; a node that has just started may have to settle first."""
    for _ in range(50):
        with server.connect() as connection:
            balances = [connection.call("GET", key) for key in accounts]
        if not any(isinstance(balance, wire.ReplyError) for balance in balances):
            return sum(map(int, balances))
        time.sleep(0.2)
    raise RuntimeError(f"accounts cannot be read: {balances[:3]}")


if __name__ == "__main__":
    sys.exit(main())
