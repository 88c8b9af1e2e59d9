#!/usr/bin/env python3
"""A script can end with any error, also with one of those by which the server refuses a request. Its writes and
messages count nevertheless."""

import pathlib
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import compat_case
from harness import server as server_module
from harness.waiting import wait_until

COUNT = "for _, key in ipairs(ARGV) do redis.call('INCR', key) end "
FAIL = "return redis.error_reply('TRYAGAIN later')"


class Retries(unittest.TestCase):
    def check(self, nodes):
        for number, node in enumerate(nodes):
            connection = self.enterContext(node.connect(timeout_s=60))
            for declared in (0, 1, 8):
                for way, calls in (("keys", ""), ("keyspace", "redis.call('DBSIZE') ")):
                    with self.subTest(node=number, declared=declared, way=way):
                        keys = [f"{number}:{declared}:{way}:{each}" for each in range(8)]
                        reply = connection.call("EVAL", COUNT + calls + FAIL, declared, *keys[:declared], *keys)
                        self.assertEqual(connection.call("MGET", *keys), [b"1"] * len(keys))
                        self.assertIn("TRYAGAIN later", reply)
            self.check_messages(node, connection)

    def check_messages(self, node, connection):
        subscriber = self.enterContext(node.connect())
        subscriber.call("SUBSCRIBE", "news")
        for keys in ([], ["a"], ["a", "b", "c"]):
            reply = connection.call("EVAL", "redis.call('PUBLISH', 'news', 'first') " + FAIL, len(keys), *keys)
            self.assertIn("TRYAGAIN later", reply)
            connection.call("PUBLISH", "news", "second")
            self.assertEqual([subscriber.read()[2] for _ in range(2)], [b"first", b"second"])

    def test_on_a_node_with_threads(self):
        self.check([self.enterContext(server_module.Server(compat_case.binary(), threads=3))])

    def test_with_one_coordinator(self):
        self.check(self.enterContext(cluster_module.Cluster(compat_case.binary(), 3)).nodes)

    def test_with_spread_coordinators(self):
        options = [("coordinators", "spread")]
        self.check(self.enterContext(cluster_module.Cluster(compat_case.binary(), 3, options)).nodes)


class Messages(unittest.TestCase):
    """A script that only publishes changes no journal, so any event that releases waiting replies may release its own
    before its turn has ended. The syncs that WAITAOF requests are such events."""

    def test_the_next_message_does_not_overtake_that_of_a_script(self):
        nodes = self.enterContext(cluster_module.Cluster(compat_case.binary(), 3)).nodes
        for node in nodes:
            connection, subscriber, writer = (self.enterContext(node.connect()) for _ in range(3))
            subscriber.call("SUBSCRIBE", "news")
            for _ in range(300):
                writer.call("SET", "key", "value")
                writer.send("WAITAOF", 1, 0, 0)
                for _ in range(3):
                    connection.call("EVAL", "redis.call('PUBLISH', 'news', 'first')", 1, "a")
                    connection.call("PUBLISH", "news", "second")
                    self.assertEqual([subscriber.read()[2] for _ in range(2)], [b"first", b"second"])
                writer.read()
            subscriber.close()


class Quorums(unittest.TestCase):
    SCRIPT = "redis.call('INCR', KEYS[1]) return redis.error_reply('BUSY with a job')"

    def setUp(self):
        nodes = self.enterContext(cluster_module.Cluster(compat_case.binary(), 3)).nodes

        def coordinators():
            return [node for node in nodes if node.info("quorum")["coordinated_slots"] != "0"]

        wait_until("one node coordinates", lambda: len(coordinators()) == 1)
        [self.coordinator] = coordinators()
        self.followers = [node for node in nodes if node is not self.coordinator]

    def pause(self, node):
        node.process.send_signal(signal.SIGSTOP)
        self.addCleanup(node.process.send_signal, signal.SIGCONT)
        wait_until("the node is paused", lambda: not node.goes_on())

    def test_the_error_does_not_hide_a_missed_quorum(self):
        connection = self.enterContext(self.coordinator.connect())
        self.assertEqual(connection.call("EVAL", self.SCRIPT, 1, "key"), "BUSY with a job")
        for node in self.followers:
            self.pause(node)
        self.assertRegex(connection.call("EVAL", self.SCRIPT, 1, "key"), "^(UNCERTAIN|NOQUORUM|TRYAGAIN) ")

    def test_wait_counts_the_copies_of_its_writes(self):
        connection = self.enterContext(self.followers[0].connect())
        self.pause(self.followers[1])
        self.assertEqual(connection.call("EVAL", self.SCRIPT, 1, "key"), "BUSY with a job")
        self.assertLess(connection.call("WAIT", 2, 200), 2)


if __name__ == "__main__":
    compat_case.main()
