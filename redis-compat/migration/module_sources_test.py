#!/usr/bin/env python3
"""Moving in from a Redis or Valkey with modules: their values load or leave the old keys alone, their commands keep
their meaning or are counted, and their configuration does not stop the start. The masters are mocks."""

import json
import math
import pathlib
import struct
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import server as server_module
from harness.mock_server import REDIS_7, REDIS_8, VALKEY, MockMaster, MockServer, encoded
from harness.replication_case import ReplicationCase, call, url
from harness.waiting import wait_until
from search.saved_indexes import module_key, rdb

PRICES = [{"price": 5}, {"price": 6}, {}]


def full_bloom_filter(key, size):
    """A filter of one layer whose `size` bytes have all bits set, as RedisBloom saves it."""
    error = 0.0005
    bits_per_item = -math.log(error) / math.log(2) ** 2
    layer = [int(8 * size / bits_per_item), error, 11, bits_per_item, 8 * size, 0, b"\xff" * size, 7]
    return module_key(key, "MBbloom--", 4, 7, 1, 5, 2, layer)


def series(key, version):
    """A series with the sample (10, 1.5), as RedisTimeSeries saves it from version 3 of its format on."""
    settings = [key, 0, 4096, 1, 10, 1.5, 1, 0, 0, [0, 0.0] * (version >= 8)]
    return module_key(key, "TSDB-TYPE", version, settings, 0, 0, 1, 10, 1, 16, struct.pack("<Qd", 10, 1.5))


def sketch(key):
    """A count-min sketch with one counter of four bytes, as Redis 8.12 saves it."""
    return module_key(key, "CMSk-TYPE", 1, 1, 1, 7, 4, struct.pack("<I", 7))


def payload(saved_key, name):
    """Returns the DUMP payload for a key of an RDB file whose name is short."""
    value = saved_key[:1] + saved_key[2 + len(name):] + b"\x09\0"
    checksum = 0
    for byte in value:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x95AC9329AC4BC9B5 if checksum & 1 else 0)
    return value + struct.pack("<Q", checksum)


OTHER_VERSIONS = {b"v5": series(b"v5", 5), b"v7": series(b"v7", 7), b"v8": series(b"v8", 8), b"cms": sketch(b"cms")}


class SourceCase(ReplicationCase):
    def follow(self, node, commands, dump=rdb(), identity=REDIS_8):
        """Returns when the node has applied the dump and the commands."""
        master = MockMaster(self, dump, [*commands, ("SET", "end", 1)], identity)
        self.assertEqual(call(node, "REPLICAOF", "127.0.0.1", master.port), b"OK")
        wait_until("the end of the stream", lambda: call(node, "GET", "end") == b"1", 120, details=node.log_tail)

    def left_out(self, node):
        return int(node.info("replication")["master_refused_commands"])

    def check_documents(self, node, identity, cases, left_out=0):
        """A case is a document, a command without its key, and the document afterwards."""
        commands = []
        for key, (before, line, _) in enumerate(cases):
            name, *words = line.split()
            commands += [("JSON.SET", key, "$", json.dumps(before)), (name, key, *words)]
        self.follow(node, commands, identity=identity)
        for key, (_, line, after) in enumerate(cases):
            self.assertEqual(json.loads(call(node, "JSON.GET", key) or "null"), after, line)
        wait_until("the count", lambda: self.left_out(node) >= left_out)
        self.assertEqual(self.left_out(node), left_out, node.log_tail())

    def check_valkey_json(self, node):
        self.check_documents(node, VALKEY, [
            (PRICES, "JSON.SET $[*].price 0", [{"price": 0}] * 3),
            ({"on": True, "name": "x", "n": 3, "list": [1]}, "JSON.CLEAR $.*",
             {"on": False, "name": "", "n": 0, "list": []}),
            ({"only": 1}, "JSON.DEL $.only", {}),
            ({"only": 1}, "JSON.DEL $", None),
            (PRICES, "JSON.DEL $[?(@.price==5)]", PRICES[1:]),
            (PRICES, "JSON.DEL $[?(@.price!=5)]", PRICES),
            (PRICES, "JSON.MSET $[*].price 0", PRICES),
        ], left_out=2)

    def check_a_value_that_cannot_be_loaded(self, nodes):
        call(nodes[0], "SET", "old", "kept")
        dump = rdb(after_keys=module_key(b"latin:1", "ReJSON-RL", 3, '"Zürich"'.encode("latin-1")))
        self.assertEqual(call(nodes[0], "REPLICAOF", "127.0.0.1", MockMaster(self, dump, []).port), b"OK")

        def logs():
            return "".join(node.log() for node in nodes)

        wait_until("the refusal", lambda: "cannot be loaded" in logs(), details=logs)
        self.assertRegex(logs(), "the key .*latin:1.* cannot be loaded.*UTF-8")
        for node in nodes:
            self.assertEqual((call(node, "GET", "old"), call(node, "DBSIZE")), (b"kept", 1))
        self.follow(nodes[0], [])
        self.assertEqual(call(nodes[0], "EXISTS", "old"), 0)


