#!/usr/bin/env python3
"""A volume passes between a Redis and a server under test, and no key of either is lost on the way.
Needs redis-server."""

import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, wire
from harness.replication_case import ReplicationCase, call
from harness.server import Server, ServerFailed
from harness.waiting import wait_until

DUMP = [("appendonly", "no"), ("save", "3600 1")]
AOF = [("appendonly", "yes"), ("save", "3600 1")]
LIBRARY = "#!lua name=l\nredis.register_function('f', function() return 'called' end)"
# The key "a" is a string, and the key "graph" belongs to a module that Quorate lacks.
DUMP_WITH_MODULE_KEY = b"REDIS0009\x00\x01a\x011\x07\x05graph\x81" + bytes(range(1, 9)) + b"\x00\xff" + bytes(8)


class Volume(ReplicationCase):
    def setUp(self):
        self.volume = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.dump = self.volume / "dump.rdb"

    def redis(self, options):
        return self.start("redis-server", directory=str(self.volume), options=options)

    def quorate(self, options=(), **arguments):
        return self.node(directory=str(self.volume), options=options, **arguments)

    def in_redis(self, options, *commands):
        """Runs a Redis on the volume for these commands, and returns the last reply."""
        redis = self.redis(options)
        replies = [call(redis, *command) for command in commands]
        redis.stop()
        return replies[-1]

    def in_quorate(self, options, *commands):
        node = self.quorate(options)
        replies = [call(node, *command) for command in commands]
        node.stop()
        return replies[-1]

    def redis_files(self):
        paths = [*self.volume.glob("dump.rdb*"), *self.volume.glob("appendonly*/*")]
        return {path.name: path.read_bytes() for path in paths}

    def refusal(self, options=()):
        with self.assertRaises(ServerFailed) as failed:
            self.quorate(options)
        return str(failed.exception)


