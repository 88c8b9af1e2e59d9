#!/usr/bin/env python3
"""Arrays on one node, on three, on disk and in linked regions. replies/redis8_arrays_test.py compares with Redis."""

import pathlib
import random
import shutil
import struct
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, regions, wire
from harness.region_case import RegionCase
from harness.replication_case import call
from harness.waiting import wait_until

LAST = 2**64 - 2


def payload(value):
    """The DUMP payload of an array, from the bytes after its encoding."""
    sealed, checksum = b"\x1c" + value + b"\x0e\0", 0
    for byte in sealed:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x95AC9329AC4BC9B5 if checksum & 1 else 0)
    return sealed + struct.pack("<Q", checksum)


def run(server, lines):
    with server.connect() as connection:
        return [connection.call(*line.split()) for line in lines.split(";")]


class Arrays(RegionCase):
    def check_commands(self, server):
        self.assertEqual(run(server, f"ARSET a 1 x 2 3.5; ARMSET a {LAST} far 1 y; ARCOUNT a; ARLEN a; TYPE a"),
                         [3, 1, 4, b"%d" % (LAST + 1), b"array"])
        self.assertEqual(run(server, f"ARGETRANGE a 2 0; ARSCAN a 3 0 LIMIT 1; AROP a 0 {LAST} SUM; ARMGET a 0 1"),
                         [[b"2", b"y", None], [[3, b"3.5"]], b"5.5", [None, b"y"]])
        self.assertEqual(run(server, r"ARGREP a - + RE \<Y$ GLOB ?.? NOCASE; ARDELRANGE a 9 2; ARDEL a 1 7"),
                         [[1, 3], 2, 1])
        self.assertEqual(run(server, f"ARSEEK a 5; ARDEL a {LAST}; EXISTS a; ARNEXT a"), [1, 1, 0, 0])
        self.assertEqual(run(server, "ARRING r 3 a b c d; EXPIRE r 999; ARRING r 2 e; ARLASTITEMS r 9; PERSIST r"),
                         [0, 1, 0, [b"d", b"e"], 1])
        self.assertEqual(run(server, "ARSET g 0 a1 :) b; ARGREP g - + RE +1; ARGREP g - + RE (*b|?:)); DEL g"),
                         [3, [0], [1], 1])
        self.assertEqual(run(server, "MULTI; ARINSERT p a; ARINSERT q a b; EXEC")[-1], [0, 1])
        self.assertEqual(call(server, "EVAL", "return redis.call('ARINSERT', KEYS[1], 'c')", 1, "q"), 2)

    def test_values_survive_a_kill_on_one_node_and_on_three(self):
        for server in (self.node(threads=2, appendfsync="always"), self.cluster(appendfsync="always")):
            self.check_commands(server)
            call(server, "ARINSERT", "large", *range(20_000))
            self.assertEqual(run(server, "ARDELRANGE large 5 9999; RENAME large moved"), [9995, b"OK"])
            before = run(server, "DUMP moved; DUMP r")
            server.kill()
            server.start()
            wait_until("the keys are back", lambda: run(server, "DUMP moved; DUMP r") == before)
            self.assertEqual(run(server, "ARNEXT moved; ARCOUNT moved"), [20_000, 10_005])

    def test_bad_input_changes_nothing(self):
        node = self.node()
        call(node, "ARSET", "long", 0, "ab" * 500_000)
        before = run(node, "SET s x; ARSET a 0 x; DUMP a")[-1]
        lines = f"""ARSET a -1 v; ARSET a {LAST} v v; ARMSET a 0 v x v; ARDEL a 0 x; ARDELRANGE a 0 1 2; ARRING a 0 v;
            ARSEEK a x; ARGETRANGE a 0 1000000; ARSCAN a 0 1 LIMIT 0; AROP a 0 1 AVG; ARGREP a - + RE (; GET a;
            ARGREP a - + AND OR; ARGREP long - + RE a[ab]{{250}}c; ARINSERT s v; ARINFO none; ARLASTITEMS a x"""
        for reply in run(node, lines):
            self.assertIsInstance(reply, wire.ReplyError)
        no_index = b"\x81" + b"\xff" * 8
        for value in (b"\0\0", b"\1\2\0\0\0\1v", b"\1\0\0\4\1v", b"\2\0\0\0\1v", b"\1\0" + no_index + b"\0\1v",
                      b"\1\1" + no_index + b"\0\0\1v", b"\1\0\0\3\x0812345678", b"\1\0\0\1\0"):
            self.assertEqual(call(node, "RESTORE", "a", 0, payload(value), "REPLACE"), "ERR Bad data format", value)
        self.assertEqual(call(node, "DUMP", "a"), before)

    def test_events_and_the_acl_category(self):
        node = self.node(options=[("notify-keyspace-events", "Kag")])
        with node.connect() as listener:
            listener.call("SUBSCRIBE", "__keyspace@0__:a")
            run(node, "ARSET a 0 x; ARDEL a 1; ARSEEK a 0; ARRING a 1 y; ARDELRANGE a 0 9")
            self.assertEqual([listener.read()[2] for _ in range(5)], b"arset arseek arring ardelrange del".split())
        self.assertEqual(len(call(node, "ACL", "CAT", "array")), 18)
        self.assertIn("NOPERM", run(node, "ACL SETUSER default -@array; ARLEN a")[1])

    def test_an_array_larger_than_memory(self):
        node, choose = self.node(maxmemory="8mb"), random.Random(1)
        values = [choose.randbytes(1000) for _ in range(24_000)]
        for first in range(0, len(values), 500):
            call(node, "ARINSERT", "a", *values[first:first + 500])
        wait_until("segments are on disk", lambda: int(node.info("all")["demoted_segments"]) > 0)
        self.assertEqual(call(node, "ARGREP", "a", "+", "-", "EXACT", values[9000], "EXACT", values[3]), [9000, 3])
        self.assertEqual(run(node, "ARSET a 7000 x; ARDELRANGE a 7001 14999; ARLEN a"), [0, 7999, 24_000])
        self.assertTrue(call(node, "ARGETRANGE", "a", 0, 23_999) == [*values[:7000], b"x", *[None] * 7999,
                                                                     *values[15_000:]])
        self.assertEqual(regions.differences(node, self.started_from_dump(node)), "")

    def started_from_dump(self, node):
        call(node, "SAVE")
        directory = self.enterContext(tempfile.TemporaryDirectory())
        shutil.copy(pathlib.Path(node.directory) / "dump.rdb", directory)
        return self.node(directory=directory)

    def test_regions_merge_by_index(self):
        eu, us = self.region("eu"), self.region("us")
        regions.link(eu, us)
        for region in (eu, us):
            self.assertEqual(region.call("CONFIG", "SET", "conflict-policy", "log: owner=eu"), b"OK")
        run(eu.node(), "ARINSERT a 0 1 2; ARINSERT emptied 0 1; ARINSERT log:a 0")
        regions.wait_until_in_sync(eu, us)
        regions.cut(eu, us)
        run(eu.node(), "ARMSET a 0 old 5 eu 1 kept; ARDEL a 2; ARDEL emptied 0")
        time.sleep(0.002)  # Writes in the same millisecond may win in either order.
        run(us.node(), "ARMSET a 0 new 6 us; ARDEL a 1; ARDEL emptied 1")
        for reply in run(us.node(), "ARINSERT log:a 1; ARRING log:a 2 1"):
            self.assertIn("NOTOWNER", reply)
        self.assert_equal_regions(eu, us)
        self.assertEqual(run(eu.node(), "ARGETRANGE a 0 6; ARCOUNT emptied; ARLEN emptied; ARLASTITEMS emptied 1"),
                         [[b"new", b"kept", None, None, None, b"eu", b"us"], 0, 0, []])
        self.assertCountEqual(call(self.started_from_dump(eu.node()), "KEYS", "*"), [b"a", b"log:a"])


if __name__ == "__main__":
    compat_case.main()
