#!/usr/bin/env python3
"""Compares vector sets with those of Redis 8.8: the replies, DUMP payloads in both directions, and replication from
and to it. The variable REDIS88 names that server. Without it, the test installs one from conda-forge."""

import os
import pathlib
import random
import struct
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge
from harness.replication_case import call, url
from harness.waiting import wait_until
from migration.copying_test import CopyingCase, run_all

SHAPES = {"q8": ((), ()), "f32": ((), ("NOQUANT", "M", 8)), "bin": ((), ("BIN",)), "reduced": (("REDUCE", 37), ())}
FILTERS = (".n % 3 == 1", ".n > 5 and not (.s == 'a')", ".n in [1, 2, 3] || 'b' in .s", ".n ** 2 - 1 >= .n * 9", ".no")


def vector(chance):
    return struct.pack("<50f", *(chance.gauss(0, 1) for _ in range(50)))


def additions(chance, count, names):
    return [("VADD", key, *before, "FP32", vector(chance), chance.randrange(names), *after)
            for key, (before, after) in SHAPES.items() for _ in range(count)]


def changes(chance, names, added_names=None):
    commands = additions(chance, 60, added_names or names)
    for key in SHAPES:
        for n in range(40):
            attributes = f'{{"n":{n},"s":"{chance.choice("ab")}"}}' if n % 9 else ""
            commands += [("VSETATTR", key, chance.randrange(names), attributes), ("VREM", key, chance.randrange(999))]
    chance.shuffle(commands)
    return commands


class BesideRedis(CopyingCase):
    def setUp(self):
        super().setUp()
        binary = os.environ.get("REDIS88") or conda_forge.program("redis-8.8", "redis-server", "redis-server=8.8")
        self.theirs = self.start(binary, options=[("repl-diskless-sync-delay", "0")])
        self.ours, self.chance = self.node(), random.Random(1)

    def test_replies(self):
        commands = changes(self.chance, 50)
        for key in SHAPES:
            commands += [("VCARD", key), ("VDIM", key), ("VRANGE", key, "(1", "[4", 20)]
            for n in range(50):
                commands += [("VEMB", key, n), ("VEMB", key, n, "RAW"), ("VGETATTR", key, n), ("VISMEMBER", key, n)]
            commands += [("VADD", key, *words.split()) for words in ("VALUES 1 1 x", "REDUCE 1 VALUES 1 1 x BIN")]
        searches = [("VSIM", key, "FP32", vector(self.chance), "WITHSCORES", "WITHATTRIBS", "TRUTH", "FILTER", text)
                    for key in ("q8", "reduced") for text in FILTERS]
        with self.ours.connect(protocol=3) as ours, self.theirs.connect(protocol=3) as theirs:
            for command in commands:
                self.assertEqual(ours.call(*command), theirs.call(*command), command)
            for command in searches:
                found, expected = ours.call(*command), theirs.call(*command)
                self.assertEqual(list(found), list(expected), command)
                for name, (score, attributes) in expected.items():
                    # Redis's last bit depends on whether the processor fuses a multiplication and an addition.
                    self.assertAlmostEqual(found[name][0], score, delta=2**-24)
                    self.assertEqual(found[name][1], attributes)

    def test_redis_can_search_a_restored_set(self):
        copies = [("VADD", "q8", "FP32", vector(random.Random(n % 5)), f"copy {n}") for n in range(100)]
        run_all(self.ours, *additions(self.chance, 2000, 10**9), *copies)
        for key in ("q8", "f32"):
            self.assertEqual(call(self.theirs, "RESTORE", key, 0, call(self.ours, "DUMP", key)), b"OK")
            queries = [("VSIM", key, "FP32", vector(self.chance)) for _ in range(50)]
            found, exact = run_all(self.theirs, *queries), run_all(self.theirs, *((*each, "TRUTH") for each in queries))
            self.assertGreater(sum(len(set(one) & set(other)) for one, other in zip(found, exact)), 420, key)

    def test_moving_in_and_back(self):
        run_all(self.theirs, *additions(self.chance, 700, 900))
        # Redis does not replicate a VADD that replaces a vector, so it only gets new names.
        for master, replica, added_names in ((self.theirs, self.ours, 10**9), (self.ours, self.theirs, 900)):
            call(master, "REPLICAOF", "NO", "ONE")
            call(replica, "REPLICAOF", "127.0.0.1", master.port)
            wait_until("the link is up", lambda: replica.info("replication")["master_link_status"] == "up")
            run_all(master, *changes(self.chance, 900, added_names), ("SET", "last", master.port))
            wait_until("the last write", lambda: call(replica, "GET", "last") == b"%d" % master.port)
            wait_until("equal keys", lambda: self.run_tool("--compare", url(master), url(replica))[0] == 0, 10)


if __name__ == "__main__":
    compat_case.main()
