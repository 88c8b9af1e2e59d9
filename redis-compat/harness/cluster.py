#!/usr/bin/env python3
"""Several servers that are one cluster, for tests: `with Cluster(path, nodes=3) as cluster: …`.

A Cluster can stand where a test expects a Server: connect() takes the nodes in turns, the rest is
done to all of them. As a program it runs any client against a fresh cluster:

  cluster.py --server PATH [--nodes N] [--threads N] -- COMMAND…

COMMAND finds the first node in QUORATE_TEST_HOST and QUORATE_TEST_PORT, and all of them, as
HOST:PORT with spaces between, in QUORATE_TEST_NODES; its exit code is this program's.
"""

import argparse
import itertools
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import server as server_module
from harness import wire
from harness.waiting import wait_until

AGREE_WITHIN_S = 30


def meet(node, other, peer_port):
    with node.connect() as connection:
        return connection.call("CLUSTER", "MEET", other.host, other.port, peer_port)


class Cluster:
    """Nodes that have met each other and agree on who holds what. Arguments are Server's;
    `links` is a SlowLinks that all messages between nodes go through, `network` the Network that
    they are hosts of; `directories` are those of the first nodes, if not their own. `seeded`
    nodes have each other as cluster-seeds, and are sent no CLUSTER MEET."""

    def __init__(
        self, binary, nodes=3, options=(), links=None, network=None, directories=(), seeded=False, **arguments
    ):
        name = f"test-{os.getpid()}-{time.monotonic_ns()}"
        self.nodes = []
        self._name = name
        self._peer_ports = []
        for number in range(nodes):
            own = [("cluster-name", name), ("cluster-port", server_module.free_port())]
            self._peer_ports.append(own[-1][1])
            if links is not None:
                self._peer_ports[-1] = links.add(self._peer_ports[-1])
                own.append(("cluster-announce-bus-port", self._peer_ports[-1]))
            if network is not None:
                own += [("cluster-secret", name), ("protected-mode", "no")]
                arguments["wrapper"] = network.wrapper(number)
                arguments["host"] = network.address(number)
            arguments["directory"] = directories[number] if number < len(directories) else None
            self.nodes.append(
                server_module.Server(binary, options=[*own, *options], **arguments)
            )
        for node in self.nodes if seeded else ():
            node.options += [("cluster-seeds", seed) for seed in self.seeds]
        self._options = options
        self._binary = binary
        self._arguments = arguments
        self._turns = itertools.cycle(range(nodes))
        self._joined = self._is_founding = seeded
        self.redis = False

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *_):
        self.close()

    @property
    def port(self):
        return self.nodes[0].port

    @property
    def addresses(self):
        return [f"{node.host}:{node.port}" for node in self.nodes]

    @property
    def seeds(self):
        return [f"{address}@{port}" for address, port in zip(self.addresses, self._peer_ports)]

    def start(self):
        """Starts all nodes and returns when they agree, have joined and reach each other."""
        for node in self.nodes:
            node.start()
        if not self._joined:
            for other, peer_port in list(zip(self.nodes, self._peer_ports))[1:]:
                meet(self.nodes[0], other, peer_port)
            self._joined = True
        self.wait_until_up()
        if self._is_founding:
            wait_until("all members serve", self._all_have_joined, AGREE_WITHIN_S, details=self.log_tail)
            self._is_founding = False
        return self

    def wait_until_up(self, within_s=AGREE_WITHIN_S):
        self.wait_until_agreed(within_s)
        wait_until("all members are up", self._all_are_up, within_s, details=self.log_tail)

    def grow_to(self, size):
        """Starts further nodes, and returns when all have joined. They do so one at a time."""
        added = [self.join(seeded=True) for _ in range(size - len(self.nodes))]
        for node in added:
            wait_until("a join", lambda: node.info("progress").get("readiness") != "joining",
                       AGREE_WITHIN_S * len(added), 0.5, node.log_tail)
        wait_until("all joins", self._all_are_up, AGREE_WITHIN_S * size, 0.5, self.log_tail)
        self.wait_until_up()

    def _all_have_joined(self):
        """A seeded node replies -LOADING until it has the cluster's key, which arrives after the ring."""
        return all(node.info("progress").get("readiness") != "joining" for node in self.nodes)

    def _all_are_up(self):
        """Nodes agree on the ring while some still join, and at once after a restart."""
        for node in self.nodes if len(self.nodes) > 1 else ():
            with node.connect() as connection:
                for member in connection.call("DYN.MEMBERS"):
                    if b"normal" not in member or b"suspected" in member or b"dead" in member:
                        return False
        return True

    def join(self, prepare=lambda node: None, seeded=False):
        """Starts one more node, which is prepared and meets the first one; returns it. It joins in
        its own time. A `seeded` node has the first one as its seed, and is sent no CLUSTER MEET."""
        peer_port = server_module.free_port()
        own = [("cluster-name", self._name), ("cluster-port", peer_port)]
        if seeded:
            own.append(("cluster-seeds", f"{self.addresses[0]}@{self._peer_ports[0]}"))
        node = server_module.Server(
            self._binary, options=[*own, *self._options], **self._arguments
        )
        node.start()
        prepare(node)
        if not seeded:
            meet(node, self.nodes[0], self._peer_ports[0])
        self.nodes.append(node)
        self._peer_ports.append(peer_port)
        return node

    def remove(self, node):
        """One that has left."""
        del self._peer_ports[self.nodes.index(node)]
        self.nodes.remove(node)

    def wait_until_agreed(self, within_s=AGREE_WITHIN_S):
        deadline = time.monotonic() + within_s
        while not self.agreed():
            if time.monotonic() > deadline:
                raise server_module.ServerFailed(f"no agreement:\n{self.log_tail()}")
            time.sleep(0.05)

    def agreed(self):
        """Whether every node that runs sees all nodes, well, and the same placement."""
        digests = set()
        for node in self.nodes:
            try:
                with node.connect(timeout_s=5) as connection:
                    info = connection.call("CLUSTER", "INFO")
                    members = connection.call("DYN.MEMBERS")
                    ring = connection.call("DYN.RING")
            except (OSError, wire.ProtocolBroken):
                return False  # it is not up yet
            if isinstance(members, wire.ReplyError) or len(members) != len(self.nodes):
                return False
            if isinstance(info, wire.ReplyError):  # It is alone, or has grown from a lone node.
                if any(b"suspected" in member or b"dead" in member for member in members):
                    return False
            elif b"cluster_slots_ok:16384\r\n" not in info:
                return False
            digests.add(ring[ring.index(b"digest") + 1])
        return len(digests) == 1

    def one_node(self):
        """A node, each in its turn."""
        return self.nodes[next(self._turns)]

    def connect(self, **arguments):
        return self.one_node().connect(**arguments)

    def stop(self):
        for node in self.nodes:
            node.stop()

    def kill(self):
        for node in self.nodes:
            node.kill()

    def running(self):
        return all(node.running() for node in self.nodes)

    def close(self):
        for node in self.nodes:
            node.close()

    def log_tail(self, lines=30):
        return "\n".join(
            f"--- node at {node.port}\n{node.log_tail(lines)}" for node in self.nodes
        )


