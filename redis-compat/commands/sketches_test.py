#!/usr/bin/env python3
"""The replies of the BF.* and CMS.* commands."""

import pathlib
import sys

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire


class Sketches(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.connection = self.enterContext(self.server.connect())

    def call(self, line, *more):
        return self.connection.call(*line.split(), *more)

    def test_a_filter_grows_and_keeps_its_error_rate(self):
        self.assertEqual([self.call("BF.ADD f x"), self.call("BF.ADD f x")], [1, 0])
        self.assertEqual(self.call("BF.INFO f")[1::2], [100, 240, 1, 1, 2])
        added = sum(self.call("BF.MADD f", *range(5000)))
        self.assertEqual([self.call("BF.CARD f"), self.call("BF.INFO f FILTERS")], [added + 1, [6]])
        self.assertEqual(sum(self.call("BF.MEXISTS f", *range(5000))), 5000)
        self.assertLess(sum(self.call("BF.MEXISTS f", *range(-10_000, 0))), 150)

    def test_a_filter_that_does_not_scale_gets_full(self):
        full = "ERR non scaling filter is full"
        self.assertEqual(self.call("BF.INSERT f CAPACITY 2 ERROR 0.0001 NONSCALING ITEMS a b a c d"), [1, 1, 0, full])
        self.assertEqual([self.call("BF.ADD f e"), self.call("BF.INFO f EXPANSION")], [full, [None]])

    def test_a_filter_is_copied_in_chunks(self):
        self.call("BF.INSERT from CAPACITY 30 EXPANSION 30000 ITEMS", *range(200))
        cursor, chunk = self.call("BF.SCANDUMP from 0")
        while cursor != 0:
            self.assertEqual(self.call("BF.LOADCHUNK to", cursor, chunk), b"OK")
            cursor, chunk = self.call("BF.SCANDUMP from", cursor)
        self.assertTrue(self.call("DUMP to") == self.call("DUMP from"))

    def test_sketches_count_merge_and_saturate(self):
        for key in "abc":
            self.assertEqual(self.call(f"CMS.INITBYPROB {key} 0.001 0.01"), b"OK")
        self.assertEqual([self.call("CMS.INCRBY a x 5 y 1 x 1"), self.call("CMS.INCRBY b x 2")], [[5, 1, 6], [2]])
        self.call("EXPIRE b 999")
        self.assertEqual(self.call("CMS.MERGE b 3 a b c WEIGHTS 2 -1 7"), b"OK")
        self.assertEqual([self.call("CMS.QUERY b x y z"), self.call("CMS.INFO b")[1::2]], [[10, 2, 0], [2000, 7, 12]])
        self.assertGreater(self.call("TTL b"), 900)
        self.assertEqual(self.call("CMS.INCRBY a x", 2**40), ["CMS: INCRBY overflow"])
        self.assertEqual(self.call("CMS.MERGE c 2 a b"), "CMS: MERGE overflow")

    def test_bad_input_changes_nothing(self):
        for line in ("SET s x", "BF.ADD f x", "CMS.INITBYDIM c 9 2", "CMS.INITBYDIM d 8 2"):
            self.call(line)
        before = [self.call("DUMP", key) for key in "sfcdn"]
        lines = """BF.RESERVE f 0.1 9; BF.RESERVE n 0 9; BF.RESERVE n 1 9; BF.RESERVE n nan 9; BF.RESERVE n 0.1 0;
            BF.RESERVE n 0.1 9 EXPANSION; BF.RESERVE n 0.1 9 EXPANSION -1; BF.RESERVE n 0.1 9 EXPANSION 2 NONSCALING;
            BF.INSERT n NOCREATE ITEMS a; BF.INSERT n CAPACITY 5 ITEMS; BF.INSERT n WHAT ITEMS a; BF.ADD s x; BF.INFO n;
            BF.INFO f WHAT; BF.LOADCHUNK n 1 short; BF.LOADCHUNK f 9999 x; BF.LOADCHUNK f 146 xx; BF.LOADCHUNK f 1 x;
            GET f; CMS.INITBYDIM c 1 1; CMS.INITBYDIM n 0 1; CMS.INITBYPROB n 1e-300 0.1; CMS.INITBYPROB n 0.1 1;
            CMS.INCRBY n x 1; CMS.INCRBY c x 1 y -1; CMS.INCRBY c x 1 y; CMS.QUERY f x; CMS.MERGE c 1 d;
            CMS.MERGE c 1 n; CMS.MERGE c 1 s; CMS.MERGE c 0 c; CMS.MERGE c 2 c; CMS.MERGE c x c;
            CMS.MERGE c 1 c WEIGHTS"""
        for line in lines.split(";"):
            self.assertIsInstance(self.call(line), wire.ReplyError, line)
        self.assertEqual([self.call("DUMP", key) for key in "sfcdn"], before)
        self.assertEqual([self.call(line) for line in ("BF.EXISTS s x", "BF.MEXISTS n x", "BF.CARD n")], [0, [0], 0])

    def test_resp3_and_scripts(self):
        with self.server.connect(protocol=3) as connection:
            self.assertIs(connection.call("BF.ADD", "f", "x"), True)
            self.assertEqual(connection.call("BF.INFO", "f", "ITEMS"), {b"Number of items inserted": 1})
        script = "redis.call('BF.ADD', KEYS[2], 'y') return redis.call('BF.MADD', KEYS[1], 'x', 'y', 'y')"
        self.assertEqual([self.call("EVAL", script, 2, "f", "g"), self.call("BF.EXISTS g y")], [[0, 1, 0], 1])

    def test_the_clients_of_redis_py(self):
        client = self.enterContext(redis.Redis("127.0.0.1", self.server.port))
        filters, sketches = client.bf(), client.cms()
        self.assertTrue(filters.create("f", 0.001, 50, expansion=4))
        self.assertEqual([filters.madd("f", "a", "b"), filters.mexists("f", "a", "c")], [[1, 1], [1, 0]])
        self.assertEqual((filters.info("f").insertedNum, filters.info("f").expansionRate), (2, 4))
        self.assertTrue(sketches.initbydim("c", 100, 4))
        self.assertEqual([sketches.incrby("c", ["a"], [3]), sketches.info("c").count], [[3], 3])


if __name__ == "__main__":
    compat_case.main()