class HandingBack(Volume):
    def test_redis_gets_the_writes_whatever_its_files_are(self):
        for options in (DUMP, AOF, [*AOF, ("aof-use-rdb-preamble", "no")]):
            for own_options in (options, []):
                with self.subTest(options=options, own_options=own_options):
                    self.setUp()
                    self.in_redis(options, ["SET", "n", 1])
                    for expected in (2, 4):
                        self.assertEqual(self.in_quorate(own_options, ["INCR", "n"]), expected)
                        self.assertEqual(self.in_redis(options, ["INCR", "n"]), expected + 1)

    def test_the_node_takes_the_volume_again_if_the_dump_is_newer_than_the_last_write(self):
        self.in_redis(AOF, ["SET", "n", 1])
        self.assertEqual(self.in_quorate([], ["INCR", "n"]), 2)
        self.assertEqual(self.in_redis(AOF, ["INCR", "n"]), 3)
        for path in self.volume.glob("appendonlydir/*"):
            os.utime(path, (time.time() - 60,) * 2)
        self.assertEqual(self.in_quorate([], ["INCR", "n"]), 4)

    def test_the_single_append_only_file_is_replaced_by_a_single_one(self):
        single = self.volume / "appendonly.aof"
        single.write_bytes(wire.encode("SET", "n", 1))
        self.in_quorate([], ["INCR", "n"])
        self.assertEqual(single.read_bytes()[:9], b"REDIS0009")
        self.assertEqual(self.in_quorate([], ["INCR", "n"]), 3)
        self.assertEqual(self.in_redis(AOF, ["GET", "n"]), b"3")

    def test_nosave_writes_only_the_append_only_files(self):
        self.in_redis(AOF, ["SET", "n", 1])
        dump = self.dump.read_bytes()
        node = self.quorate(AOF)
        with node.connect() as connection:
            connection.call("INCR", "n")
            connection.send_raw(wire.encode("SHUTDOWN", "NOSAVE"))
            self.assertEqual(node.process.wait(30), 0)
        self.assertEqual(self.dump.read_bytes(), dump)
        self.assertEqual(self.in_redis(AOF, ["GET", "n"]), b"2")

    def test_every_kind_of_change_counts(self):
        changes = {
            ("DEL", "s"): ("EXISTS", "s"),
            ("EXPIRE", "s", 9000): ("PERSIST", "s"),
            ("APPEND", "s", "x"): ("GET", "s"),
            ("SETRANGE", "long", 5, "x"): ("GETRANGE", "long", 0, 9),
            ("HDEL", "h", "f"): ("HLEN", "h"),
            ("LPOP", "l"): ("LLEN", "l"),
            ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">"): ("XPENDING", "x", "g"),
            ("XTRIM", "x", "MAXLEN", 0): ("XLEN", "x"),
            ("MOVE", "s", 1): ("EXISTS", "s"),
            ("SWAPDB", 0, 1): ("DBSIZE",),
            ("FLUSHDB",): ("DBSIZE",),
            ("FLUSHALL",): ("DBSIZE",),
            ("FUNCTION", "LOAD", LIBRARY): ("FCALL", "f", 0),
        }
        self.in_redis(DUMP, ["SET", "s", 1], ["SET", "long", "v" * 200_000], ["HSET", "h", "f", 1, "g", 2],
                      ["RPUSH", "l", *range(1000)], ["XADD", "x", "1-1", "f", 1], ["XGROUP", "CREATE", "x", "g", 0])
        first = self.dump.read_bytes()
        for change, question in changes.items():
            with self.subTest(change=change[0]):
                self.setUp()
                self.dump.write_bytes(first)
                expected = self.in_redis(DUMP, change, question)
                self.dump.write_bytes(first)
                node = self.quorate()
                call(node, *change)
                node.kill()
                node.start().stop()
                self.assertEqual(self.in_redis(DUMP, question), expected)

    def test_a_trial_without_writes_changes_no_file(self):
        for options in (DUMP, AOF):
            self.setUp()
            self.in_redis(options, ["SET", "n", 1], ["SET", "long", "v" * 200_000], ["APPEND", "long", "v"],
                          ["FUNCTION", "LOAD", LIBRARY])
            before = self.redis_files()
            for threads, end in ((1, Server.stop), (3, Server.kill), (2, Server.stop)):
                node = self.quorate(options, threads=threads)
                self.assertEqual(call(node, "GET", "n"), b"1")
                if options == DUMP:
                    self.assertEqual(call(node, "SAVE"), b"OK")
                end(node)
                self.assertEqual(self.redis_files(), before)

    def test_the_originals_are_kept_once_even_if_redis_cannot_read_the_new_files(self):
        self.in_redis(AOF, ["HSET", "h", "f", 1])
        originals = self.redis_files()
        for _ in range(2):
            node = self.quorate(AOF)
            call(node, "HEXPIRE", "h", 9000, "FIELDS", 1, "f")
            node.stop()
            self.assertIn("need RDB version 12", node.log())
        self.assertEqual(len(self.redis_files()), 2 * len(originals))
        for kept in self.volume.rglob("*.kept-*"):
            kept.rename(kept.with_suffix(""))
        self.assertLessEqual(originals.items(), self.redis_files().items())
        self.assertEqual(self.in_redis(AOF, ["HGET", "h", "f"]), b"1")

    def test_a_dump_of_quorate_is_no_takeover(self):
        node = self.node()
        call(node, "SET", "n", 1)
        call(node, "SAVE")
        shutil.copy(f"{node.directory}/dump.rdb", self.volume)
        before = self.redis_files()
        self.assertEqual(self.in_quorate([], ["INCR", "n"]), 2)
        self.assertEqual(self.redis_files(), before)

    def test_a_node_that_took_nothing_over_writes_no_dump(self):
        self.in_quorate([], ["SET", "n", 1])
        self.assertEqual(self.redis_files(), {})


