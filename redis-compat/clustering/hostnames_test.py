#!/usr/bin/env python3
"""Cluster and Sentinel clients are given the names of cluster-announce-hostname, in the replies that a Redis Cluster
gives. No test connects to these names. Needs redis-server."""

import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module
from harness.operating_case import OperatingCase
from harness.replication_case import as_map, call
from harness.waiting import wait_until

ENDPOINT_TYPES = ("ip", "hostname", "unknown-endpoint")


def slots_entries(node):
    """Returns the endpoint and the further fields that CLUSTER SLOTS has for each port."""
    entries = (entry for slots in call(node, "CLUSTER", "SLOTS") for entry in slots[2:])
    return {port: (endpoint, as_map(fields)) for endpoint, port, _, fields in entries}


def shards_entries(node):
    """Returns the fields of CLUSTER SHARDS that say where each port is."""
    entries = (as_map(entry) for shard in call(node, "CLUSTER", "SHARDS") for entry in as_map(shard)["nodes"])
    return {entry["port"]: {name: entry.get(name) for name in ("ip", "endpoint", "hostname")} for entry in entries}


def nodes_entries(node):
    """Returns the address that CLUSTER NODES has for each port, without the two ports."""
    addresses = (line.split()[1] for line in call(node, "CLUSTER", "NODES").decode().splitlines())
    parts = (re.fullmatch(r"(.*):(\d+)@\d+(.*)", address) for address in addresses)
    return {int(found[2]): (found[1], found[3]) for found in parts}


def description(node, port):
    return [entries(node).get(port) for entries in (slots_entries, shards_entries, nodes_entries)]


def redirections(node):
    """Returns the host to which MOVED sends clients for each port."""
    with node.connect() as connection:
        replies = connection.pipeline([("GET", f"key:{number}") for number in range(200)])
    found = (re.fullmatch(r"MOVED \d+ (.*):(\d+)", reply) for reply in replies if isinstance(reply, wire.ReplyError))
    return {int(each[2]): each[1] for each in found if each}


class Hostnames(OperatingCase):
    def named_cluster(self, *options):
        cluster = self.planned(options=[("cluster-preferred-endpoint-type", "hostname"), *options])
        self.names = {node.port: f"node-{number}.invalid" for number, node in enumerate(cluster.nodes)}
        self.sentinel_ports = {node.port: server_module.free_port() for node in cluster.nodes}
        for node in cluster.nodes:
            node.configure("cluster-announce-hostname", self.names[node.port])
            node.configure("sentinel-port", self.sentinel_ports[node.port])
        return self.found(cluster)

    def set(self, node, directive, value):
        self.assertEqual(call(node, "CONFIG", "SET", directive, value), b"OK")

    def assert_soon(self, found, expected):
        """Waits for gossip to spread a name."""
        wait_until(expected, lambda: found() == expected, details=found)

    def reference(self):
        """Returns a Redis Cluster of one node."""
        options = [("cluster-enabled", "yes"), ("cluster-announce-ip", "127.0.0.1")]
        redis = self.start("redis-server", options=options)
        self.assertEqual(call(redis, "CLUSTER", "ADDSLOTSRANGE", 0, 16383), b"OK")
        return redis

    def test_slots_shards_and_nodes_describe_each_node_as_redis_does(self):
        cluster, redis = self.named_cluster(("coordinators", "spread")), self.reference()
        asked = cluster.nodes[0]
        self.names[cluster.nodes[2].port] = "renamed.invalid"
        self.set(cluster.nodes[2], "cluster-announce-hostname", "renamed.invalid")
        for endpoint_type in ENDPOINT_TYPES:
            for server in (asked, redis):
                self.set(server, "cluster-preferred-endpoint-type", endpoint_type)
            for port, name in self.names.items():
                self.set(redis, "cluster-announce-hostname", name)
                with self.subTest(endpoint_type=endpoint_type, name=name):
                    self.assert_soon(lambda: description(asked, port), description(redis, redis.port))

    def test_moved_has_the_preferred_endpoint(self):
        asked, renamed, unnamed = self.named_cluster(("cluster-enabled", "yes"), ("coordinators", "spread")).nodes

        def assert_hosts(*hosts):
            self.assert_soon(lambda: redirections(asked), dict(zip((renamed.port, unnamed.port), hosts)))

        assert_hosts("node-1.invalid", "node-2.invalid")
        self.set(renamed, "cluster-announce-hostname", "renamed.invalid")
        self.set(unnamed, "cluster-announce-hostname", "")
        assert_hosts("renamed.invalid", "127.0.0.1")
        self.set(asked, "cluster-preferred-endpoint-type", "unknown-endpoint")
        assert_hosts("", "")
        self.set(asked, "cluster-preferred-endpoint-type", "ip")
        assert_hosts("127.0.0.1", "127.0.0.1")

    def test_the_sentinel_port_has_the_preferred_endpoint(self):
        cluster = self.named_cluster()
        asked = cluster.nodes[0]
        sentinel = self.enterContext(wire.Connection(self.sentinel_ports[asked.port]))

        def has_hosts(hosts):
            host, port = sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
            master = as_map(sentinel.call("SENTINEL", "MASTER", "mymaster"))
            others = {as_map(other)["ip"] for other in sentinel.call("SENTINEL", "SENTINELS", "mymaster")}
            return (host.decode() == hosts[int(port)], master["ip"] == hosts[int(master["port"])],
                    others == {name for port, name in hosts.items() if port != asked.port})

        self.assert_soon(lambda: has_hosts(self.names), (True, True, True))
        renamed = {port: f"re{name}" for port, name in self.names.items()}
        for node in cluster.nodes:
            self.set(node, "cluster-announce-hostname", renamed[node.port])
        self.assert_soon(lambda: has_hosts(renamed), (True, True, True))
        self.set(asked, "cluster-preferred-endpoint-type", "ip")
        self.assert_soon(lambda: has_hosts(dict.fromkeys(self.names, "127.0.0.1")), (True, True, True))

    def test_invalid_values_are_refused_as_by_redis(self):
        invalid = [("cluster-announce-hostname", name) for name in ("two words", "a,b", "a" * 300)]
        invalid.append(("cluster-preferred-endpoint-type", "name"))
        for server in (self.reference(), self.node()):
            for directive, value in invalid:
                self.assertIsInstance(call(server, "CONFIG", "SET", directive, value), wire.ReplyError, value)


if __name__ == "__main__":
    compat_case.main()
