#!/usr/bin/env python3
"""The indexes of a Redis or Valkey come along with its files and its replication stream, or are counted as left out."""

import pathlib
import re
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module
from harness.mock_server import MockServer, encoded
from harness.replication_case import ReplicationCase, call, url
from harness.waiting import wait_until
from search import saved_indexes as saved
from search.saved_indexes import field, index, rdb, redisearch
from search.search_case import keys_of, pairs, run

NUMBER = field("n", saved.NUMERIC)
STREAM = b"".join(wire.encode(*line.split()) for line in (
    "SELECT 0", "_FT._CREATEIFNX gone SCHEMA n TAG", "FT._CREATEIFNX new SCHEMA t TEXT",
    "MULTI", "_FT._ALTERIFNX new SCHEMA ADD n TAG", "HSET k3 n 3", "EXEC",
    "_FT._CREATEIFNX sounds SCHEMA s TEXT PHONETIC dm:en",
    "_FT._DROPINDEXIFX gone _FORCEKEEPDOCS", "_FT._ALIASADDIFNX last new"))


def index_with_all_options(version):
    capacity, epsilon = ([1024], []) if version < 25 else ([], [0.01])
    fields = [
        field("t", saved.TEXT, 0, 2.5, options=saved.NOSTEM | saved.SORTABLE | saved.UNF, path="$.t"),
        field("$.a", saved.TAG, 7, b";", options=saved.SUFFIXES | saved.INDEXEMPTY),
        field("$.b", saved.TAG, 6, b"\0", options=saved.INDEXMISSING),
        field("$.h", saved.VECTOR, 6, 2, 1, 0, 3, 3, 1, 0, capacity, 5, 40, 10, epsilon, [1] * (version >= 27)),
        field("$.g", saved.GEO, options=saved.NOINDEX | saved.SORTABLE),
        field("$.f", saved.VECTOR, 8, 0, 0, 2, 2, 0, capacity, capacity)]
    return index(version, "j", fields, on="JSON", prefixes=["a", "b"], score=0.5, language=9, stop_words=[b"und"])


def valkey_schema(name, db=0):
    kinds = {"n": {2: {}}, "g": {3: {1: ";", 2: 1}}, "t": {4: {2: 1, 3: 2.0}}, "f": {1: {1: 2, 3: 1, 4: 1, 7: {}}},
             "h": {1: {1: 384, 3: 3, 4: 1, 6: {1: 5, 2: 40, 3: 10}}}}
    attributes = [{1: identifier.upper(), 2: identifier, 3: kind} for identifier, kind in kinds.items()]
    return {1: name, 2: ["k"], 3: 1, 6: attributes, 8: db, 11: ["a", "the"]}


def valkey_info(name, release):
    """The reply of valkey-search to FT.INFO in that release."""
    def vector(dimensions, metric, *algorithm):
        return ["VECTOR", "index", ["capacity", 10240, "dimensions", dimensions, "distance_metric", metric,
                                    "size", b"0", "data_type", "FLOAT32", "algorithm", ["name", *algorithm]]]

    is_new = release != "1.0"
    case = ["CASESENSITIVE", "1"] if is_new else ["CASESENSITIVE"]
    kinds = {"n": ["NUMERIC", "size", b"0"], "g": ["TAG", "SEPARATOR", ";", *case, "size", b"0"],
             "p": ["TAG", "SEPARATOR", ",", *["CASESENSITIVE", "0"] * is_new, "size", b"0"],
             "f": vector(2, "L2", "FLAT", "block_size", 1024),
             "h": vector(384, "COSINE", "HNSW", "m", 5, "ef_construction", 40, "ef_runtime", 10)}
    attributes = [["identifier", key, "attribute", key.upper(), *["user_indexed_memory", 0] * is_new, "type", *kind]
                  for key, kind in kinds.items()]
    return ["index_name", name, "index_definition", ["key_type", "HASH", "prefixes", ["k"], "default_score", b"1"],
            "attributes", attributes, "num_docs", b"0", "backfill_in_progress", b"0"]


