#!/usr/bin/env python3
"""JSON documents, Bloom filters and count-min sketches in storage, replication, backups and linked regions.

json_test.py and sketches_test.py check the replies of their commands."""

import json
import pathlib
import random
import shutil
import struct
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from commands.json_model import Model, customer, text
from harness import compat_case, regions, wire
from harness.region_case import RegionCase
from harness.replication_case import call
from harness.waiting import wait_until


def cbor_payload(cbor):
    """The DUMP payload of a document in version 4 of the format."""
    value = bytes.fromhex("07 81 45e25238df912c04 05 80") + struct.pack(">I", len(cbor)) + cbor + b"\0\x0c\0"
    checksum = 0
    for byte in value:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x95AC9329AC4BC9B5 if checksum & 1 else 0)
    return value + struct.pack("<Q", checksum)


class ModuleCase(RegionCase):
    def write(self, server, commands):
        with server.connect() as connection:
            replies = connection.pipeline([each.split() if isinstance(each, str) else each for each in commands])
        self.assertEqual([reply for reply in replies if isinstance(reply, wire.ReplyError)], [])
        return replies

    def fill(self, server):
        self.models = [Model("small", 1), Model("large", 2, padding=700_000), Model("medium", 3, padding=20_000)]
        self.items = 0
        self.write(server, [*(model.create() for model in self.models), "BF.RESERVE filter 0.01 500000",
                            "CMS.INITBYDIM sketch 200 3", "EXPIRE medium 9999"])

    def change(self, server, rounds):
        for _ in range(rounds):
            self.items += 1
            self.write(server, [*(model.change() for model in self.models * 5), f"BF.ADD filter {self.items}",
                                f"BF.ADD growing {self.items}", f"CMS.INCRBY sketch all 1 {self.items % 5} 2"])

    def check(self, server, in_order=True):
        for model in self.models:
            found = call(server, "JSON.GET", model.key).decode()
            self.assertTrue(found == text(model.root) if in_order else json.loads(found) == model.root, model.key)
        for key in ("filter", "growing"):
            self.assertEqual(set(call(server, "BF.MEXISTS", key, *range(1, self.items + 1))), {1})
        self.assertEqual(self.write(server, ["BF.CARD filter", "CMS.QUERY sketch all"]), [self.items, [self.items]])
        self.assertGreater(call(server, "TTL", "medium"), 9000)

    def check_follower_and_backup(self, master):
        follower, restored = self.node(), self.node()
        self.fill(master)
        call(follower, "REPLICAOF", "127.0.0.1", master.port)
        backup = Backup(self, master)
        self.change(master, 30)
        wait_until("the follower is equal", lambda: regions.differences(master, follower) == "")
        backup.next_second()
        before = int(master.info("replication")["master_repl_offset"])
        self.change(master, 120)
        wait_until("the follower is equal", lambda: regions.differences(master, follower) == "")
        self.assertLess(int(master.info("replication")["master_repl_offset"]) - before, 3_000_000, "only changes")
        self.check(follower, in_order=False)
        backup.next_second()
        self.assertEqual(backup.restore(restored)[0], 0)
        self.assertEqual(regions.differences(master, restored), "")


