#!/usr/bin/env python3
"""Nodes and clusters with `persistence no`: they write no file, and need no operator after restarts."""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, wire
from harness.load_generator import LoadGenerator
from harness.replication_case import call
from harness.server import Server
from harness.waiting import wait_until
from storage.cache_test import MIB, existing, store

DISKLESS = [("persistence", "no")]
SMALL_CACHE = [("maxmemory", "32mb"), ("maxmemory-policy", "allkeys-lru"), ("value-compression", "no")]


def used_bytes(server):
    return int(server.info("memory")["used_memory"])


class LoneNode(unittest.TestCase):
    def start(self, *options, **arguments):
        return self.enterContext(Server(compat_case.binary(), options=[*DISKLESS, *options], **arguments))

    def test_a_full_cache_writes_no_file_and_restarts_empty(self):
        server = self.start(("maxmemory-policy", "allkeys-lru"), maxmemory="8mb", threads=2)
        with server.connect() as connection:
            store(connection, range(100_000), 1000)
            self.assertEqual(connection.call("MSET", "a", 1, "b", 2, "c", 3), b"OK")
            self.assertIn(connection.call("DBSIZE"), range(4000, 8000))
        self.assertEqual(server.info("persistence")["aof_enabled"], "0")
        server.stop()
        self.assertEqual(os.listdir(server.directory), [])
        self.assertEqual(call(server.start(), "DBSIZE"), 0)

    def test_redis_directives_that_turn_saving_off_mean_the_same(self):
        options = [("save", ""), ("appendonly", "no")]
        server = self.enterContext(Server(compat_case.binary(), options=options))
        self.assertEqual(call(server, "SET", "a", 1), b"OK")
        self.assertIn("'persistence no'", call(server, "CONFIG", "SET", "appendonly", "yes"))
        self.assertEqual(call(server, "CONFIG", "SET", "appendonly", "no"), b"OK")
        server.stop()
        self.assertEqual(os.listdir(server.directory), [])

    def test_those_directives_do_not_abandon_existing_data(self):
        server = self.enterContext(Server(compat_case.binary()))
        call(server, "SET", "a", 1)
        server.stop()
        server.options = [("save", ""), ("appendonly", "no")]
        self.assertEqual(call(server.start(), "INCR", "a"), 2)
        server.kill()
        self.assertEqual(call(server.start(), "GET", "a"), b"2")

    def test_starts_without_a_directory(self):
        server = Server(compat_case.binary(), options=DISKLESS)
        os.rmdir(server.directory)
        with server:
            self.assertEqual(call(server, "SET", "a", 1), b"OK")
            self.assertIsInstance(call(server, "SAVE"), wire.ReplyError)
            self.assertFalse(os.path.exists(server.directory))

    def test_without_a_policy_it_refuses_writes_at_maxmemory(self):
        with self.start(("value-compression", "no"), maxmemory="8mb").connect() as connection:
            replies = [connection.call("SET", f"k{number}", "v" * 100_000) for number in range(100)]
            self.assertRegex(replies[-1], "^OOM .*maxmemory")
            self.assertEqual(existing(connection, range(100)), replies.count(b"OK"))
            self.assertEqual(connection.call("DYN.UNLINK", "MATCH", "k*"), replies.count(b"OK"))
            wait_until("room", lambda: connection.call("SET", "a", 1) == b"OK")

    def test_saves_and_loads_a_dump(self):
        server = self.start()
        call(server, "HSET", "h", "f", "v")
        self.assertEqual(call(server, "SAVE"), b"OK")
        call(server, "SET", "unsaved", 1)
        server.kill()
        server.start()
        self.assertEqual((call(server, "HGET", "h", "f"), call(server, "DBSIZE")), (b"v", 1))
        self.assertEqual(os.listdir(server.directory), ["dump.rdb"])

    def test_can_be_backed_up_and_restored(self):
        server = self.start()
        backup = Backup(self, server)
        backup.next_second()
        call(server, "SET", "kept", "v")
        backup.next_second()
        target = self.start()
        code, output = backup.restore(target)
        self.assertEqual((code, call(target, "KEYS", "*")), (0, [b"kept"]), output)

    def test_compressed_values_stay_readable_when_another_database_is_flushed(self):
        server = self.start(("value-compression", "yes"), ("value-compression-delay", 0))
        document = b'{"name":"person %d","address":"%d Main Street, Springfield","roles":["a","b"]}'
        values = {f"user:{n}": document % (n, n) for n in range(20_000)}
        with server.connect() as connection:
            for db in (0, 1):
                connection.call("SELECT", db)
                connection.pipeline([("SET", key, value) for key, value in values.items()])
            wait_until("compression", lambda: int(server.info("memory")["compressed_values"]) > 30_000)
            connection.call("FLUSHDB")
            connection.call("SELECT", 0)
            for _ in range(3):
                self.assertEqual(connection.pipeline([("GET", key) for key in values]), list(values.values()))

    def test_what_needs_a_disk_is_refused_with_a_reason(self):
        server = self.start()
        for words in (["CONFIG", "SET", "max-disk", "1gb"], ["CONFIG", "SET", "appendfsync", "always"],
                      ["CONFIG", "SET", "region", "eu"], ["WAITAOF", 1, 0, 0]):
            self.assertRegex(call(server, *words), "needs a disk.*persistence no")
        command = [compat_case.binary(), "--port", "0", "--persistence", "no", "--max-disk", "1gb"]
        refused = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
        self.assertRegex(refused.stderr, "'max-disk' needs a disk")