def start_server(arguments, **more):
    """What a test program with --nodes is to run against: a server, or a cluster."""
    more.setdefault("threads", arguments.threads)
    more["options"] = server_module.parse_options(arguments.option)
    if arguments.nodes > 1:
        return Cluster(arguments.server, nodes=arguments.nodes, **more)
    return server_module.Server(arguments.server, **more)


def add_cluster_arguments(parser):
    """Those of every program that can run against a server or a cluster."""
    server_module.add_server_arguments(parser)
    parser.add_argument("--threads", type=int, default=1)
    parser.add_argument("--nodes", type=int, default=1, help="more than one: a cluster")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add_cluster_arguments(parser)
    parser.set_defaults(nodes=3)
    parser.add_argument("command", nargs=argparse.REMAINDER)
    arguments = parser.parse_args()
    command = arguments.command[1:] if arguments.command[:1] == ["--"] else arguments.command
    if not command:
        parser.error("a command is needed")
    with start_server(arguments) as cluster:
        environment = dict(
            os.environ,
            QUORATE_TEST_HOST="127.0.0.1",
            QUORATE_TEST_PORT=str(cluster.port),
            QUORATE_TEST_NODES=" ".join(getattr(cluster, "addresses", [])),
        )
        code = subprocess.run(command, env=environment, check=False).returncode
        if not cluster.running():
            print(f"a node died:\n{cluster.log_tail()}", file=sys.stderr)
            return 1
        cluster.stop()
        return code


if __name__ == "__main__":
    sys.exit(main())
