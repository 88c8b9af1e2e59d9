"""Servers that are measured as one: a lone server, a Quorate cluster, or a Redis with replicas.

A Deployment can stand where measure.py expects a Server. Clients connect to its first node, and its
CPU time is that of all its processes.
"""

import argparse
import contextlib
from collections.abc import Callable, Sequence

from benchmarks import measure
from harness import wire
from harness import cluster as cluster_module
from harness import server as server_module
from harness.server import Server
from harness.slow_links import SlowLinks
from harness.waiting import wait_until

Options = Sequence[tuple[str, object]]
HEALTHY_WITHIN_S = 120


class Deployment:
    """Running servers. The first one is the primary if they are Redis or Valkey."""

    def __init__(self, nodes: Sequence[Server]) -> None:
        self.nodes = nodes
        self.port = nodes[0].port
        self.connect = nodes[0].connect
        self.redis = nodes[0].redis

    def cpu_s(self) -> float:
        return sum(node.cpu_s() for node in self.nodes)

    def writable_nodes(self) -> Sequence[Server]:
        return self.nodes[:1] if self.redis else self.nodes

    def healthy(self) -> bool:
        """Whether every replica is in sync, or every member sees all members alive."""
        try:
            if self.redis:
                return all(node.info("replication")["master_link_status"] == "up" for node in self.nodes[1:])
            return len(self.nodes) == 1 or all(self._sees_all_alive(node) for node in self.nodes)
        except OSError:
            return False

    def wait_until_healthy(self) -> None:
        wait_until("all nodes are healthy", self.healthy, HEALTHY_WITHIN_S, 0.1, self._describe)

    def _describe(self) -> str:
        lines = []
        for node in self.nodes:
            lines += [f"--- node at {node.port}", node.log_tail()]
            with contextlib.suppress(OSError), node.connect(timeout_s=5) as connection:
                lines.append(repr(connection.call("DYN.MEMBERS")))
        return "\n".join(lines)

    def _sees_all_alive(self, node: Server) -> bool:
        with node.connect(timeout_s=5) as connection:
            members = connection.call("DYN.MEMBERS")
        if isinstance(members, wire.ReplyError):
            return False
        return sum(b"alive" in member and b"normal" in member for member in members) == len(self.nodes)


def start(
    stack: contextlib.ExitStack, binary: str, nodes: int, options: Options, links: SlowLinks | None = None
) -> Deployment:
    """Starts `nodes` processes, which `stack` ends. All traffic between them goes through `links`."""
    if nodes > 1 and not server_module.redis_version(binary):
        servers = stack.enter_context(cluster_module.Cluster(binary, nodes, options, links)).nodes
    else:
        servers = [stack.enter_context(Server(binary, options=options))]
        for _ in range(nodes - 1):
            port = links.add(servers[0].port) if links else servers[0].port
            replica = Server(binary, options=[*options, ("replicaof", f"127.0.0.1 {port}")])
            servers.append(stack.enter_context(replica))
    deployment = Deployment(servers)
    deployment.wait_until_healthy()
    return deployment


def sides(arguments: argparse.Namespace) -> dict[str, tuple[str, Options]]:
    """The binary and the options of each peer and of the server under test. The keys are the names that
    measure.py expects: the first peer is the yardstick, and the subject comes last."""
    names = [measure.YARDSTICK, *(f"peer {number}" for number in range(1, len(arguments.peer)))]
    peer_options = server_module.parse_options(arguments.peer_option)
    peers = {name: (binary, peer_options) for name, (_, binary) in zip(names, arguments.peer)}
    return {**peers, measure.SUBJECT: (arguments.server, server_module.parse_options(arguments.option))}


def starters(arguments: argparse.Namespace, options: Options = ()) -> dict[str, Callable[..., Deployment]]:
    """start() for each of sides(), with binary and options filled in."""

    def starter(binary: str, own: Options) -> Callable[..., Deployment]:
        return lambda stack, nodes, links=None: start(stack, binary, nodes, [*options, *own], links)

    return {name: starter(*side) for name, side in sides(arguments).items()}


def lone_servers(
    stack: contextlib.ExitStack, arguments: argparse.Namespace, options: Options = (), core: int | None = None
) -> dict[str, Server]:
    """Starts one process of each peer and of the server under test, with the keys of starters()."""
    return {
        name: stack.enter_context(Server(binary, options=[*options, *own], core=core))
        for name, (binary, own) in sides(arguments).items()
    }


def cache_options(arguments: argparse.Namespace) -> Options:
    return [("maxmemory", f"{arguments.maxmemory_mb}mb"), ("maxmemory-policy", "allkeys-lru")]