class LoneNode(ModuleCase):
    def test_values_survive_compression_a_kill_and_a_stop(self):
        node = self.node(threads=2, options=[("value-compression", "always"), ("value-compression-delay", "0")])
        self.fill(node)
        for end in (node.stop, node.kill, node.stop):
            wait_until("a document is compressed", lambda: self.items or call(node, "MEMORY", "USAGE", "medium") < 9000)
            self.change(node, 60)
            end()
            self.check(node.start())

    def test_a_follower_and_a_backup_get_the_changes(self):
        self.check_follower_and_backup(self.node())

    def test_a_dump_loads_here_and_without_these_keys_in_a_plain_redis(self):
        def load(binary):
            self.write(node, ["SAVE"])
            directory = self.enterContext(tempfile.TemporaryDirectory())
            shutil.copy(pathlib.Path(node.directory) / "dump.rdb", directory)
            return self.start(binary, directory=directory, options=[("appendonly", "no")])

        node = self.node(threads=2)
        self.fill(node)
        self.change(node, 10)
        self.write(node, ["SET plain 1 EX 999", "HSET hash f v"])
        self.check(load(compat_case.binary()))
        self.write(node, ["CONFIG SET rdb-module-keys no"])
        self.assertCountEqual(call(load("redis-server"), "KEYS", "*"), [b"plain", b"hash"])
        self.assertIn("leaves out 6 keys", node.log())

    def test_documents_are_demoted_or_evicted_when_memory_is_short(self):
        for policy, counter in (("noeviction", "demoted_keys"), ("allkeys-lru", "evicted_keys")):
            node = self.node(maxmemory="4mb", options=[("maxmemory-policy", policy)])
            for first in range(0, 1500, 100):
                self.write(node, [("JSON.SET", n, "$", text({"n": n, "noise": random.Random(n).randbytes(4000).hex()}))
                                  for n in range(first, first + 100)])
            self.assertGreater(int(node.info("all")[counter]), 0)
            found = call(node, "JSON.MGET", *range(0, 1500, 10), "n")
            self.assertTrue(all(value in (None, b"%d" % (10 * i)) for i, value in enumerate(found)))
            self.assertEqual(None in found, policy != "noeviction")

    def test_patches_and_removed_values_do_not_accumulate(self):
        node = self.node()
        self.write(node, [("JSON.SET", "k", "$", text({"a": [], "old": [customer(n) for n in range(200)]})),
                          "JSON.DEL k $.old", *["JSON.ARRAPPEND k $.a 1"] * 2000])
        self.assertLess(call(node, "MEMORY", "USAGE", "k"), 30_000)
        self.assertEqual(self.write(node, ["JSON.ARRTRIM k $.a 5 6", "JSON.GET k"]), [[2], b'{"a":[1,1]}'])

    def test_numbers_come_back_exactly(self):
        node, choose = self.node(), random.Random(1)
        numbers = [choose.uniform(-1, 1) * 10.0 ** choose.randint(-30, 30) for _ in range(3000)]
        numbers += [5e-324, 1.7976931348623157e308, -0.0, 1.0, 1e15, 1e16, -2**63, 2**64 - 1]
        found = self.write(node, [("JSON.SET", "k", "$", text(numbers)), "JSON.GET k"])[1]
        self.assertEqual(repr(json.loads(found)), repr(numbers))
        found = self.write(node, [f'JSON.SET k $ {{"a":1,"{10**20}":{10**20},"a":1.50E-7}}', "JSON.GET k"])[1]
        self.assertEqual(found.decode(), f'{{"a":1.5e-7,"{10**20}":1e20}}')
        for given, canonical in (("1.50", "1.5"), ("0.000001", "1e-6"), ("1e2", "100.0"), ("-0.25", "-0.25"),
                                 ("0.10000000000000001", "0.1"), (' "\\u0041\\/"', '"A/"'), ("10 ", "10")):
            found = self.write(node, [("JSON.SET", "k", "$", f'["a",{given},"b"]'), "JSON.GET k"])[1]
            self.assertEqual(found.decode(), f'["a",{canonical},"b"]')

    def test_a_document_in_cbor_loads(self):
        node = self.node()
        cbor = bytes.fromhex("a3 6161 86 01 3903e7 f93e00 f5 f6 62220a 6162 d84d44 ffff0001 6163 d85544 9a99993e")
        self.assertEqual(self.write(node, [("RESTORE", "k", 0, cbor_payload(cbor)), "JSON.GET k"])[1],
                         b'{"a":[1,-1000,1.5,true,null,"\\"\\n"],"b":[-1,256],"c":[0.3]}')
        for bad in (cbor[:-1], cbor + b"\0", b"\x81" * 9999 + b"\0", b"\x9b" + b"\xff" * 8, b"\xa1\1\1", b"\x61\xff"):
            self.assertEqual(call(node, "RESTORE", "bad", 0, cbor_payload(bad)), "ERR Bad data format")

    def test_input_beyond_a_limit_is_refused(self):
        node = self.node()
        deep = "[" * 128 + "]" * 128
        self.write(node, [f"JSON.SET k $ {deep}"])
        for command, error in {
            f"JSON.SET k $ [{deep}]": "128 levels", f"JSON.ARRAPPEND k ${'[0]' * 127} []": "128 levels",
            f'JSON.SET k $ "{"x" * (64 << 20)}"': "64 MiB", "JSON.GET k $..*..*..*..*..*": "too expensive",
            f"JSON.GET k $[?{'(' * 999}@{')' * 999}]": "32 nested", f"JSON.DEL k ${'.a' * 40_000}": "64 KiB",
            "BF.RESERVE b 0.0001 1000000000": "512 MiB", "CMS.INITBYDIM c 4294967296 4294967296": "512 MiB",
        }.items():
            self.assertIn(error, call(node, *command.split()))
        self.assertEqual(self.write(node, ["JSON.GET k", "DBSIZE"]), [deep.encode(), 1])

    def test_a_short_path_cannot_multiply_the_work_on_a_patch(self):
        node, zeros = self.node(), text([0] * 20_000)
        self.write(node, ["JSON.SET k $ [{}]", f"JSON.SET k $[0].{'n' * 60_000} [{zeros}]", "CMS.INITBYDIM c 999999 9"])
        often = f"$[{','.join('0' * 1000)}]"
        for command in (f"TYPE k {often}[{','.join('*' * 1000)}]", f"TYPE k $[?{'&&'.join(['@==@'] * 5000)}]",
                        f"ARRINDEX k {often}.* {zeros}"):
            self.assertIn("too expensive", call(node, *f"JSON.{command}".split()))
        self.assertIn("512 MiB", call(node, "CMS.MERGE", "c", 99, *"c" * 99))

    def test_nested_matches_and_repeated_keys(self):
        node = self.node(threads=3)
        self.write(node, [("JSON.SET", "k", "$", text({"a": [{"a": [1, 2]}] + [0] * 2000})), "JSON.ARRTRIM k $..a 0 0"])
        self.assertEqual(call(node, "JSON.GET", "k"), b'{"a":[{"a":[1]}]}')
        for key in "abcdef":
            replies = self.write(node, [f'JSON.SET {key} $ {{"a":[1]}}',
                                        f"JSON.MSET k $ 1 {key} a [] {key} a[0] 2 {key} z 3", f"JSON.GET {key}"])
            self.assertEqual(replies, [b"OK", b"OK", b'{"a":[],"z":3}'])

    def test_modules_categories_and_events(self):
        node = self.node(options=[("notify-keyspace-events", "Kd")])
        self.assertEqual([module[1] for module in call(node, "MODULE", "LIST")],
                         [b"ReJSON", b"bf", b"search", b"vectorset", b"timeseries"])
        self.assertIn(b"module:name=bf,ver=80800", call(node, "INFO", "modules"))
        self.write(node, ["ACL SETUSER u on nopass ~* +@json +@bloom"])
        listener, user = (self.enterContext(node.connect()) for _ in range(2))
        listener.call("PSUBSCRIBE", "*")
        replies = user.pipeline([("AUTH", "u", "x"), ("JSON.SET", "k", "$", "[1]"), ("JSON.FORGET", "k", "$[0]"),
                                 ("BF.ADD", "b", 1), ("CMS.INFO", "c")])
        self.assertRegex(replies[-1], "^NOPERM")
        self.assertEqual([listener.read()[3] for _ in range(3)], [b"json.set", b"json.del", b"bf.add"])


