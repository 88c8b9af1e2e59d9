#!/usr/bin/env python3
"""A backup has what the formats of Redis 7 lack: the idempotent IDs of streams, and the colocation rules.
Needs redis-server and redis-check-aof."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import REDIS, Backup, BackupCase
from harness import compat_case, wire
from harness.replication_case import as_map, call
from harness.waiting import wait_until

STREAMS = ("small", "trimmed", "long", "renamed", "reset")


def addition(key, number):
    trimming = ("MAXLEN", 2) if key == "trimmed" else ()
    value = "v" * (2000 if key in ("long", "renamed") else 1)
    return ("XADD", key, *trimming, "IDMP", f"producer {number % 2}", number, "*", "f", value)


def states(server):
    fields = ("length", "entries-added", "idmp-duration", "idmp-maxsize",
              "iids-tracked", "iids-added", "iids-duplicates")
    infos = {key: as_map(call(server, "XINFO", "STREAM", key)) for key in STREAMS}
    return {key: [info[field] for field in fields] for key, info in infos.items()}


class OwnStateCase(BackupCase):
    def add(self, server, keys, numbers):
        with server.connect() as connection:
            return connection.pipeline([addition(key, number) for key in keys for number in numbers])

    def check_ids_and_rules(self, source, target):
        """Some IDs are in the base, and others in the increments. The long streams are sent in pieces."""
        self.add(source, ["small"], range(2))
        self.add(source, STREAMS[1:], range(300))
        call(source, "XCFGSET", "trimmed", "IDMP-DURATION", 3600, "IDMP-MAXSIZE", 10)
        call(source, "DYN.COLOCATE", "ADD", "user:*:", "gone:*:")
        backup = Backup(self, source)
        early = backup.next_second()
        call(source, "DYN.COLOCATE", "ADD", "jobs=queue:,stat:")
        call(source, "DYN.COLOCATE", "REMOVE", "gone:*:")
        call(source, "XCFGSET", "reset", "IDMP-DURATION", 999)
        self.add(source, ["small"], range(3))
        for first in range(290, 320, 5):
            self.add(source, STREAMS[1:], range(first, first + 5))
        call(source, "RENAME", "renamed", "away")
        call(source, "RENAME", "away", "renamed")
        second = backup.next_second()
        backup.stop()
        expected = states(source)

        def repeat_additions(server):
            return [self.add(server, ["small"], range(3)), self.add(server, STREAMS[1:], range(300, 320)),
                    self.add(server, ["long", "renamed"], range(150, 160))]

        original_ids = repeat_additions(source)
        for options in ((), ("--match", "*")):
            with self.subTest(options=options):
                call(target, "FLUSHALL")
                self.assert_restored(backup.restore(target, *options))
                self.assertEqual(states(target), expected)
                self.assertEqual(repeat_additions(target), original_ids)
                self.assertEqual(call(target, "DYN.COLOCATE", "LIST"), [b"user:*:", b"jobs=queue:,stat:"])
        self.assert_restored(backup.restore(target, "--until", early))
        self.assertIn(b"gone:*:", call(target, "DYN.COLOCATE", "LIST"))
        with self.redis_at(backup, second) as redis:
            self.assertEqual([call(redis, "XLEN", key) for key in STREAMS], [state[0] for state in expected.values()])


class LoneNode(OwnStateCase):
    def test_ids_and_rules_are_restored(self):
        options = [("stream-idmp-duration", 5000)]
        self.check_ids_and_rules(self.node(threads=2, options=options), self.node(options=options))

    def test_what_the_target_cannot_take_is_an_error(self):
        node, redis = self.node(), self.start(REDIS)
        self.add(node, ["small"], range(2))
        call(node, "DYN.COLOCATE", "ADD", "user:*:")
        backup = Backup(self, node)
        backup.next_second()
        self.assert_refused(backup.restore(redis, "--match", "*"), 'the idempotent IDs of "small"')
        target = self.node(options=[("cluster-enabled", "yes")])
        self.assert_refused(backup.restore(target), "The keys are restored", "DYN.COLOCATE ADD user:*:")
        self.assertEqual([call(server, "XLEN", "small") for server in (redis, target)], [2, 2])

    def test_a_redis_replica_ignores_the_ids(self):
        node, redis = self.node(), self.start(REDIS)
        call(redis, "REPLICAOF", "127.0.0.1", node.port)
        wait_until("the link", lambda: redis.info("replication")["master_link_status"] == "up")
        self.add(node, ["trimmed", "long"], range(100))
        wait_until("the entries", lambda: call(redis, "XLEN", "long") == 100)
        self.assertEqual(redis.info("stats")["unexpected_error_replies"], "0")

    def test_a_malformed_patch_changes_nothing(self):
        node = self.node()
        self.add(node, ["small"], range(2))
        (patch,) = call(node, "XINFO", "STREAM", "small", "DYN.PATCH")
        for bad in (patch[:-1], b"\1\0\2\1\1", b"\2\0l\2\0\0", b"\2\0l\0", b"\2\0c\1\1",
                    b"\3\0r\5\2\1\1", b"\2\0q\0", b"\xff"):
            reply = call(node, "XCFGSET", "small", "DYN.PATCH", b"\2\0c\2\7\7" + bad)
            self.assertIsInstance(reply, wire.ReplyError, bad)
        self.assertEqual(call(node, "XINFO", "STREAM", "small", "DYN.PATCH"), [patch])


class Clusters(OwnStateCase):
    def test_three_nodes(self):
        nodes = self.cluster().nodes
        self.check_ids_and_rules(nodes[1], self.cluster().nodes[2])

    def test_five_nodes_of_which_none_has_all_keys(self):
        self.check_ids_and_rules(self.cluster(5).nodes[0], self.node())


if __name__ == "__main__":
    compat_case.main()
