#!/usr/bin/env python3
"""A password of clients protects the port of nodes, too: who does not know it cannot join, by whatever way, and
members stay members when it changes."""

import argparse
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import server as server_module
from harness.waiting import wait_until

FIRST, SECOND = "the first password", "another password"
OPEN = [("protected-mode", "no")]
REFUSAL = "needs the requirepass of the cluster"
WITHIN_S = 15


def meet(node: server_module.Server, other: server_module.Server) -> None:
    port = dict(other.options)["cluster-port"]
    assert cluster.meet(node, other, port) == b"OK"


def check_kept_out(binary: str, nodes: cluster.Cluster, password: str | None) -> None:
    """Whoever of both calls the other."""
    options = [*OPEN, ("cluster-port", server_module.free_port()), ("cluster-name", name_of(nodes))]
    member = nodes.nodes[0]
    for from_outside in (True, False):
        with server_module.Server(binary, options=options, password=password) as stranger:
            caller, called = (stranger, member) if from_outside else (member, stranger)
            meet(caller, called)
            wait_until("a refusal", lambda: REFUSAL in caller.log(), WITHIN_S, details=caller.log_tail)
            with stranger.connect() as connection:
                assert connection.call("GET", "key") is None
    assert nodes.agreed()


def name_of(nodes: cluster.Cluster) -> str:
    return str(dict(nodes.nodes[0].options)["cluster-name"])


def check_password_change(nodes: cluster.Cluster) -> None:
    """One node is away meanwhile, and comes back with the old one."""
    away = nodes.nodes[2]
    away.stop()
    with nodes.nodes[0].connect() as connection:
        assert connection.call("CONFIG", "SET", "requirepass", SECOND) == b"OK"
    for node in nodes.nodes:
        node.login = (SECOND,)
    away.start()
    nodes.wait_until_agreed()
    with away.connect() as connection:
        assert connection.call("GET", "key") == b"value"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    server_module.add_server_arguments(parser)
    arguments = parser.parse_args()
    with cluster.Cluster(arguments.server, options=OPEN, password=FIRST) as nodes:
        with nodes.nodes[0].connect() as connection:
            assert connection.call("SET", "key", "value") == b"OK"
        for password in (None, SECOND):
            check_kept_out(arguments.server, nodes, password)
        print("strangers are kept out")
        check_password_change(nodes)
        print("a member that missed the new password is back")
        check_kept_out(arguments.server, nodes, FIRST)
        options = [*OPEN, ("cluster-port", server_module.free_port()), ("cluster-name", name_of(nodes))]
        with server_module.Server(arguments.server, options=options, password=SECOND) as joining:
            meet(joining, nodes.nodes[0])
            with joining.connect() as connection:
                wait_until(
                    "the new node serves the key",
                    lambda: connection.call("GET", "key") == b"value",
                    WITHIN_S,
                    details=joining.log_tail,
                )
        print("a node with the new password has joined")
        for node in nodes.nodes:
            assert FIRST not in node.log() and SECOND not in node.log()
    return 0


if __name__ == "__main__":
    sys.exit(main())