def import_from(source_url, node):
    command = [compat_case.binary(), "--import", source_url, url(node)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    return done.returncode, done.stdout + done.stderr


class MovingIn(ReplicationCase):
    def load(self, contents, name="dump.rdb"):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), name)
        path.write_bytes(contents)
        subprocess.run(["redis-check-rdb", path], check=True, capture_output=True)
        return self.node(directory=path.parent, threads=2)

    def assert_indexes(self, node, names, left_out):
        self.assertEqual((run(node, "FT._LIST"), int(node.info("all")["left_out_commands"])), (names, left_out))

    def assert_definition(self, node, name, arguments):
        run(node, f"FT.CREATE expected {arguments}")
        found, expected = run(node, f"FT.INFO {name}"), run(node, "FT.INFO expected")
        self.assertEqual(found[2:8], expected[2:8])
        self.assertEqual(*(pairs(each).get("stopwords_list") for each in (found, expected)))

    def assert_stream_was_applied(self, node, left_out=1):
        self.assert_indexes(node, ["i", "new"], left_out)
        self.assertEqual((keys_of(node, "@n:[2 9]"), keys_of(node, "@n:{3}", "last")), (["k2", "k3"], ["k3"]))

    def test_a_dump_of_each_version_of_redisearch(self):
        for version in (23, 24, 25, 27):
            with self.subTest(version=version):
                node = self.load(rdb(redisearch(version, index_with_all_options(version),
                                                index(version, "i", [NUMBER], aliases=["one", "two"]))))
                self.assert_indexes(node, ["i", "j"], 0)
                self.assertEqual(keys_of(node, "@n:[1 2]", "two"), ["k1", "k2"])
                self.assert_definition(
                    node, "j", "ON JSON PREFIX 2 a b SCORE 0.5 LANGUAGE german STOPWORDS 1 und SCHEMA "
                    "$.t AS t TEXT WEIGHT 2.5 NOSTEM SORTABLE UNF "
                    "$.a TAG SEPARATOR ; CASESENSITIVE WITHSUFFIXTRIE INDEXEMPTY $.b TAG INDEXMISSING "
                    "$.h VECTOR HNSW 10 TYPE FLOAT16 DIM 3 DISTANCE_METRIC IP M 5 EF_CONSTRUCTION 40 "
                    "$.g GEO SORTABLE NOINDEX $.f VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE")

    def test_a_dump_of_valkey_search(self):
        node = self.load(rdb(after_keys=saved.valkey_search(valkey_schema("elsewhere", 1), valkey_schema("i"))))
        self.assert_indexes(node, ["i"], 1)
        self.assertEqual(keys_of(node, "@N:[1 2]"), ["k1", "k2"])
        self.assert_definition(
            node, "i", "PREFIX 1 k STOPWORDS 2 a the SCHEMA n AS N NUMERIC g AS G TAG SEPARATOR ; CASESENSITIVE "
            "t AS T TEXT WEIGHT 2 NOSTEM f AS F VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 "
            "h AS H VECTOR HNSW 10 TYPE FLOAT32 DIM 384 DISTANCE_METRIC COSINE M 5 EF_CONSTRUCTION 40")

    def test_an_import_from_valkey_search(self):
        for release in ("1.0", "1.2"):
            replies = {"HELLO": [b"server", b"valkey", b"mode", b"standalone"], "INFO": b"# Keyspace\r\n",
                       "SCAN": [b"0", []], "FUNCTION": [], "FT._LIST": ["i"], "FT.INFO": valkey_info("i", release)}
            with self.subTest(release=release):
                source, node = MockServer(self, lambda name, _: encoded(replies.get(name, "OK"))), self.node()
                status, said = import_from(url(source), node)
                self.assertEqual(status, 0, said)
                self.assert_definition(
                    node, "i", "PREFIX 1 k SCHEMA n AS N NUMERIC g AS G TAG SEPARATOR ; CASESENSITIVE p AS P TAG "
                    "f AS F VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 "
                    "h AS H VECTOR HNSW 10 TYPE FLOAT32 DIM 384 DISTANCE_METRIC COSINE M 5 EF_CONSTRUCTION 40")

    def test_an_import_keeps_filters_and_the_surfaces_of_shapes(self):
        source, target, arguments = self.node(), self.node(), "FILTER @n>1 SCHEMA a GEOSHAPE FLAT b GEOSHAPE"
        run(source, f"FT.CREATE i {arguments}")
        status, said = import_from(url(source), target)
        self.assertEqual(status, 0, said)
        self.assert_definition(target, "i", arguments)

    def test_an_import_copies_synonyms_and_a_comparison_finds_what_differs(self):
        def compare(*options):
            done = subprocess.run([compat_case.binary(), "--compare", url(source), url(target), *options],
                                  capture_output=True, text=True, check=False)
            return done.returncode, re.findall(r'Differs: the search index "(\w+)"', done.stdout + done.stderr)

        source, target = self.node(), self.node()
        run(source, "FT.CREATE i SCHEMA t TEXT", "FT.SYNUPDATE i g car auto", "HSET k t car",
            "FT.CREATE j SCHEMA n TAG", "FT.CREATE p PREFIX 1 a SCHEMA n TAG")
        self.assertEqual(import_from(url(source), target)[0], 0)
        self.assertEqual((keys_of(target, "auto"), compare()), (["k"], (0, [])))
        run(target, "FT.SYNUPDATE i g wagon", "FT.DROPINDEX j", "FT.DROPINDEX p", "FT.CREATE p PREFIX 1 b SCHEMA n TAG",
            "FT.CREATE x SCHEMA n TAG")
        self.assertEqual((compare(), compare("--match", "*")), ((1, ["i", "j", "p", "x"]), (0, [])))

    def test_an_import_that_may_not_list_the_indexes_says_so_and_copies_the_keys(self):
        source, target = self.node(), self.node()
        run(source, "FT.CREATE i SCHEMA n TAG", "HSET k n 1", "ACL SETUSER reader on >secret ~* +@all -ft._list")
        status, said = import_from(url(source, "reader:secret@"), target)
        self.assertEqual((status, "FT._LIST" in said), (0, True), said)
        self.assertEqual((run(target, "FT._LIST"), run(target, "HGET k n")), ([], "1"))
        run(source, "ACL SETUSER reader +ft._list -ft.info")
        status, said = import_from(url(source, "reader:secret@"), target)
        self.assertEqual((status, "NOPERM" in said), (1, True), said)

    def test_unsupported_options_are_counted_and_logged(self):
        node = self.load(rdb(redisearch(
            25, index(25, "filtered", [NUMBER], condition="@n > 1"), index(25, "shapes", [field("s", saved.SHAPE, 1)]),
            index(25, "sounds", [field("t", saved.TEXT, 0, 1.0, options=saved.PHONETIC)]),
            index(25, "synonyms", [NUMBER], synonyms=[["car", saved.counted(["group"])]]), index(25, "i", [NUMBER]))))
        self.assert_indexes(node, ["filtered", "i", "shapes", "synonyms"], 1)
        self.assertEqual(run(node, "FT.SYNDUMP synonyms"), ["car", ["group"]])
        self.assertEqual(keys_of(node, "@n:[0 2]", "filtered"), ["k2"])
        self.assertRegex(node.log_tail(), '"sounds" was refused: .*PHONETIC')
        self.assert_definition(node, "shapes", "SCHEMA s GEOSHAPE SPHERICAL")

    def test_an_unknown_format_is_counted_and_the_keys_are_loaded(self):
        for data, left_out in ((redisearch(99, index(25, "i", [NUMBER]), [index(25, "j", [NUMBER]), "more"]), 2),
                               (redisearch(17, index(17, "i", [NUMBER])), 1), (redisearch(17), 0),
                               (redisearch(25, index(25, "i", [NUMBER], aliases=["a" * 2**20] * 9)), 1),
                               (saved.module_data("Vk-Search", 1, 0, 1, b"\x1a\x7fshort"), 1)):
            node = self.load(rdb(data))
            self.assert_indexes(node, [], left_out)
            self.assertEqual(call(node, "DBSIZE"), 3)

    def test_an_append_only_file(self):
        self.assert_stream_was_applied(self.load(rdb(redisearch(25, index(25, "i", [NUMBER]))) + STREAM,
                                                 "appendonly.aof"))

    def follow(self, nodes):
        """Plays a master until the nodes have applied its dump and STREAM."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", server_module.free_port())))
        listener.settimeout(30)
        run(nodes[0], "FT.CREATE replaced SCHEMA n TAG", ("REPLICAOF", *listener.getsockname()))
        link = self.enterContext(listener.accept()[0])
        while b"PSYNC" not in link.recv(4096):
            link.sendall(b"+OK\r\n")
        dump = rdb(redisearch(25, index(25, "i", [NUMBER])))
        link.sendall(b"+FULLRESYNC %s 0\r\n$%d\r\n%s%s" % (b"a" * 40, len(dump), dump, STREAM))
        for node in nodes:
            wait_until("the stream is applied", lambda: call(node, "FT.SEARCH", "last", "*", "LIMIT", 0, 0) == [4]
                       and node.info("all")["left_out_commands"] != "0", details=node.log_tail)
            self.assert_stream_was_applied(node)
        return link

    def test_a_follower_finds_no_key_that_its_master_has_yet_to_expire(self):
        node = self.node(threads=4)
        link = self.follow([node])
        link.sendall(b"".join(wire.encode("PEXPIREAT", f"k{n}", 1) for n in range(4)))
        link.sendall(wire.encode("HSET", "e", "n", 9))
        wait_until("the last write is applied", lambda: keys_of(node, "@n:[9 9]"))
        self.assertEqual(keys_of(node, "*"), ["e"])

    def test_a_node_follows_a_master_and_restarts(self):
        node = self.node()
        self.follow([node])
        run(node, "DYN.LEFTOUT RESET")
        run(node, "REPLICAOF NO ONE")
        node.kill()
        self.assert_stream_was_applied(node.start(), left_out=0)

    def test_a_cluster_follows_a_master(self):
        self.follow(self.cluster().nodes)


if __name__ == "__main__":
    compat_case.main()
