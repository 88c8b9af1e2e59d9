#!/usr/bin/env python3
"""All nodes of a cluster are restarted, one after the other, while clients work that go where
MOVING says: no connection may break under them, and no INCR be lost or made twice.

A change that was on its way to a node when it stopped may be answered with -UNCERTAIN; these are
counted.
"""

import argparse
import pathlib
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import wire

CLIENTS = 6
AROUND_S = 0.5  # between restarts
STEP_S = 0.001


class Client(threading.Thread):
    """Counts a key up, at one node, until it is told of another."""

    def __init__(self, number, node, halt):
        super().__init__()
        self._key = f"counter:{number}"
        self._halt = halt
        self._connection = self._connect(node.host, node.port)
        self._slack = 0  # changes that may have taken effect
        self.failures = []
        self.count = self.moves = self.uncertain = 0

    @staticmethod
    def _connect(host, port):
        connection = wire.Connection(port, host=host, protocol=3)
        reply = connection.call("CLIENT", "MAINT_NOTIFICATIONS", "ON")
        if reply != b"OK":
            raise wire.ProtocolBroken(f"CLIENT MAINT_NOTIFICATIONS answered {reply!r}")
        return connection

    def run(self):
        while not self._halt.is_set():
            try:
                self._count_up()
            except OSError as error:
                return self.failures.append(f"{self._key}: {error}")
            time.sleep(STEP_S)
        self._connection.close()

    def _count_up(self):
        self._connection.send("INCR", self._key)
        address = None
        while isinstance(reply := self._connection.read(), wire.Push):
            address = reply[3].decode()
        if isinstance(reply, wire.ReplyError) and reply.startswith("UNCERTAIN"):
            self.uncertain += 1
            self._slack += 1
        elif isinstance(reply, int) and self.count < reply <= self.count + 1 + self._slack:
            self.count = reply
            self._slack = 0
        else:
            self.failures.append(f"{self._key}: {reply!r} after {self.count}")
        if address is not None:
            self._connection.close()
            host, port = address.rsplit(":", 1)
            self._connection = self._connect(host, int(port))
            self.moves += 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--rounds", type=int, default=1, help="restarts of each node")
    parser.set_defaults(nodes=3)
    arguments = parser.parse_args()
    with cluster.start_server(arguments) as nodes:
        halt = threading.Event()
        clients = [Client(i, nodes.nodes[i % len(nodes.nodes)], halt) for i in range(CLIENTS)]
        for client in clients:
            client.start()
        longest = 0
        for node in nodes.nodes * arguments.rounds:
            time.sleep(AROUND_S)
            begin = time.monotonic()
            node.stop()
            longest = max(longest, time.monotonic() - begin)
            node.start()
            nodes.wait_until_agreed()
        time.sleep(AROUND_S)
        halt.set()
        for client in clients:
            client.join()
        failures = [failure for client in clients for failure in client.failures]
        uncertain = sum(client.uncertain for client in clients)
        stops = len(nodes.nodes) * arguments.rounds
        if uncertain > CLIENTS * stops:  # each has one change under way at a time
            failures.append(f"{uncertain} commands were uncertain")
        print(
            f"{sum(client.count for client in clients)} commands, "
            f"{sum(client.moves for client in clients)} moves, stops of at most {longest:.1f} s, "
            f"{uncertain} uncertain, {len(failures)} failures"
        )
        print("\n".join(failures[:20]))
        moved = all(client.moves >= arguments.rounds for client in clients)
        if failures or not moved:
            print(nodes.log_tail())
        nodes.stop()
    return 0 if moved and not failures else 1


if __name__ == "__main__":
    sys.exit(main())
