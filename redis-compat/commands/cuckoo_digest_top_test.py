#!/usr/bin/env python3
"""Cuckoo filters, t-digests and top-k sketches: their replies, storage, replication and merges."""

import collections
import pathlib
import random
import struct
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from commands.module_types_test import ModuleCase
from harness import compat_case, regions, wire
from harness.replication_case import call
from harness.waiting import wait_until

CREATE = ["CF.RESERVE filter 200000", "TDIGEST.CREATE digest", "TOPK.RESERVE top 3 500 4 0.9"]


def additions(numbers):
    return [command for n in numbers
            for command in (f"CF.ADD filter {n}", f"TDIGEST.ADD digest {n}", f"TOPK.INCRBY top all 2 {n % 5} 1")]


def with_checksum(value):
    checksum = 0
    for byte in value:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x95AC9329AC4BC9B5 if checksum & 1 else 0)
    return value + struct.pack("<Q", checksum)


class SketchCase(ModuleCase):
    def check(self, server, count):
        """The keys of CREATE have the additions of range(count)."""
        found, info, bounds, top = self.write(server, [("CF.MEXISTS", "filter", *range(count)), "TDIGEST.INFO digest",
                                                       "TDIGEST.QUANTILE digest 0 0.5 1", "TOPK.LIST top WITHCOUNT"])
        self.assertEqual((set(found), info[13], top[:2], top[3::2]),
                         ({1}, count, [b"all", 2 * count], [count // 5] * 2))
        self.assertEqual((float(bounds[0]), float(bounds[2])), (0, count - 1))
        self.assertAlmostEqual(float(bounds[1]), count / 2, delta=count / 50)


class LoneNode(SketchCase):
    def test_a_filter_grows_shrinks_and_is_copied_in_chunks(self):
        node = self.node()
        self.write(node, ["CF.RESERVE f 100 BUCKETSIZE 3 EXPANSION 2", ("CF.INSERT", "f", "ITEMS", *range(3000))])
        cursor, chunk = call(node, "CF.SCANDUMP", "f", 0)
        while cursor != 0:
            self.write(node, [("CF.LOADCHUNK", "copy", cursor, chunk)])
            cursor, chunk = call(node, "CF.SCANDUMP", "f", cursor)
        self.assertTrue(call(node, "DUMP", "copy") == call(node, "DUMP", "f"))
        self.assertGreater(call(node, "CF.INFO", "f")[5], 3)
        self.assertEqual(set(self.write(node, [f"CF.ADD same {n}" for n in (1, 1, 1)])), {1})
        self.assertEqual(self.write(node, ["CF.DEL same 1", "CF.COUNT same 1", "CF.ADDNX same 1"]), [1, 2, 0])
        self.write(node, ["CF.RESERVE g 64", ("CF.INSERT", "g", "ITEMS", *range(500)),
                          *(f"CF.DEL g {n}" for n in range(10, 500)), "CF.COMPACT g"])
        self.assertEqual(call(node, "CF.INFO", "g")[5:8:2], [1, 10])
        self.assertEqual(call(node, "CF.MEXISTS", "g", *range(10)), [1] * 10)
        self.write(node, ["CF.RESERVE full 4 EXPANSION 0"])
        self.assertEqual(call(node, "CF.INSERT", "full", "ITEMS", *"xxxxx")[4], -1)

    def test_estimates_are_close_on_skewed_input(self):
        node, choose = self.node(), random.Random(1)
        values = [choose.expovariate(1) for _ in range(20_000)]
        items = [int(choose.paretovariate(0.7)) for _ in values]
        self.write(node, ["TDIGEST.CREATE a", "TDIGEST.CREATE b", "TOPK.RESERVE t 5 50 4 0.9",
                          ("TOPK.ADD", "t", *items),
                          *(("TDIGEST.ADD", "ab"[at % 20 // 10], *values[at:at + 10]) for at in range(0, 20_000, 10)),
                          "TDIGEST.MERGE a 1 b"])
        values.sort()
        for rank in (20, 2000, 10_000, 19_800):
            self.assertAlmostEqual(call(node, "TDIGEST.RANK", "a", values[rank])[0], rank, delta=20 + rank / 50)
        self.assertAlmostEqual(float(call(node, "TDIGEST.TRIMMED_MEAN", "a", 0, 1)), sum(values) / len(values))
        self.assertEqual(call(node, "TOPK.LIST", "t"),
                         [b"%d" % n for n, _ in collections.Counter(items).most_common(5)])
        extremes = ["TDIGEST.CREATE x COMPRESSION 1", "TDIGEST.ADD x" + " -1.7e308 1.7e308" * 99, "TDIGEST.CDF x 0"]
        self.assertTrue(0 < float(self.write(node, extremes)[2][0]) < 1)

    def test_values_survive_a_kill_and_reach_a_follower(self):
        node, follower = self.node(), self.node()
        self.write(node, [*CREATE, *additions(range(1000))])
        node.kill()
        node.start()
        call(follower, "REPLICAOF", "127.0.0.1", node.port)
        wait_until("the follower is equal", lambda: regions.differences(node, follower) == "")
        before = int(node.info("replication")["master_repl_offset"])
        self.write(node, ["CF.INSERT filter ITEMS a b c", "CF.DEL filter b"])
        wait_until("the follower is equal", lambda: regions.differences(node, follower) == "")
        self.assertLess(int(node.info("replication")["master_repl_offset"]) - before, 2000, "only changes")
        self.write(node, additions(range(1000, 1100)))
        wait_until("the follower is equal", lambda: regions.differences(node, follower) == "")
        self.check(follower, 1100)

    def test_bad_input_changes_nothing(self):
        node = self.node()
        self.write(node, [*CREATE, *additions(range(10)), "CF.ADD small x", "ACL SETUSER reader on nopass %R~* +@all",
                          "ACL SETUSER writer on nopass %W~* +@all"])
        keys = ("filter", "digest", "top", "small", "new")
        before = [call(node, "DUMP", key) for key in keys]
        lines = f"""CF.RESERVE new 3; CF.RESERVE new 1073741824; CF.RESERVE new 99 BUCKETSIZE 256; CF.RESERVE filter 99;
            CF.INSERT new NOCREATE ITEMS a; CF.INSERT new CAPACITY 9 ITEMS; CF.ADD top x; CF.DEL new x; CF.COMPACT;
            CF.LOADCHUNK new 1 short; CF.LOADCHUNK small 1026 xx; CF.LOADCHUNK small 2 xx; CF.SCANDUMP small -1;
            CF.INSERT small ITEMS {"x " * 20_000}; CF.INSERT new ITEMS {"x " * 20_000}; COPY top new;
            TDIGEST.CREATE new COMPRESSION 100001; TDIGEST.ADD digest 1 inf; TDIGEST.ADD digest 1 1e999;
            TDIGEST.MERGE digest 2 digest new; TDIGEST.MERGE new 9 digest; TDIGEST.MERGE new 1 top;
            TDIGEST.QUANTILE digest 2; TOPK.RESERVE new 65001; TOPK.RESERVE new 1 9 4097 0.9;
            TOPK.RESERVE new 1 9999999999 9 0.9; TOPK.RESERVE new 1 9 9 1e-999; TOPK.INCRBY top a 1 b; TOPK.ADD new a"""
        with node.connect() as connection:
            for line in lines.split(";"):
                self.assertIsInstance(connection.call(*line.split()), wire.ReplyError, line[:60])
        self.assertEqual([call(node, "DUMP", key) for key in keys], before)
        for user, *command in (("reader", "CF.ADD", "k", 1), ("writer", "TOPK.LIST", "k")):
            self.assertIn(b"no permissions", call(node, "ACL", "DRYRUN", user, *command))
        self.write(node, ["TDIGEST.ADD digest 1"] + ["TDIGEST.MERGE digest 1 digest"] * 49)
        self.assertEqual(call(node, "TDIGEST.MERGE", "digest", 1, "digest"), "ERR T-Digest: overflow detected")

    def test_damaged_dumps_are_refused_or_usable(self):
        node = self.node()
        self.write(node, ["CF.INSERT f CAPACITY 4 ITEMS a b c d e", "TDIGEST.CREATE d", "TDIGEST.ADD d 1 2 3",
                          "TOPK.RESERVE t 2 2 1 0.9", "TOPK.ADD t a b"])
        uses = {"f": "CF.ADD k a; CF.DEL k b; CF.COMPACT k", "t": "TOPK.ADD k a c; TOPK.LIST k",
                "d": "TDIGEST.QUANTILE k 0.5; TDIGEST.RANK k 2; TDIGEST.ADD k 2"}
        with node.connect() as connection:
            for key, lines in uses.items():
                value = connection.call("DUMP", key)[:-8]
                for at in range(10, len(value) - 2):
                    for byte in (0, 3, 255):
                        damaged = with_checksum(value[:at] + bytes([byte]) + value[at + 1:])
                        if connection.call("RESTORE", "k", 0, damaged, "REPLACE") == b"OK":
                            dump = connection.pipeline([*map(str.split, lines.split(";")), ("DUMP", "k")])[-1]
                            self.assertEqual(connection.call("RESTORE", "k", 0, dump, "REPLACE"), b"OK", (key, at))


class Cluster(SketchCase):
    def test_each_coordinator_continues_the_counts(self):
        cluster = self.cluster()
        self.write(cluster, [*CREATE, *additions(range(300))])
        self.write(cluster, [("RESTORE", key, 0, call(cluster, "DUMP", key), "REPLACE") for key in ("digest", "top")])
        self.write(cluster, ["MULTI", *additions(range(300, 400)), "EXEC"])
        cluster.nodes[0].stop()
        self.write(cluster.nodes[1], additions(range(400, 700)))
        cluster.nodes[0].start()
        cluster.wait_until_up()
        for node in cluster.nodes:
            self.check(node, 700)


class Regions(SketchCase):
    def test_concurrent_additions_add_up(self):
        sites = self.region("eu"), self.region("us")
        eu, us = (site.node() for site in sites)
        self.write(eu, [*CREATE, "TOPK.RESERVE rivals 2 500 4 0.9"])
        regions.link(*sites)
        regions.cut(*sites)
        self.write(eu, [*additions(range(500)), "TOPK.INCRBY rivals a 9 both 6"])
        self.write(us, [*(line for line in additions(range(500, 800)) if not line.startswith("CF.")),
                        "TOPK.INCRBY rivals b 8 both 5"])
        self.assert_equal_regions(*sites)
        self.write(us, [("CF.INSERT", "filter", "ITEMS", *range(500, 800))])
        self.check(us, 800)
        self.assertEqual(self.write(eu, ["TOPK.LIST rivals WITHCOUNT", "TOPK.INCRBY rivals b 2", "TOPK.LIST rivals"]),
                         [[b"both", 11, b"a", 9], [b"a"], [b"both", b"b"]])


if __name__ == "__main__":
    compat_case.main()
