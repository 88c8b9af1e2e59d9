#!/usr/bin/env python3
"""REPLICAOF one node of a Redis or Valkey Cluster replicates all its masters, through failovers and resharding.

QUORATE_SOURCE_REDIS names the server of that cluster; the default is Debian's redis-server.
"""

import os
import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.redis_cluster import RedisCluster, Writers, fill, slot_of
from harness.replication_case import ReplicationCase, call, contents_of, info
from harness.waiting import wait_until

SOURCE = os.environ.get("QUORATE_SOURCE_REDIS", "redis-server")
# Hash tags of the first, second and third master.
TAGS = [["b", "f", "j"], ["c", "g", "k"], ["a", "d", "e"]]
ALL_TAGS = sum(TAGS, [])
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
LOADS = "All local keys are replaced"


def nodes_of(replica):
    return [node for node in getattr(replica, "nodes", [replica]) if node.running()]


def fields_of(node):
    with node.connect() as connection:
        return info(connection)


class SourceCase(ReplicationCase):
    def source(self, **arguments):
        return RedisCluster(self, SOURCE, **arguments)

    def follow(self, replica, source):
        self.assertEqual(call(replica, "REPLICAOF", "127.0.0.1", source.nodes[0].port), b"OK")

    def logs(self, replica):
        return "".join(node.log() for node in getattr(replica, "nodes", [replica]))

    def wait_for_link(self, replica, masters=3):
        """Returns the node that has the link."""

        def linked():
            wanted = {"master_link_here": "1", "master_link_status": "up", "master_shards_up": str(masters)}
            return next((node for node in nodes_of(replica) if wanted.items() <= fields_of(node).items()), None)

        return wait_until("the link", linked, 90, details=lambda: self.logs(replica)[-4000:])

    def wait_until_level(self, source, replica):
        ports = [node.port for node in nodes_of(replica)]
        self.wait_for_link(replica, len(source.masters()))
        wait_until("equal offsets", lambda: source.has_caught_up(ports), 90, details=lambda: self.logs(replica)[-4000:])

    def assert_follows(self, source, replica, loads=1):
        """`loads` is the number of full resynchronisations so far, or None if it does not matter."""
        self.wait_until_level(source, replica)
        expected = source.contents()
        with nodes_of(replica)[0].connect() as connection:
            found = contents_of(connection, databases=1)
            self.assertEqual(info(connection)["master_refused_commands"], "0", self.logs(replica))
        self.assertEqual(found.keys(), expected.keys())
        for key, value in expected.items():
            self.assertEqual(found[key], value, key)
        if loads is not None:
            self.assertEqual(self.logs(replica).count(LOADS), loads, self.logs(replica))

    def reshard(self, source, tags, old, new):
        for tag in tags:
            source.move_slot(slot_of(tag), old, new)


class Following(SourceCase):
    def test_three_nodes_through_resharding_and_failover(self):
        source, nodes = self.source(), self.cluster()
        first, second, third = source.nodes
        spare = source.add_replica(first)
        fill(source, 500)
        with Writers(source, ALL_TAGS) as writers:
            self.follow(nodes, source)
            self.wait_for_link(nodes)
            writers.wait_for_writes()
            moves = [(slot_of("c"), second, third), (slot_of("a"), third, second)]
            for step in (source.open_slot, source.move_keys, source.close_slot):
                for move in moves:
                    step(*move)
                writers.wait_for_writes(30)
            self.assertEqual(call(spare, "CLUSTER", "FAILOVER"), b"OK")
            wait_until("the failover", lambda: spare in source.masters() and first not in source.masters())
            writers.wait_for_writes()
        self.assert_follows(source, nodes)
        self.assertEqual(call(nodes, "REPLICAOF", "NO", "ONE"), b"OK")
        self.assertEqual(call(nodes.nodes[0], "GET", "k:1"), b"v" * 100)

    def test_functions_a_password_and_the_flush_of_one_master(self):
        source, node = self.source(password="secret"), self.node()
        fill(source, 100)
        self.follow(node, source)
        wait_until("the refusal", lambda: "NOAUTH" in node.log())
        call(node, "CONFIG", "SET", "masterauth", "secret")
        self.wait_for_link(node)
        for command in [("LOAD", LIBRARY), ("DELETE", "lib"), ("LOAD", LIBRARY)]:
            for master in source.nodes:
                call(master, "FUNCTION", *command)
        self.assert_follows(source, node)
        self.assertIn(b"lib", call(node, "FUNCTION", "LIST")[0])
        call(source.nodes[1], "FLUSHALL")
        wait_until("another load", lambda: node.log().count(LOADS) == 2)
        self.assert_follows(source, node, loads=2)
        self.assertEqual(call(node, "DBSIZE"), len(source.contents()))
        self.assertNotIn("secret", node.log())


