#!/usr/bin/env python3
"""Libraries of functions belong to the cluster: every node has them, also one that joins, was down
or was killed, and no flush removes them."""

import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import compat_case
from harness import server as server_module

KNOWN_WITHIN_S = 30


def library(name, value):
    """A library with a function of the same name that notes and returns the value."""
    body = f"if keys[1] then redis.call('SET', keys[1], '{value}') end return '{value}'"
    return f"#!lua name={name}\nredis.register_function('{name}', function(keys, args) {body} end)"


class Functions(unittest.TestCase):
    def wait_for(self, node, name, value):
        """Until the function returns the value there."""
        deadline = time.monotonic() + KNOWN_WITHIN_S
        with node.connect() as connection:
            while connection.call("FCALL", name, 0) != value:
                self.assertLess(time.monotonic(), deadline, f"{name} is not {value}")
                time.sleep(0.05)

    def test_a_node_that_is_killed_keeps_them(self):
        server = self.enterContext(server_module.Server(compat_case.binary(), threads=2))
        with server.connect() as connection:
            for name in ("kept", "deleted"):
                self.assertEqual(connection.call("FUNCTION", "LOAD", library(name, 1)), name.encode())
            self.assertEqual(connection.call("FUNCTION", "DELETE", "deleted"), b"OK")
            self.assertEqual(connection.call("FLUSHALL"), b"OK")
            self.assertEqual(connection.call("DBSIZE"), 0)
        server.kill()
        server.start()
        with server.connect() as connection:
            self.assertEqual(connection.call("FCALL", "kept", 0), b"1")
            self.assertEqual(len(connection.call("FUNCTION", "LIST")), 1)

    def test_every_node_knows_them_when_they_are_loaded(self):
        nodes = self.enterContext(cluster_module.Cluster(compat_case.binary(), nodes=4)).nodes
        connections = [self.enterContext(node.connect()) for node in nodes]
        for value in range(20):
            loader = connections[value % len(connections)]
            loader.call("FUNCTION", "LOAD", "REPLACE", library("f", value))
            for number, connection in enumerate(connections):
                answer = connection.call("FCALL", "f", 1, f"key{number}")
                self.assertEqual(answer, str(value).encode(), f"through node {number}")
        self.assertEqual(connections[1].call("FUNCTION", "DELETE", "f"), b"OK")
        for connection in connections:
            self.assertEqual(connection.call("FUNCTION", "LIST"), [])

    def test_who_was_down_or_joins_hears_of_them(self):
        cluster = self.enterContext(cluster_module.Cluster(compat_case.binary()))
        first, second, third = cluster.nodes
        with first.connect() as connection:
            connection.call("FUNCTION", "LOAD", library("old", 1))
            connection.call("FUNCTION", "LOAD", library("changed", 1))
            third.kill()
            connection.call("FUNCTION", "DELETE", "old")
            connection.call("FUNCTION", "LOAD", "REPLACE", library("changed", 2))
            connection.call("FUNCTION", "LOAD", library("new", 1))
        self.wait_for(second, "changed", b"2")
        third.start()
        joined = cluster.join()
        for node in (third, joined):
            self.wait_for(node, "new", b"1")
            self.wait_for(node, "changed", b"2")
            with node.connect() as connection:
                self.assertEqual(len(connection.call("FUNCTION", "LIST")), 2)


if __name__ == "__main__":
    compat_case.main()