class OneNode(SourceCase):
    def test_a_value_that_cannot_be_loaded_leaves_the_old_keys(self):
        self.check_a_value_that_cannot_be_loaded([self.node(threads=2)])

    def test_the_json_commands_of_valkey_keep_their_meaning_or_are_counted(self):
        node = self.node(threads=2)
        self.check_valkey_json(node)
        call(node, "DYN.LEFTOUT", "RESET")
        self.assertEqual(call(node, "REPLICAOF", "NO", "ONE"), b"OK")
        self.assertEqual(call(node, "JSON.SET", "own", "$", '{"name":"x"}'), b"OK")
        self.assertEqual([call(node, name, "own", "$.name") for name in ("JSON.CLEAR", "JSON.DEL")], [0, 1])
        self.assertEqual(call(node, "EXISTS", "own"), 0)

    def check_other_versions(self, node):
        for key in ("v5", "v7", "v8"):
            self.assertEqual(call(node, "TS.RANGE", key, "-", "+"), [[10, b"1.5"]])
        self.assertEqual(call(node, "CMS.QUERY", "cms", "item"), [7])

    def test_series_and_sketches_of_other_versions_are_replicated(self):
        node = self.node()
        self.follow(node, [], rdb(before_keys=b"".join(OTHER_VERSIONS.values())))
        self.check_other_versions(node)
        self.assertEqual(self.left_out(node), 0)
        call(node, "REPLICAOF", "127.0.0.1", MockMaster(self, rdb(before_keys=series(b"new", 10)), []).port)
        wait_until("the refusal", lambda: "TSDB-TYPE has the unknown version 10" in node.log(), details=node.log_tail)
        self.check_other_versions(node)

    def test_series_and_sketches_of_other_versions_are_imported_and_compared(self):
        node, names, keys = self.node(), self.node(), dict(OTHER_VERSIONS)

        def answer(name, arguments):
            if name == "DUMP":
                return encoded(payload(keys[arguments[0]], arguments[0]))
            return encoded(call(names, name, *arguments))

        def run_tool(tool):
            for key in keys:
                call(names, "TS.CREATE", key)
            return subprocess.run([compat_case.binary(), tool, url(source), url(node)], text=True, timeout=60,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

        source = MockServer(self, answer)
        for tool in ("--import", "--compare"):
            done = run_tool(tool)
            self.assertEqual(done.returncode, 0, done.stdout)
        self.check_other_versions(node)
        keys[b"new"] = series(b"new", 10)
        done = run_tool("--import")
        self.assertEqual(done.returncode, 1)
        self.assertIn("its type TSDB-TYPE has the unknown version 10", done.stdout)

    def test_the_json_commands_of_redis_keep_their_meaning(self):
        for identity, emptied in ((REDIS_8, None), (REDIS_7, {})):
            self.check_documents(self.node(), identity, [
                (PRICES, "JSON.SET $[*].price 0", [{"price": 0}, {"price": 0}, {}]),
                ({"on": True, "name": "x", "n": 3}, "JSON.CLEAR $.*", {"on": True, "name": "x", "n": 0}),
                ({"only": 1}, "JSON.DEL $.only", emptied),
                (PRICES, "JSON.DEL $[?(@.price!=5)]", PRICES[:1]),
            ])

    def test_an_addition_that_failed_on_the_master_is_not_counted(self):
        node = self.node()
        additions = [("BF.ADD", "small", number) for number in range(20)]
        self.follow(node, [("BF.RESERVE", "small", 0.0001, 2, "NONSCALING"), *additions,
                           ("BF.MADD", "small", "a", "b"), ("GRAPH.QUERY", "graph", "CREATE (a)")])
        wait_until("the unknown command is counted", lambda: self.left_out(node) > 0)
        self.assertEqual((self.left_out(node), call(node, "BF.CARD", "small")), (1, 2), node.log_tail())

    def test_the_directives_and_categories_of_modules_are_accepted(self):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "redis.conf")
        file.write_text("search-timeout 1000\nsearch-on-timeout fail\nts-retention-policy 0\ncf-bucket-size 2\n"
                        "search.reader-threads 4\njson.max-path-limit 64\n"
                        "user app on nopass ~* +@all -@timeseries -@cuckoo -@topk -@tdigest -@array\n"
                        "user series on nopass ~* +@timeseries\n")
        node = self.node(config_file=file)
        self.assertEqual(call(node, "ACL", "DRYRUN", "app", "SET", "k", 1), b"OK")
        self.assertIn(b"no permissions", call(node, "ACL", "DRYRUN", "series", "SET", "k", 1))
        self.assertEqual(call(node, "ACL", "SETUSER", "late", "+@read", "-@topk"), b"OK")
        self.assertIn("Unknown command or category", call(node, "ACL", "SETUSER", "late", "-@timeserie"))
        file.write_text("searching-timeout 1000\n")
        self.assertRaises(server_module.ServerFailed, self.node, config_file=file)