class ClusterCase(unittest.TestCase):
    def start(self, count=3, *options):
        self.nodes = [Server(compat_case.binary(), options=[*DISKLESS, *options]) for _ in range(count)]
        seeds = [("cluster-seeds", f"127.0.0.1:{node.port}") for node in self.nodes]
        for node in self.nodes:
            self.addCleanup(node.close)
            node.options += seeds
            node.launch().close()
        self.wait_until_whole(self.nodes)

    def logs(self):
        return "\n".join(f"--- {node.port}\n{node.log_tail(25)}" for node in self.nodes)

    def wait_until_whole(self, nodes, within_s=60):
        def is_whole(node):
            try:
                members = call(node, "DYN.MEMBERS")
                is_well = all(b"normal" in member and b"alive" in member for member in members)
                return len(members) == len(nodes) and is_well and call(node, "SET", "probe", 1) == b"OK"
            except (OSError, TypeError, wire.ProtocolBroken):
                return False

        wait_until("a whole cluster", lambda: all(map(is_whole, nodes)), within_s, 0.1, self.logs)

    def restart_in_turns_under_load(self, restarts):
        acknowledged = []

        def write_new_keys(client):
            numbers = range(20 * client.rounds, 20 * (client.rounds + 1))
            through = self.nodes[client.rounds % len(self.nodes)]
            with contextlib.suppress(OSError), through.connect(timeout_s=10) as connection:
                replies = connection.pipeline([("SET", f"k{number}", number) for number in numbers])
                acknowledged.extend(number for number, reply in zip(numbers, replies) if reply == b"OK")

        with LoadGenerator([self.nodes], write_new_keys, pause_s=0.01) as load:
            for number in range(restarts):
                written = len(acknowledged)
                load.wait_until("writes", lambda: len(acknowledged) > written + 500)  # noqa: B023
                node = self.nodes[number % len(self.nodes)]
                if number % 2:
                    node.stop()
                else:
                    node.kill()
                node.launch().close()
                self.wait_until_whole(self.nodes)
        for node in self.nodes:
            with node.connect() as connection:
                self.assertEqual(existing(connection, acknowledged), len(acknowledged))
            self.assertEqual(os.listdir(node.directory), [])


class Restarts(ClusterCase):
    def test_restarts_of_one_node_at_a_time_lose_no_acknowledged_write(self):
        self.start()
        self.restart_in_turns_under_load(6)

    def test_after_all_nodes_have_restarted_the_cluster_serves_again_and_is_empty(self):
        self.start()
        call(self.nodes[0], "SET", "a", 1)
        for node in self.nodes:
            node.kill()
        self.nodes[0].launch().close()
        self.assertRegex(call(self.nodes[0], "SET", "a", 2), "^LOADING")
        for node in self.nodes[1:]:
            node.launch().close()
        self.wait_until_whole(self.nodes, within_s=10)
        self.assertIsNone(call(self.nodes[1], "GET", "a"))

    def test_two_nodes_that_restart_together_copy_the_third(self):
        self.start()
        with self.nodes[0].connect() as connection:
            store(connection, range(1000), 100)
            self.assertEqual(connection.call("WAIT", 2, 10_000), 2)
        for node in self.nodes[:2]:
            node.kill()
        for node in self.nodes[:2]:
            node.launch().close()
        self.wait_until_whole(self.nodes)
        with self.nodes[0].connect() as connection:
            self.assertEqual(existing(connection, range(1000)), 1000)

    def test_the_last_node_of_a_cluster_frees_its_tombstones(self):
        self.start(2)
        last, other = self.nodes
        with last.connect() as connection:
            for first in range(0, 20_000, 1000):
                names = [f"{'long' * 500}{number}" for number in range(first, first + 1000)]
                connection.pipeline([*(("SET", name, 1) for name in names), *(("DEL", name) for name in names)])
        other_id = call(other, "CLUSTER", "MYID")
        other.kill()
        self.assertGreater(int(last.info("memory")["used_memory"]), 40 * MIB)
        self.assertRegex(call(last, "CLUSTER", "FORGET", other_id), "^NOQUORUM .* FORCE")
        reply = call(last, "CLUSTER", "FORGET", other_id, "FORCE")
        self.assertEqual(reply, b"OK, these slots may have lost writes: 0-16383")
        wait_until("memory is freed", lambda: int(last.info("memory")["used_memory"]) < 30 * MIB,
                   details=lambda: last.info("memory"))

    def test_a_persistent_node_cannot_join(self):
        self.start(1)
        with Server(compat_case.binary()) as other:
            call(other, "CLUSTER", "MEET", "127.0.0.1", self.nodes[0].port)
            wait_until("a refusal", lambda: "(persistence no)" in other.log())


