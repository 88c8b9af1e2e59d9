#!/usr/bin/env python3
"""Users belong to the cluster: every node knows them, also one that joins, was down or was killed,
and scripts do what their caller may wherever the keys are."""

import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import compat_case
from harness import server as server_module

KNOWN_WITHIN_S = 30


class Users(unittest.TestCase):
    def wait_for(self, node, users):
        """Until the node knows exactly these, besides the default user."""
        deadline = time.monotonic() + KNOWN_WITHIN_S
        with node.connect() as connection:
            while (known := connection.call("ACL", "USERS")) != sorted([*users, b"default"]):
                self.assertLess(time.monotonic(), deadline, known)
                time.sleep(0.05)

    def logged_in(self, node, *credentials):
        connection = self.enterContext(node.connect())
        self.assertEqual(connection.call("AUTH", *credentials), b"OK")
        return connection

    def test_a_lone_node_starts_with_those_of_its_aclfile(self):
        server = server_module.Server(
            compat_case.binary(), threads=2, options=[("aclfile", "users.acl")]
        )
        self.addCleanup(server.close)
        with open(f"{server.directory}/users.acl", "w", encoding="ascii") as file:
            file.write("user alice on >secret ~* +get\n")
        server.start()
        self.assertIsNone(self.logged_in(server, "alice", "secret").call("GET", "k"))
        with server.connect() as connection:
            connection.call("ACL", "SETUSER", "saved")
            self.assertEqual(connection.call("ACL", "SAVE"), b"OK")
            connection.call("ACL", "SETUSER", "unsaved")
        server.kill()
        server.start()
        self.wait_for(server, [b"alice", b"saved"])
        self.logged_in(server, "alice", "secret")

    def test_every_node_knows_them_and_what_they_may_do(self):
        nodes = self.enterContext(cluster_module.Cluster(compat_case.binary(), threads=2)).nodes
        first = self.enterContext(nodes[0].connect())
        rules = ("on", ">secret", "~a*", "+@read", "+@write", "+@transaction", "+eval", "-append")
        self.assertEqual(first.call("ACL", "SETUSER", "alice", *rules), b"OK")
        for node in nodes:
            connection = self.logged_in(node, "alice", "secret")
            for number in range(20):
                key = f"a{number}"
                self.assertEqual(connection.call("SET", key, 1), b"OK")
                self.assertIn("NOPERM", connection.call("SET", f"b{number}", 1))
                for script in ("redis.call('append', KEYS[1], 1)", "redis.call('get', 'b')"):
                    self.assertIn("ACL failure in script", connection.call("EVAL", script, 1, key))
                    connection.call("MULTI")
                    connection.call("EVAL", script, 1, key)
                    self.assertIn("ACL failure in script", connection.call("EXEC")[0])
        clients = [self.logged_in(node, "alice", "secret") for node in nodes]
        self.assertEqual(first.call("ACL", "DELUSER", "alice"), 1)
        for client in clients:
            with self.assertRaises(OSError):
                client.call("PING")

    def test_who_was_down_or_joins_hears_of_them(self):
        cluster = self.enterContext(cluster_module.Cluster(compat_case.binary()))
        first, _, third = cluster.nodes
        with first.connect() as connection:
            connection.call("ACL", "SETUSER", "old")
            third.kill()
            connection.call("ACL", "DELUSER", "old")
            connection.call("ACL", "SETUSER", "new", "on", "nopass")
        third.start()
        for node in (third, cluster.join()):
            self.wait_for(node, [b"new"])
        cluster.kill()
        cluster.start()
        for node in cluster.nodes:
            self.wait_for(node, [b"new"])

    def test_no_node_is_open_while_the_cluster_has_a_password(self):
        secret = [("cluster-secret", "s")]  # with it a node joins without the password
        cluster = self.enterContext(
            cluster_module.Cluster(compat_case.binary(), nodes=2, options=secret)
        )
        first, second = cluster.nodes
        with first.connect() as connection:
            connection.call("ACL", "SETUSER", "default", ">secret")
            connection.call("ACL", "SETUSER", "alice", "on", "~a*", "+get")
            users = connection.call("ACL", "LIST")
            self.assertEqual(connection.call("CONFIG", "SET", "requirepass", "third"), b"OK")
        with self.logged_in(second, "third") as connection:
            self.assertEqual(connection.call("CONFIG", "SET", "requirepass", ""), b"OK")
        with first.connect() as connection:
            self.assertEqual(connection.call("CONFIG", "SET", "requirepass", "other"), b"OK")
        self.logged_in(second, "other").close()
        early = []

        def prepare(node):
            early.append(self.enterContext(node.connect()))
            for number in range(9):
                early[0].call("ACL", "SETUSER", "alice", "nopass", "+@all", f"~{number}")

        third = cluster.join(prepare)
        self.wait_for_password(third, "other")
        self.assertIn("NOAUTH", early[0].call("GET", "a"))
        self.assertIn(users[0], self.logged_in(third, "other").call("ACL", "LIST"))
        for node in (third, second):
            self.assertEqual(self.logged_in(node, "other").call("DYN.LEAVE"), b"OK")
            self.wait_until(lambda node=node: not node.goes_on())
        first.stop()
        first.start()
        self.wait_for_password(first, "other")

    def wait_for_password(self, node, password):
        def is_closed():
            with node.connect() as connection:
                closed = "NOAUTH" in str(connection.call("GET", "a"))
                return closed and connection.call("AUTH", password) == b"OK"

        self.wait_until(is_closed)

    def wait_until(self, true):
        deadline = time.monotonic() + KNOWN_WITHIN_S
        while not true():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)


if __name__ == "__main__":
    compat_case.main()
