#!/usr/bin/env python3
"""The replies of the commands on vector sets, and whether VSIM follows every change of a large set."""

import pathlib
import random
import struct
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire

LARGE = 1200  # A set of this size has a graph.


def blob(seed):
    chance = random.Random(seed)
    return struct.pack("<12f", *(chance.gauss(0, 1) for _ in range(12)))


def fill(connection, key, first=0):
    connection.pipeline([("VADD", key, "FP32", blob(n), n, "SETATTR", f'{{"n":{n}}}')
                         for n in range(first, first + LARGE)])


class VectorSets(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.server.connect())

    def call(self, line, *more):
        return self.connection.call(*line.split(), *more)

    def assert_finds(self, key, seed, name):
        """It asks several times, because a scan answers while the index is being built."""
        for _ in range(5):
            self.assertEqual(self.call("VSIM", key, "FP32", blob(seed), "EPSILON", 0.005), name)
            time.sleep(0.03)

    def test_elements_and_attributes(self):
        lines = ("VADD v VALUES 3 1 -2 0.5 x", "VADD v VALUES 3 1 0 0 y SETATTR a", "VADD v VALUES 3 0 1 0 y",
                 "VGETATTR v y", "VGETATTR v x", "VSETATTR v z a", "VCARD v", "VDIM v", "VISMEMBER v x", "TYPE v",
                 "VRANGE v (x + 5", "VEMB v y", "VSIM v ELE y COUNT 1 WITHSCORES WITHATTRIBS", "VLINKS v x")
        self.assertEqual([self.call(line) for line in lines],
                         [1, 1, 0, b"a", None, 0, 2, 3, 1, b"vectorset",
                          [b"y"], [b"0", b"1", b"0"], [b"y", b"1", b"a"], [[b"y"]]])
        self.assertEqual(self.call("VEMB v x RAW"), [b"int8", b"?\x81 ", b"2.291287899017334", b"0.8728715181350708"])
        self.assertEqual(self.call("VINFO v")[1:14:2], [b"int8", 16, 3, 0, 2, 0, 1])
        self.assertEqual([sorted(self.call("VRANDMEMBER v 9")), len(self.call("VRANDMEMBER v -9"))], [[b"x", b"y"], 9])
        self.assertEqual([self.call(line) for line in ("VREM v x", "VREM v x", "VREM v y", "EXISTS v")], [1, 0, 1, 0])

    def test_filters(self):
        self.call("VADD v VALUES 1 1 e SETATTR", '{"o":{"n":"}"},"n":5,"s":"a\\"c","t":true,"a":[1,"x"],"z":null}')
        for text in (".n * 2 - 1 == 9 && .t", "2 ** 3 ** 2 == 512", "'\"c' in .s", "'x' in .a", ".n in [4, 5]",
                     "not (.n < 5) or 0 and 0", ".z == null"):
            self.assertEqual(self.call("VSIM v ELE e FILTER", text), [b"e"], text)
        for text in (".n % 5", ".missing or 1", ".o", ".z == 0", "!.s"):
            self.assertEqual(self.call("VSIM v ELE e FILTER", text), [], text)
        for text in ("", ".n ==", "(.n", ".n = 5", "'a", "[.n]", "(" * 9999, "[" * 9999, "1+" * 40_000 + "1"):
            self.assertIn("FILTER expression", self.call("VSIM v ELE e FILTER", text))

    def test_bad_input_changes_nothing(self):
        self.call("VADD v VALUES 2 1 2 x")
        self.call("SET s x")
        before = [self.call("DUMP", key) for key in "vsn"]
        lines = """VADD n VALUES 2 1 x y; VADD n VALUES 2 1 2; VADD n FP32 abc x; VADD n VALUES 1 nan x;
            VADD n REDUCE 3 VALUES 2 1 2 x; VADD n VALUES 1 1 x M 3; VADD n VALUES 1 1 x EF 0; VADD n VALUES 1 1 x M;
            VADD v VALUES 1 1 x; VADD v VALUES 2 1 1 x BIN; VADD v VALUES 2 1 1 x M 8; VADD s VALUES 1 1 x;
            VADD v REDUCE 2 VALUES 2 1 1 x; VSIM v ELE y; VSIM v VALUES 1 1; VSIM v ELE x COUNT 0; VSIM v ELE x EF;
            VDIM n; VEMB v x WHAT; VRANGE v a +; VRANGE v + -; VRANDMEMBER v -9999999999; VLINKS v x y; GET v"""
        for line in lines.split(";"):
            self.assertIsInstance(self.call(line), wire.ReplyError, line)
        self.assertIn("projection", self.call("VADD n REDUCE 5000 FP32", bytes(20_000), "x"))
        self.assertEqual([self.call("DUMP", key) for key in "vsn"], before)

    def test_searches_follow_every_change(self):
        fill(self.connection, "v")
        self.assert_finds("v", 7, [b"7"])
        self.assertEqual(self.call("VSIM v ELE 7 FILTER", ".n == 900"), [b"900"])
        self.call("VADD v FP32", blob(-0.5), 7)
        self.assert_finds("v", 7, [])
        self.assert_finds("v", -0.5, [b"7"])
        script = "redis.call('VADD', KEYS[1], 'FP32', ARGV[1], 'new') redis.call('SET', KEYS[2], 1) " \
                 "return redis.call('VSIM', KEYS[1], 'FP32', ARGV[1], 'COUNT', 1)"
        self.assertEqual(self.call("EVAL", script, 2, "v", "other", blob(0.25)), [b"new"])
        self.assert_finds("v", 0.25, [b"new"])
        self.connection.pipeline([("VSETATTR", "v", 1, ""), ("VREM", "v", 2), ("VSETATTR", "v", 3, "other")])
        self.assertEqual(self.call("VINFO v")[13], LARGE - 2)
        payload = self.call("DUMP v")
        fill(self.connection, "w", 5000)
        self.call("RENAME w v")
        self.assert_finds("v", 5001, [b"5001"])
        self.call("RESTORE v 0", payload, "REPLACE")
        self.assert_finds("v", 8, [b"8"])
        self.call("FLUSHALL")
        fill(self.connection, "v", 9000)
        self.assert_finds("v", 9001, [b"9001"])

    def test_the_graph_of_binary_vectors(self):
        chance = random.Random(1)
        vectors = [struct.pack("<70f", *(chance.gauss(0, 1) for _ in range(70))) for _ in range(LARGE)]
        self.connection.pipeline([("VADD", "v", "FP32", vector, n, "BIN") for n, vector in enumerate(vectors)])
        for n in range(10):
            found, exact = (self.call("VSIM v ELE", n, "COUNT", 2, "WITHSCORES", how) for how in ("NOTHREAD", "TRUTH"))
            self.assertEqual(found[1::2], exact[1::2])
            time.sleep(0.03)

    def test_the_write_that_a_snapshot_copies_is_indexed(self):
        self.call("SELECT 1")  # The snapshot reaches this database last.
        fill(self.connection, "v")
        self.assert_finds("v", 7, [b"7"])
        with self.server.connect() as other:
            other.call("MSET", *range(40_000))
        self.call("BGSAVE")
        added = range(LARGE, LARGE + 200)
        for n in added:
            self.call("VADD v FP32", blob(n), n)
        found = self.connection.pipeline([("VSIM", "v", "FP32", blob(n), "COUNT", 1) for n in added])
        self.assertEqual(found, [[b"%d" % n] for n in added])

    def test_a_restart(self):
        with tempfile.TemporaryDirectory() as directory, compat_case.new_server(directory) as server:
            with server.connect() as connection:
                fill(connection, "v")
            server.stop()
            server.start()
            self.connection = self.enterContext(server.connect())
            self.assert_finds("v", 7, [b"7"])
            server.stop()
            server.start()
            self.connection = self.enterContext(server.connect())
            self.assertEqual(self.call("SAVE"), b"OK", "it has waited for the graph")
            self.assert_finds("v", 7, [b"7"])


if __name__ == "__main__":
    compat_case.main()