class Cluster(ModuleCase):
    def test_a_follower_and_a_backup_get_the_changes(self):
        self.check_follower_and_backup(self.cluster().nodes[0])

    def test_values_survive_transactions_a_failover_and_a_join(self):
        cluster = self.cluster()
        self.fill(cluster)
        for node in cluster.nodes[:2]:
            other = cluster.nodes[2]
            self.write(other, ["MULTI", *(model.change() for model in self.models * 20), "EXEC"])
            node.stop()
            self.change(other, 30)
            node.start()
            wait_until("all are healthy", lambda: all(of.info("all")["members_healthy"] == "3" for of in cluster.nodes))
        for key in ("large", "filter", "sketch"):
            self.write(cluster, [f"RENAME {key} moved", f"COPY moved {key}"])
        cluster.join()
        for node in cluster.nodes:
            self.check(node)


class Regions(ModuleCase):
    def setUp(self):
        self.sites = self.region("eu"), self.region("us")
        self.eu, self.us = (site.node() for site in self.sites)

    def diverge(self, common, in_eu, in_us):
        self.write(self.eu, common)
        regions.link(*self.sites)
        regions.cut(*self.sites)
        self.write(self.eu, in_eu)
        self.write(self.us, in_us)
        self.assert_equal_regions(*self.sites)

    def test_documents_merge_by_path(self):
        start = '{"a":1,"n":10,"list":[1,2,3],"inner":{"x":1}}'
        self.diverge(
            [f"JSON.SET {key} $ {start}" for key in ("k", "deleted", "replaced")],
            ["JSON.SET k $.a 2", "JSON.NUMINCRBY k $.n 5", 'JSON.ARRINSERT k $.list 1 "eu"', "JSON.ARRPOP k $.list 0",
             "JSON.SET k $.inner {}", "DEL deleted", f"JSON.SET replaced $ {start}", "JSON.SET new $ {} NX",
             "JSON.SET new $.eu []", *["JSON.ARRAPPEND new $.eu 1"] * 99],
            ["JSON.SET k $.b 3", "JSON.NUMINCRBY k $.n -2", 'JSON.ARRAPPEND k $.list "us"', "JSON.SET k $.list[1] 20",
             "JSON.SET k $.inner.y 2", "JSON.SET deleted $.a 2", "JSON.NUMINCRBY replaced $.n 1",
             "JSON.SET new $ {} NX", "JSON.SET new $.us 1"])
        for node in (self.eu, self.us):
            self.assertEqual(call(node, "JSON.MGET", "k", "deleted", "replaced", "."),
                             [b'{"a":2,"n":13,"list":["eu",20,3,"us"],"inner":{},"b":3}', None, start.encode()])
            self.assertEqual(json.loads(call(node, "JSON.GET", "new")), {"eu": [1] * 99, "us": 1})
            wait_until("the patch without a document is gone", lambda: call(node, "DBSIZE") == 3)
        self.assertEqual(self.write(self.us, ["JSON.SET deleted $ [] NX", "TTL deleted"]), [b"OK", -1])

    def test_a_patch_does_not_affect_the_value_that_has_replaced_its_document(self):
        keys = ("renamed", "string", "hash")
        self.diverge([*(f"JSON.SET {key} $ [1,2,3]" for key in keys), "JSON.SET next $ []"],
                     ["RENAME next renamed", "SET string v", "DEL hash", "HSET hash f v"],
                     [f"JSON.ARRPOP {key}" for key in keys])
        self.assertEqual(self.write(self.us, ["JSON.ARRLEN renamed", "GET string", "HGETALL hash"]),
                         [0, b"v", [b"f", b"v"]])

    def test_random_changes_converge_also_on_a_follower(self):
        follower = self.node()
        call(follower, "REPLICAOF", "127.0.0.1", self.eu.port)
        one, other = Model("k", 1), Model("k", 1)
        other.random.seed(2)
        self.diverge([one.create()], [one.change() for _ in range(300)], [other.change() for _ in range(300)])
        other.root = json.loads(call(self.us, "JSON.GET", "k"))
        for _ in range(60):
            self.write(self.us, [*(other.change() for _ in range(5)), "DYN.WAIT 1 20000"])
        self.assertEqual(call(self.eu, "JSON.GET", "k").decode(), text(other.root))
        wait_until("the follower is equal", lambda: regions.differences(self.eu, follower) == "")

    def test_filters_miss_no_item_and_counts_add_up(self):
        def writes(items):
            return [*(("BF.MADD", key, *items) for key in ("shared", "new", "unlike")), "CMS.INCRBY sketch x 5",
                    "CMS.INITBYDIM fresh 50 3", "CMS.INCRBY fresh x 2"]

        self.diverge(["BF.RESERVE shared 0.00001 5000", "CMS.INITBYDIM sketch 50 3", "CMS.INCRBY sketch x 1"],
                     ["BF.RESERVE unlike 0.001 40", *writes(range(500))], writes(range(500, 800)))
        self.write(self.us, ["COPY shared copy", ("RESTORE", "restored", 0, call(self.eu, "DUMP", "unlike")),
                             "BF.ADD shared more"])
        for key in ("shared", "new", "unlike", "copy", "restored"):
            self.assertEqual(set(call(self.us, "BF.MEXISTS", key, *range(800))), {1}, key)
        self.assertEqual(self.write(self.us, ["BF.CARD shared", "CMS.QUERY sketch x", "CMS.QUERY fresh x"]),
                         [801, [11], [4]])


if __name__ == "__main__":
    compat_case.main()