class ThreeNodes(SourceCase):
    def test_a_value_that_cannot_be_loaded_leaves_the_old_keys(self):
        self.check_a_value_that_cannot_be_loaded(self.cluster().nodes)

    def test_the_json_commands_of_valkey_keep_their_meaning_or_are_counted(self):
        self.check_valkey_json(self.cluster(options=[("coordinators", "spread")]).nodes[0])


class LargeValues(SourceCase):
    def test_a_filter_above_128_mib_loads_and_survives_a_restart(self):
        node = self.node()
        self.follow(node, [], rdb(before_keys=full_bloom_filter(b"seen", 130 << 20)))
        self.assertEqual(self.left_out(node), 0)
        call(node, "REPLICAOF", "NO", "ONE")
        node.stop()
        node.start()
        self.assertEqual(set(call(node, "BF.MEXISTS", "seen", *range(1000))), {1})
        self.assertGreaterEqual(call(node, "BF.INFO", "seen", "SIZE")[0], 130 << 20)
        self.assertEqual((call(node, "BF.CARD", "seen"), call(node, "DBSIZE")), (7, 5))

    def test_such_a_filter_reaches_all_nodes_of_a_cluster(self):
        nodes = self.cluster().nodes
        self.follow(nodes[0], [], rdb(before_keys=full_bloom_filter(b"seen", 130 << 20)))
        self.assertEqual(self.left_out(nodes[0]), 0)
        call(nodes[0], "REPLICAOF", "NO", "ONE")
        for down in nodes:
            down.stop()
            other = next(node for node in nodes if node is not down)
            wait_until("the filter is read", lambda: call(other, "BF.CARD", "seen") == 7, 60)  # noqa: B023
            self.assertEqual(set(call(other, "BF.MEXISTS", "seen", *range(1000))), {1})
            down.start()


if __name__ == "__main__":
    compat_case.main()