class TakingOverAgain(Volume):
    def test_the_own_data_is_set_aside_if_only_redis_has_written(self):
        self.in_redis(DUMP, ["SET", "n", 1])
        self.in_quorate([], ["SET", "own", 1])
        self.in_redis(DUMP, ["DEL", "own"], ["INCR", "n"])
        self.assertEqual(self.in_quorate([], ["MGET", "n", "own"]), [b"2", None])
        [folder] = self.volume.glob("set-aside-*")
        self.assertEqual(call(self.node(directory=str(folder)), "MGET", "n", "own"), [b"1", b"1"])

    def test_the_times_of_the_files_mean_nothing(self):
        self.in_redis(AOF, ["SET", "n", 1])
        self.in_quorate([], ["INCR", "n"])
        for path in self.volume.rglob("*"):
            os.utime(path, (2e9, 2e9))
        self.assertEqual(self.in_quorate([], ["INCR", "n"]), 3)
        self.assertEqual(list(self.volume.glob("set-aside*")), [])
        self.in_redis(DUMP, ["INCR", "n"])
        for path in self.volume.glob("appendonlydir/*"):
            os.utime(path, (2e9, 2e9))
        self.assertEqual(self.in_quorate([], ["GET", "n"]), b"4")

    def test_keys_that_expire_while_the_node_stops_are_no_writes(self):
        self.in_redis(DUMP, ["SET", "n", 1])
        node = self.quorate()
        with node.connect() as connection:
            connection.pipeline([("SET", f"k{i}", "v" * 100, "PX", 1 + i // 20) for i in range(40_000)])
        node.stop()
        self.in_redis(DUMP, ["INCR", "n"])
        self.assertEqual(self.in_quorate([], ["GET", "n"]), b"2")

    def both_write(self, options):
        self.setUp()
        self.in_redis(options, ["SET", "n", 1])
        node = self.quorate()
        call(node, "SET", "n", "own")
        node.kill()
        self.in_redis(options, ["SET", "n", "redis"])

    def test_if_both_have_written_the_operator_chooses(self):
        for options in (DUMP, AOF):
            self.both_write(options)
            before = self.redis_files()
            for _ in range(2):
                message = self.refusal()
                self.assertIn(f"move '{self.dump}'", message)
                self.assertIn(f"create the folder '{self.volume}/set-aside'", message)
            self.assertEqual(self.redis_files(), before)
            (self.volume / "set-aside").mkdir()
            self.assertEqual(self.in_quorate([], ["GET", "n"]), b"redis")

            self.both_write(options)
            self.refusal()
            self.dump.unlink()
            shutil.rmtree(self.volume / "appendonlydir", ignore_errors=True)
            self.assertEqual(self.in_quorate([], ["GET", "n"]), b"own")

    def test_a_dump_is_no_proof_that_a_redis_with_append_only_files_had_the_writes(self):
        self.in_redis(AOF, ["SET", "n", 1])
        node = self.quorate()
        call(node, "INCR", "n")
        call(node, "SAVE")
        node.kill()
        self.assertEqual(self.in_redis(AOF, ["GET", "n"]), b"1")
        self.assertIn("Both this node and another server have written", self.refusal())

    def test_a_dump_without_the_keys_of_modules_lacks_writes(self):
        self.in_redis(DUMP, ["SET", "n", 1])
        self.in_quorate([("rdb-module-keys", "no")], ["JSON.SET", "j", "$", "{}"])
        self.in_redis(DUMP, ["INCR", "n"])
        self.assertIn("Both this node and another server have written", self.refusal())

    def test_a_redis_that_has_started_beside_the_data_is_not_overwritten(self):
        self.in_quorate([], ["SET", "own", 1])
        self.in_redis(DUMP, ["SET", "n", 1])
        self.assertIn("Both this node and another server have written", self.refusal(DUMP))

    def test_a_dump_beside_the_data_of_an_earlier_release_is_renamed_once(self):
        self.in_quorate([], ["SET", "own", 1], ["SAVE"])
        (self.volume / "redis-files").unlink()
        dump = self.dump.read_bytes()
        for _ in range(2):
            self.assertEqual(self.in_quorate([], ["INCR", "own"], ["SAVE"]), b"OK")
        self.assertEqual([path.read_bytes() for path in self.volume.glob("dump.rdb.kept-*")], [dump])


class RefusedSaves(Volume):
    def assert_saves_fail(self, node, reason):
        before = self.redis_files()
        for command in ("SAVE", "BGSAVE"):
            self.assertIn(reason, call(node, command))
        self.assertEqual(node.info("persistence")["rdb_last_bgsave_status"], "err")
        self.assertEqual(node.log().count("Can't save all keys"), 1)
        self.assertEqual(self.redis_files(), before)

    def test_a_dump_that_appears_stays_until_it_is_loaded(self):
        node = self.quorate()
        call(node, "SET", "own", 1)
        self.dump.write_bytes(b"REDIS0009\x00\x01a\x011\xff" + bytes(8))
        self.assert_saves_fail(node, "neither loaded nor written")
        self.assertEqual(call(node, "DYN.LOAD", "dump.rdb"), b"OK")
        call(node, "INCR", "a")
        self.assertEqual(call(node, "SAVE"), b"OK")
        node.kill()
        self.assertEqual(self.in_redis(DUMP, ["GET", "a"]), b"2")

    def test_a_member_neither_loads_nor_replaces_a_dump(self):
        self.in_redis(DUMP, ["SET", "n", 1])
        member = self.cluster().nodes[0]
        call(member, "SET", "own", 1)
        member.stop()
        self.volume = pathlib.Path(member.directory)
        shutil.copy(self.dump, self.volume)
        self.assertEqual(call(member.start(), "MGET", "n", "own"), [None, b"1"])
        self.assert_saves_fail(member, "neither loaded nor written")
        (self.volume / "dump.rdb").unlink()
        self.assertEqual(call(member, "SAVE"), b"OK")
        member.kill()
        self.assertEqual(call(member.start(), "SAVE"), b"OK")

    def test_left_out_keys_are_given_up_only_on_request(self):
        self.dump.write_bytes(DUMP_WITH_MODULE_KEY)
        node = self.quorate(DUMP)
        call(node, "INCR", "a")
        self.assert_saves_fail(node, "DYN.LEFTOUT RESET")
        self.assertIn("Errors trying to SHUTDOWN", call(node, "SHUTDOWN"))
        node.stop()
        self.assertEqual(self.redis_files(), {"dump.rdb": DUMP_WITH_MODULE_KEY})
        self.assertEqual(call(node.start(), "DYN.LEFTOUT", "RESET"), b"OK")
        node.stop()
        self.assertEqual(self.in_redis(DUMP, ["GET", "a"]), b"2")

    def test_only_a_backup_gets_a_full_copy_while_keys_are_left_out(self):
        self.dump.write_bytes(DUMP_WITH_MODULE_KEY)
        node = self.quorate()
        redis = self.start("redis-server")
        call(redis, "SET", "last", "copy")
        call(redis, "REPLICAOF", "127.0.0.1", node.port)
        wait_until("two refusals", lambda: redis.log().count("DYN.LEFTOUT RESET") >= 2)
        Backup(self, node).next_second()
        self.assertEqual(call(redis, "KEYS", "*"), [b"last"])
        call(node, "DYN.LEFTOUT", "RESET")
        wait_until("the copy", lambda: call(redis, "KEYS", "*") == [b"a"])


class ReplacedReplica(Volume):
    def setUp(self):
        super().setUp()
        self.master = self.start("redis-server", options=[("repl-diskless-sync-delay", 0)])
        self.replicaof = [("replicaof", f"127.0.0.1 {self.master.port}")]
        self.in_redis(DUMP, ["SET", "price", "old"])
        call(self.master, "SET", "price", "new")

    def wait_for_master(self, node):
        wait_until("the master's key", lambda: call(node, "GET", "price") == b"new")

    def test_it_serves_the_files_read_only_until_its_master_responds(self):
        self.master.process.send_signal(signal.SIGSTOP)
        node = self.quorate(self.replicaof)
        self.assertIn("READONLY", call(node, "SET", "price", "own"))
        self.assertEqual(call(node, "GET", "price"), b"old")
        self.master.process.send_signal(signal.SIGCONT)
        self.wait_for_master(node)

    def test_the_directive_may_be_added_later(self):
        self.in_quorate([], ["GET", "price"])
        self.wait_for_master(self.quorate(self.replicaof))

    def test_a_promoted_node_ignores_the_directive(self):
        self.master.process.send_signal(signal.SIGSTOP)
        node = self.quorate(self.replicaof)
        self.assertEqual(call(node, "REPLICAOF", "NO", "ONE"), b"OK")
        node.stop()
        self.master.process.send_signal(signal.SIGCONT)
        node.start()
        time.sleep(0.3)
        self.assertEqual((call(node, "ROLE")[0], call(node, "GET", "price")), (b"master", b"old"))


if __name__ == "__main__":
    compat_case.main()