class Outages(ClusterCase):
    def test_five_nodes_lose_no_acknowledged_write_either(self):
        self.start(5)
        self.restart_in_turns_under_load(3)

    def test_a_node_that_was_away_for_long_is_removed_and_returns_without_its_old_data(self):
        self.start()
        away, *others = self.nodes
        call(away, "MSET", "removed", 1, "kept", 1)
        away.process.send_signal(signal.SIGSTOP)
        wait_until("a failover", lambda: call(others[0], "DEL", "removed") in (0, 1))
        self.wait_until_whole(others, within_s=90)
        away.process.send_signal(signal.SIGCONT)
        self.wait_until_whole(self.nodes)
        self.assertEqual(call(away, "MGET", "removed", "kept"), [None, b"1"])

    def test_tombstones_do_not_exhaust_the_memory_while_a_node_is_down(self):
        self.start(3, *SMALL_CACHE)
        down, *others = self.nodes
        down.kill()
        wait_until("a failover", lambda: call(others[0], "SET", "a", 1) == b"OK")
        with others[0].connect() as connection:
            for first in range(0, 1_000_000, 20_000):
                store(connection, range(first, first + 20_000), 100)
                self.assertLess(max(node.anonymous_bytes() for node in others), (1.3 * 32 + 25) * MIB)

    def write_long_names(self, nodes, prefix):
        """Each eviction of such a key leaves a tombstone of 1 KB, so they pile up within a fraction of a second."""

        def write(client):
            names = [f"{prefix}{client.number}:{client.rounds}:{number}{'x' * 1000}" for number in range(100)]
            self.assertEqual(set(client.connection.pipeline([("SET", name, 1) for name in names])), {b"OK"})

        return LoadGenerator(nodes, write)

    def test_writers_wait_for_the_removal_of_a_node_if_tombstones_exhaust_the_memory(self):
        self.start(3, *SMALL_CACHE)
        down, *others = self.nodes
        down.kill()
        wait_until("a failover", lambda: all(call(node, "SET", "a", 1) == b"OK" for node in others))
        with self.write_long_names(others, "k") as load:

            def has_removal_begun():
                used = max(map(used_bytes, others))
                if any(sum(b"normal" in member for member in call(node, "DYN.MEMBERS")) < 3 for node in others):
                    return True
                self.assertLess(used, (1.3 * 32 + 25) * MIB)
                return False

            load.wait_until("the removal", has_removal_begun)
            load.wait_for_writes()

    def test_writers_stop_waiting_for_nodes_that_cannot_be_removed_early(self):
        self.start(5, *SMALL_CACHE)
        survivors = self.nodes[:3]
        ports = {node.port for node in survivors}
        groups = [(first, last, {replica[1] for replica in replicas})
                  for first, last, *replicas in call(survivors[0], "CLUSTER", "SLOTS")]
        self.assertTrue(any(len(replicas & ports) == 1 for _, _, replicas in groups))
        for node in self.nodes[3:]:
            node.kill()

        def is_writable(tag):
            slot = call(survivors[0], "CLUSTER", "KEYSLOT", tag)
            return any(first <= slot <= last and len(replicas & ports) >= 2 for first, last, replicas in groups)

        tag = next(filter(is_writable, (f"{{{number}}}" for number in range(1000))))
        wait_until("a failover", lambda: all(call(node, "SET", tag, 1) == b"OK" for node in survivors))
        with self.write_long_names(survivors, tag) as load:
            load.wait_until("a wait", lambda: load.longest_round_s > 3)
            load.wait_for_writes()
        self.assertEqual(len(call(survivors[0], "DYN.MEMBERS")), 5)

    def test_a_lone_survivor_serves_nothing_and_starts_over_with_the_first_node_that_returns(self):
        self.start()
        survivor, returning, down = self.nodes
        call(survivor, "SET", "a", 1)
        returning.kill()
        down.kill()
        wait_until("a new start", lambda: "drops its data" in survivor.log(), 90, details=self.logs)
        returning.launch().close()
        self.wait_until_whole([survivor, returning])
        self.assertIsNone(call(survivor, "GET", "a"))

    def test_a_survivor_and_a_node_that_has_restarted_recover_without_the_third(self):
        self.start()
        survivor, returning, down = self.nodes
        returning.kill()
        down.kill()
        returning.launch().close()
        self.wait_until_whole([survivor, returning], within_s=90)


if __name__ == "__main__":
    compat_case.main()