class Failures(SourceCase):
    def test_the_named_master_dies_and_then_the_node_with_the_link(self):
        source, nodes = self.source(), self.cluster()
        spare = source.add_replica(source.nodes[0])
        self.follow(nodes, source)
        with Writers(source, ALL_TAGS) as writers:
            self.wait_for_link(nodes)
            writers.wait_for_writes()
            source.nodes[0].kill()
            wait_until("the failover", lambda: spare in source.masters())
            linked = self.wait_for_link(nodes)
            source.open_slot(slot_of("c"), source.nodes[1], spare)
            writers.wait_for_writes()
            linked.kill()
            source.move_keys(slot_of("c"), source.nodes[1], spare)
            source.close_slot(slot_of("c"), source.nodes[1], spare)
            self.wait_for_link(nodes)
            linked.start()
            writers.wait_for_writes()
        # Quorate may have got a write that the master's replica has not.
        self.assert_follows(source, nodes, loads=None)

    def test_a_node_that_was_down_during_a_resharding_resumes(self):
        source, node = self.source(), self.node(threads=2)
        first, second, third = source.nodes
        self.follow(node, source)
        with Writers(source, ALL_TAGS) as writers:
            self.wait_for_link(node)
            writers.wait_for_writes(300)
            node.kill()
            for tags, old, new in [(TAGS[0], first, second), (TAGS[1], second, third), (TAGS[2], third, first)]:
                self.reshard(source, tags, old, new)
                writers.wait_for_writes()
            node.start()
        self.assert_follows(source, node)

    def test_a_slot_that_moves_away_and_back_unseen_takes_a_full_resynchronisation(self):
        source, node = self.source(), self.node()
        self.follow(node, source)
        with Writers(source, ["b"]) as writers:
            self.wait_for_link(node)
            node.process.send_signal(signal.SIGSTOP)
            for old, new in [source.nodes[:2], source.nodes[1::-1]]:
                writers.wait_for_writes()
                source.move_slot(slot_of("b"), old, new)
        node.process.send_signal(signal.SIGCONT)
        wait_until("another load", lambda: node.log().count(LOADS) == 2, details=node.log)
        self.assert_follows(source, node, loads=2)

    def test_a_user_without_info_does_not_get_the_slots_of_one_master(self):
        source, node = self.source(), self.node(options=[("masteruser", "copy"), ("masterauth", "secret")])
        fill(source, 100)
        for master in source.nodes:
            call(master, "ACL", "SETUSER", "copy", "on", ">secret", "+psync", "+replconf", "+ping")
        self.follow(node, source)
        wait_until("the refusal", lambda: "NOPERM" in node.log(), details=node.log)
        self.assertEqual((fields_of(node)["master_link_status"], call(node, "DBSIZE")), ("down", 0))
        for master in source.nodes:
            call(master, "ACL", "SETUSER", "copy", "+info", "+cluster|nodes")
        self.assert_follows(source, node)

    def test_the_first_copy_waits_for_an_open_slot(self):
        source, node = self.source(), self.node()
        fill(source, 100)
        slot = slot_of("b")
        call(source.nodes[0], "SET", "b", 1)
        source.open_slot(slot, *source.nodes[:2])
        self.follow(node, source)
        wait_until("the reason", lambda: "are migrating" in node.log())
        self.assertEqual(fields_of(node)["master_link_status"], "down")
        source.move_keys(slot, *source.nodes[:2])
        source.close_slot(slot, *source.nodes[:2])
        self.assert_follows(source, node)

    def test_a_master_is_added_and_removed(self):
        source, node = self.source(), self.node()
        self.follow(node, source)
        with Writers(source, ALL_TAGS) as writers:
            self.wait_for_link(node)
            added = source.add_master()
            self.wait_for_link(node, masters=4)
            self.reshard(source, TAGS[0], source.nodes[0], added)
            writers.wait_for_writes(1500)
        self.assert_follows(source, node)
        self.reshard(source, TAGS[0], added, source.nodes[1])
        wait_until("its demotion", lambda: added not in source.masters())
        self.assert_follows(source, node, loads=None)

    def test_a_master_that_got_keys_unseen_is_not_missed(self):
        source, node = self.source(), self.node()
        self.follow(node, source)
        with Writers(source, ALL_TAGS) as writers:
            self.wait_for_link(node)
            writers.wait_for_writes()
            node.stop()
            self.reshard(source, TAGS[0], source.nodes[0], source.add_master())
        node.start()
        self.assert_follows(source, node, loads=2)

    def test_a_node_that_ends_while_it_loads_has_the_keys_of_all_masters(self):
        source, node = self.source(), self.node()
        fill(source, 200_000)
        self.follow(node, source)
        with node.connect() as connection:
            wait_until("loading", lambda: str(connection.call("GET", "none")).startswith("LOADING"), pause_s=0.001)
        node.kill()
        for master in source.nodes:
            master.kill()
        self.assertEqual(call(node.start(), "DBSIZE"), 200_000)


if __name__ == "__main__":
    compat_case.main()
