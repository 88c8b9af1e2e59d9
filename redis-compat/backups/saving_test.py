#!/usr/bin/env python3
"""The dump.rdb that a server writes, as a backup: when it is written, and that Redis finds all keys
in it. Needs redis-server."""

import pathlib
import shutil
import signal
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, compat_case, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.waiting import wait_until

KEYS = 500
WITHIN_S = 20
COUNTERS = (
    "total_commands_processed",
    "keyspace_hits",
    "keyspace_misses",
    "connected_clients",
    "total_net_output_bytes",
    "rdb_changes_since_last_save",
)


class Saving(unittest.TestCase):
    def start(self, *options, binary=None):
        server = server_module.Server(binary or compat_case.binary(), options=options)
        self.addCleanup(server.close)
        server.start()
        return server, self.enterContext(server.connect())

    def load(self, dump):
        """A Redis that has loaded the file."""
        directory = self.enterContext(tempfile.TemporaryDirectory())
        shutil.copy(dump, pathlib.Path(directory, "dump.rdb"))
        redis = server_module.Server(
            "redis-server", directory=directory, options=[("appendonly", "no")]
        )
        self.addCleanup(redis.close)
        return self.enterContext(redis.start().connect())

    def test_save_points_are_kept(self):
        server, connection = self.start(("save", "1 3 3600 1"))
        dump = pathlib.Path(server.directory, "dump.rdb")
        began = connection.call("LASTSAVE")
        connection.call("MSET", "a", 1, "b", 2)
        time.sleep(2.5)
        self.assertFalse(dump.exists())
        self.assertEqual(server.info("persistence")["rdb_changes_since_last_save"], "2")
        connection.call("SET", "c", 3)
        wait_until("a save", lambda: connection.call("LASTSAVE") != began, WITHIN_S)
        self.assertEqual(self.load(dump).call("MGET", "a", "b", "c"), [b"1", b"2", b"3"])
        info = server.info("persistence")
        self.assertEqual(info["rdb_changes_since_last_save"], "0")
        self.assertEqual(info["rdb_last_bgsave_status"], "ok")

    def saved_value(self, server, key):
        wait_until("the save", lambda: server.info("persistence")["rdb_bgsave_in_progress"] == "0", WITHIN_S)
        return self.load(pathlib.Path(server.directory, "dump.rdb")).call("GET", key)

    def test_bgsave_has_no_write_that_follows_its_reply(self):
        server, connection = self.start()
        for bgsave in (("BGSAVE",), ("BGSAVE", "SCHEDULE")):
            replies = connection.pipeline([("SET", "k", "before"), bgsave, ("SET", "k", "after")])
            self.assertEqual(replies[1], b"Background saving started")
            self.assertEqual(self.saved_value(server, "k"), b"before")

    def test_a_transaction_only_schedules_a_save(self):
        server, connection = self.start()
        replies = connection.pipeline([("MULTI",), ("BGSAVE",), ("SET", "k", "last"), ("EXEC",)])
        self.assertEqual(replies[-1], [b"Background saving scheduled", b"OK"])
        self.assertEqual(self.saved_value(server, "k"), b"last")

    def test_bgsave_fails_rather_than_start_again_after_a_flush(self):
        server, connection = self.start()
        connection.call("EVAL", "for i = 1, 100000 do redis.call('SET', 'k' .. i, 'before') end", 0)
        self.assertEqual(connection.call("SAVE"), b"OK")
        connection.pipeline([("BGSAVE",), ("FLUSHALL",)])
        self.assertEqual(self.saved_value(server, "k1"), b"before")

    def test_a_lone_node_with_save_points_saves_when_it_stops(self):
        for stop in (lambda _, server: server.process.send_signal(signal.SIGTERM),
                     lambda connection, _: connection.send_raw(wire.encode("SHUTDOWN"))):
            server, connection = self.start(("save", "3600 1"))
            acknowledged = []

            def write(client, acknowledged=acknowledged):
                if client.connection.call("SET", "count", client.rounds) == b"OK":
                    acknowledged.append(client.rounds)
                else:
                    client.stop()

            with LoadGenerator([server], write, on_disconnect=OnDisconnect.STOP) as load:
                load.wait_until("some writes", lambda: len(acknowledged) >= 500, WITHIN_S)
                stop(connection, server)
                self.assertEqual(server.process.wait(WITHIN_S), 0)
            saved = self.load(pathlib.Path(server.directory, "dump.rdb")).call("GET", "count")
            self.assertGreaterEqual(int(saved), acknowledged[-1])

    def test_without_save_points_or_with_nosave_there_is_no_file(self):
        for points, words in (("", ("SHUTDOWN",)), ("3600 1", ("SHUTDOWN", "NOSAVE"))):
            server, connection = self.start(("save", points))
            connection.call("SET", "k", "v")
            connection.send_raw(wire.encode(*words))
            self.assertEqual(server.process.wait(WITHIN_S), 0)
            self.assertFalse(pathlib.Path(server.directory, "dump.rdb").exists())

    def test_a_save_is_no_client(self):
        found = []
        for binary in ("redis-server", compat_case.binary()):
            server, connection = self.start(binary=binary)
            connection.call("MSET", *(word for i in range(KEYS) for word in (f"k{i}", i)))
            connection.call("CONFIG", "RESETSTAT")
            self.assertEqual(connection.call("SAVE"), b"OK")
            info = connection.call("INFO", "everything").decode()
            fields = dict(line.split(":", 1) for line in info.splitlines() if ":" in line)
            found.append({name: fields[name] for name in COUNTERS})
            commands = {name for name in fields if name.startswith("cmdstat_")}
            own = {"cmdstat_config|resetstat", "cmdstat_info", "cmdstat_save"}
            self.assertLessEqual(commands, own)
        self.assertEqual(*found)

    def test_a_node_of_many_saves_the_keys_of_all(self):
        nodes = self.enterContext(
            cluster.Cluster(compat_case.binary(), options=[("cluster-enabled", "yes"), ("coordinators", "spread")])
        )
        connections = [self.enterContext(node.connect()) for node in nodes.nodes]
        for number in range(KEYS):
            replies = [connection.call("SET", f"k{number}", number) for connection in connections]
            self.assertIn(b"OK", replies)
        self.assertLess(connections[0].call("DBSIZE"), KEYS)
        self.assertEqual(connections[0].call("SAVE"), b"OK")
        dump = pathlib.Path(nodes.nodes[0].directory, "dump.rdb")
        self.assertEqual(self.load(dump).call("DBSIZE"), KEYS)

    def backup(self, connection, directory):
        """Saves some keys, and then spoils them."""
        pairs = [word for i in range(KEYS) for word in (f"k{i}", "monday")]
        connection.call("MSET", *pairs)
        self.assertEqual(connection.call("SAVE"), b"OK")
        shutil.copy(pathlib.Path(directory, "dump.rdb"), pathlib.Path(directory, "monday.rdb"))
        connection.call("MSET", "k0", "broken", "new", "key")
        connection.call("SELECT", 3)
        connection.call("SET", "other", "database")
        connection.call("SELECT", 0)

    def check_restored(self, connection):
        self.assertEqual(connection.call("MGET", "k0", "new"), [b"monday", None])
        self.assertEqual(connection.call("INFO", "keyspace").count(b"db"), 1)
        self.assertEqual(connection.call("DBSIZE"), KEYS)

    def test_one_command_restores_a_backup(self):
        server, connection = self.start()
        self.backup(connection, server.directory)
        damaged = bytearray(pathlib.Path(server.directory, "monday.rdb").read_bytes())
        damaged[len(damaged) // 2] ^= 1
        pathlib.Path(server.directory, "damaged.rdb").write_bytes(damaged)
        code = b"#!lua name=l\nredis.none()"
        functions = b"REDIS0010\xf5" + bytes([len(code)]) + code + b"\xff" + bytes(8)
        pathlib.Path(server.directory, "functions.rdb").write_bytes(functions)
        for name in ("damaged.rdb", "none.rdb", "functions.rdb"):
            self.assertIn("Can't load", connection.call("DYN.LOAD", name))
            self.assertEqual(connection.call("MGET", "k0", "new"), [b"broken", b"key"])
        self.assertEqual(connection.call("DYN.LOAD", "monday.rdb"), b"OK")
        self.check_restored(connection)
        connection.call("SET", "k1", "tuesday")
        server.kill()
        connection = self.enterContext(server.start().connect())
        self.assertEqual(connection.call("MGET", "k0", "k1", "new"), [b"monday", b"tuesday", None])

    def test_a_backup_that_replaces_the_last_dump_is_loaded_at_the_start(self):
        server, connection = self.start(("save", "3600 1"))
        self.backup(connection, server.directory)
        server.stop()
        shutil.copy(f"{server.directory}/monday.rdb", f"{server.directory}/dump.rdb")
        self.check_restored(self.enterContext(server.start().connect()))

    def test_a_restore_that_was_cut_off_begins_anew(self):
        server, connection = self.start()
        with server_module.Server("redis-server") as redis, redis.connect() as there:
            there.call("DEBUG", "POPULATE", 100_000)
            there.call("SAVE")
            shutil.copy(pathlib.Path(redis.directory, "dump.rdb"), f"{server.directory}/big.rdb")
        mark = pathlib.Path(server.directory, "dump-load")
        for end in (server.kill, server.stop):
            connection.call("SET", "old", "key")
            connection.send_raw(wire.encode("DYN.LOAD", "big.rdb"))
            wait_until("the load has begun", mark.exists, WITHIN_S, pause_s=0)
            end()
            self.assertTrue(mark.exists())
            connection = self.enterContext(server.start().connect())
            self.assertEqual(connection.call("DBSIZE"), 100_000)
            self.assertIsNone(connection.call("GET", "old"))

    def test_a_restore_reaches_all_nodes(self):
        nodes = self.enterContext(cluster.Cluster(compat_case.binary()))
        connections = [self.enterContext(node.connect()) for node in nodes.nodes]
        self.backup(connections[0], nodes.nodes[0].directory)
        self.assertEqual(connections[0].call("DYN.LOAD", "monday.rdb"), b"OK")
        for connection in connections:
            self.check_restored(connection)

    def wait_for_readiness(self, node, readiness):
        wait_until(readiness, lambda: node.info("progress")["readiness"] == readiness, WITHIN_S, 0.005)

    def check_interrupted(self, node):
        self.wait_for_readiness(node, "load_interrupted")
        with node.connect() as connection:
            for command in (["GET", "a"], ["SET", "a", 2], ["DBSIZE"]):
                self.assertIn("LOADING a load was interrupted", connection.call(*command))
            self.assertIn("could not be saved", connection.call("SAVE"))

    def test_a_restore_that_fails_half_way_is_not_served_until_it_is_accepted(self):
        server, connection = self.start()
        self.assertIn("No load was interrupted", connection.call("DYN.LOAD", "ACCEPT", "PARTIAL"))
        self.assertIn("syntax error", connection.call("DYN.LOAD", "a.rdb", "b.rdb"))
        # Each library is valid by itself, but the second cannot be loaded beside the first.
        dump = b"REDIS0010\x00\x01a\x011"
        for name in (b"l", b"m"):
            code = b"#!lua name=" + name + b"\nredis.register_function('f', function() end)"
            dump += b"\xf5" + bytes([len(code)]) + code
        dump += b"\xff" + bytes(8)
        pathlib.Path(server.directory, "half.rdb").write_bytes(dump)
        self.assertIn("Can't load", connection.call("DYN.LOAD", "half.rdb"))
        self.check_interrupted(server)
        server.kill()
        connection = self.enterContext(server.start().connect())
        self.check_interrupted(server)
        self.assertEqual(connection.call("DYN.LOAD", "ACCEPT", "PARTIAL"), b"OK")
        self.assertEqual(connection.call("KEYS", "*"), [b"a"])

    def test_no_node_serves_a_restore_whose_node_was_killed(self):
        nodes = self.enterContext(cluster.Cluster(compat_case.binary()))
        first, second, third = nodes.nodes
        with server_module.Server("redis-server") as redis, redis.connect() as there:
            there.call("DEBUG", "POPULATE", 200_000)
            there.call("SAVE")
            shutil.copy(pathlib.Path(redis.directory, "dump.rdb"), f"{first.directory}/big.rdb")
        with second.connect() as connection:
            self.backup(connection, second.directory)
        with first.connect() as connection:
            connection.send_raw(wire.encode("DYN.LOAD", "big.rdb"))
            for node in (second, third):
                self.wait_for_readiness(node, "loading")
            first.kill()
        self.check_interrupted(second)
        third.kill()
        for node in (third, first):
            self.check_interrupted(node.start())
        nodes.wait_until_agreed()
        wait_until("three healthy members", lambda: second.info("quorum")["members_healthy"] == "3", WITHIN_S)
        # The first node is back, and the others hear by gossip that its load no longer runs.
        self.check_interrupted(second)
        with second.connect() as connection:
            self.assertEqual(connection.call("DYN.LOAD", "monday.rdb"), b"OK")
        for node in nodes.nodes:
            with node.connect() as connection:
                self.check_restored(connection)


if __name__ == "__main__":
    compat_case.main()
