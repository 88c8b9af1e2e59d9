#!/usr/bin/env python3
"""Nodes talk to each other over TLS: a cluster moves over from plain text node by node under load, and lets nobody
in who has no certificate of its authority."""

import argparse
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import authority, cluster, wire
from harness import server as server_module
from harness.load_generator import LoadClient, LoadGenerator

Options = list[tuple[str, str]]


def options_for(signer: authority.Authority, use: str) -> Options:
    certificate, key = signer.sign(f"node-{use}")
    files = [("tls-cert-file", certificate), ("tls-key-file", key)]
    return [("tls-cluster", use), *files, ("tls-ca-cert-file", str(signer.certificate))]


def increment(client: LoadClient) -> None:
    reply = client.connection.call("INCR", f"key:{client.rounds % 100}")
    assert not isinstance(reply, wire.ReplyError), reply


def restart(nodes: cluster.Cluster, node: server_module.Server, options: Options) -> None:
    own = [pair for pair in node.options if not pair[0].startswith("tls-")]
    node.options = own + options
    through = next(other for other in nodes.nodes if other is not node)
    with LoadGenerator([through], increment) as load:
        node.stop()
        node.start()
        nodes.wait_until_agreed()
        time.sleep(0.5)
    assert load.rounds > 10, load.rounds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    server_module.add_server_arguments(parser)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quorate-tls-") as folder:
        ours = authority.Authority(pathlib.Path(folder), "ours")
        other = authority.Authority(pathlib.Path(folder), "other")
        common = server_module.parse_options(arguments.option)
        with cluster.Cluster(arguments.server, nodes=3, options=common) as nodes:
            for use in ("prefer", "yes"):
                for node in nodes.nodes:
                    restart(nodes, node, options_for(ours, use))
                print(f"{use}: all nodes have moved")
            for options in ([], options_for(other, "yes"), options_for(other, "prefer")):
                with server_module.Server(arguments.server, options=options) as stranger:
                    with stranger.connect() as connection:
                        peer_port = dict(nodes.nodes[0].options)["cluster-port"]
                        connection.call("CLUSTER", "MEET", "127.0.0.1", nodes.port, peer_port)
                        time.sleep(1)
                        assert b"cluster_known_nodes:3" in nodes.nodes[0].connect().call("CLUSTER", "INFO")
            print("3 strangers were refused")
    return 0


if __name__ == "__main__":
    sys.exit(main())
