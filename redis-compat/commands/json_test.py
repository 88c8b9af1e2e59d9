#!/usr/bin/env python3
"""The JSON.* commands of Redis 8.8. The expected replies were not recorded from a running Redis."""

import json
import pathlib
import random
import re
import sys

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.wire import ReplyError

OK = b"OK"
ERROR = re.compile("^(?!ERR unknown command)")
ARITY = re.compile("^ERR wrong number of arguments")
NO_KEY = re.compile("^ERR could not perform this operation on a key that doesn't exist$")
NO_PATH = re.compile("^ERR Path .*does not exist")
NOT_ROOT = re.compile("^ERR new objects must be created at the root$")
WRONG_TYPE = re.compile("^WRONGTYPE|wrong Redis type")

DOCUMENT = b'{"n":4,"s":"elm","b":true,"a":[5,6,7,6],"o":{"n":1.5,"s":null,"a":[]}}'

# Each row is a command that leaves DOCUMENT in k unchanged, its reply and, if different, its RESP3 reply.
READS = [
    ("GET k", DOCUMENT), ("GET k $", b"[%b]" % DOCUMENT), ("GET k $..n", b"[4,1.5]"), ("GET k ..n", b"4"),
    ("GET k o.n", b"1.5"), ("GET k ['a'][-2]", b"7"), ("GET k NOESCAPE s", b'"elm"'),
    ("GET k FORMAT STRING $.n", b"[4]"), ("GET k FORMAT EXPAND $.n", ERROR),
    ("GET k $.x", b"[]"), ("GET k x", NO_PATH), ("GET k n x", NO_PATH), ("GET none $", None),
    ("GET k INDENT > NEWLINE | SPACE _ o", b'{|>"n":_1.5,|>"s":_null,|>"a":_[]|}'),
    ("GET k $.a[1:3]", b"[6,7]"), ("GET k $.a[::2]", b"[5,7]"), ("GET k $.a[-2:]", b"[7,6]"),
    ("GET k $.a[2,0,9]", b"[7,5]"), ("GET k $['b','n']", b"[true,4]"), ("GET k $.o.*", b"[1.5,null,[]]"),
    ("MGET k none k $.n", [b"[4]", None, b"[4]"]), ("MGET k n", [b"4"]), ("MGET k x", [None]),
    ("TYPE k", b"object", [b"object"]), ("TYPE k x", None, [None]), ("TYPE none $", None, [None]),
    ("TYPE k $.o.*", [b"number", b"null", b"array"], [[b"number", b"null", b"array"]]),
    ("TYPE k n", b"integer", [b"integer"]), ("TYPE k b", b"boolean", [b"boolean"]),
    ("STRLEN k $..s", [3, None]), ("STRLEN k s", 3), ("STRLEN k n", ERROR), ("STRLEN none", None),
    ("ARRLEN k $..a", [4, 0]), ("ARRLEN k ..a", 4), ("ARRLEN k $.x", []), ("ARRLEN k x", NO_PATH),
    ("ARRLEN none", None), ("ARRLEN none $", NO_KEY), ("STRLEN none $", NO_KEY),
    ("ARRINDEX k $..a 6", [1, -1]), ("ARRINDEX k a 6 2", 3), ("ARRINDEX k a 7 0 2", -1),
    ("ARRINDEX k a 6 -1 0", 3), ("ARRINDEX k $.n 4", [None]), ("ARRINDEX none $ 4", ERROR),
    ("OBJKEYS k o", [b"n", b"s", b"a"]), ("OBJKEYS k $['o','n']", [[b"n", b"s", b"a"], None]),
    ("OBJKEYS k x", None), ("OBJKEYS k n", ERROR), ("OBJKEYS none", None), ("OBJKEYS none $", NO_KEY),
    ("OBJLEN k", 5), ("OBJLEN k $.o", [3]), ("OBJLEN k x", None), ("OBJLEN k n", ERROR), ("OBJLEN none", None),
    ("RESP k $.a", [[b"[", 5, 6, 7, 6]]), ("RESP k b", b"true"), ("RESP none", None),
    ("RESP k o", [b"{", b"n", b"1.5", b"s", None, b"a", [b"["]], [b"{", b"n", 1.5, b"s", None, b"a", [b"["]]),
    ("DEBUG MEMORY none", 0), ("DEBUG OTHER k", ERROR),
]
REFUSED = [
    ("SET k $ 1 NX", None), ("SET k $.n 1 NX", None), ("SET k $.x 1 XX", None), ("SET none $ 1 XX", None),
    ("SET k $.x.y 1", None), ("SET k $.a[4] 1", ERROR), ("SET k $..x 1", ERROR), ("SET k $ 1 NX XX", ERROR),
    ("SET none $.x 1", NOT_ROOT), ("MERGE none x 1", NOT_ROOT), ("MSET k n 1 none x 1", NOT_ROOT),
    ("SET k $ [0.5] FPHA FP8", ERROR), ("MSET k n 1 none $ {", ERROR),
    ("SET k $", ARITY), ("GET", ARITY), ("MGET k", ARITY), ("MSET k $ 1 none", ARITY), ("ARRINSERT k a 0", ARITY),
    ("DEL k $.x", 0), ("DEL none", 0), ("CLEAR k $.s", 0), ("TOGGLE k n", NO_PATH), ("TOGGLE k $.n", [None]),
    ("NUMINCRBY k s 1", NO_PATH, [None]), ("NUMINCRBY k $.x 1", b"[]", []), ("NUMINCRBY k n true", ERROR),
    ("NUMINCRBY k n 9223372036854775807", ERROR), ("NUMMULTBY k n 1e308", ERROR),
    ("STRAPPEND k s 1", ERROR), ('STRAPPEND k n "x"', NO_PATH), ("ARRAPPEND k a 1 [", ERROR),
    ("ARRINSERT k a 5 1", ERROR), ("ARRINSERT k a -5 1", ERROR), ("ARRTRIM k a x 1", ERROR), ("ARRPOP k o.a", None),
    *((f"SET k $ {text}", ERROR) for text in ("", "[1,]", "{a:1}", "01", "1.", "NaN", "1e999", '"x', "{}x", r'"\q"')),
    *((f"GET k {path}", ERROR) for path in ("$.", "$[", "$['a]", "$.a[::x]", "$.a[?(@>)]")),
]
# Each row is a command, a path, the text at that path afterwards, and the replies as above.
WRITES = [
    ("SET k . [] XX", ".", b"[]", OK),
    ("SET k $..n 0", "$..n", b"[0,0]", OK),
    ("SET k o.x {} NX", "o.x", b"{}", OK),
    ("SET k $.a[-1] null", "a", b"[5,6,7,null]", OK),
    ("SET k $ [0.25,8] FPHA FP32", ".", b"[0.25,8]", OK),  # Unlike in Redis, FPHA changes no number.
    ("SET k $ [2e2,-0.0,18446744073709551615,null]", ".", b"[200.0,-0.0,18446744073709551615,null]", OK),
    (r'SET k s "\u00f1\/\n\ud83c\udf32"', "s", '"\u00f1/\\n\U0001f332"'.encode(), OK),
    ("MSET k n 8 other $ 1 k $.o.n 9", "$..n", b"[8,9]", OK),
    ('MERGE k $ {"o":{"a":null,"n":[2]}}', "o", b'{"n":[2],"s":null}', OK),
    ("MERGE k $.x 3", "x", b"3", OK),
    ("DEL k", ".", None, 1),
    ("DEL k $.a[?(@==6)]", "a", b"[5,7]", 2),
    ("FORGET k ..n", "$..n", b"[]", 2),
    ("CLEAR k $.*", ".", b'{"n":0,"s":"elm","b":true,"a":[],"o":{}}', 3),
    ("TOGGLE k $.b", "b", b"false", [0]),
    ("TOGGLE k b", "b", b"false", b"false"),
    ("NUMINCRBY k $['n','s'] 2", "n", b"6", b"[6,null]", [6, None]),
    ("NUMINCRBY k ..n 1", "$..n", b"[5,2.5]", b"2.5", [5, 2.5]),
    ("NUMMULTBY k $..n 2", "$..n", b"[8,3.0]", b"[8,3.0]", [8, 3.0]),
    ("NUMPOWBY k n 3", "n", b"64", b"64", [64]),
    ('STRAPPEND k $..s "s"', "s", b'"elms"', [4, None]),
    ('STRAPPEND k s "\u00f1"', "s", '"elm\u00f1"'.encode(), 5),
    ("ARRAPPEND k $..a 1 {}", "o.a", b"[1,{}]", [6, 2]),
    ("ARRAPPEND k ..a 1", "a", b"[5,6,7,6,1]", 1),
    ("ARRINSERT k $.a -1 1 2", "a", b"[5,6,7,1,2,6]", [6]),
    ("ARRINSERT k a 4 1", "a", b"[5,6,7,6,1]", 5),
    ("ARRPOP k $..a", "a", b"[5,6,7]", [b"6", None]),
    ("ARRPOP k a -50", "a", b"[6,7,6]", b"5"),
    ("ARRTRIM k $.a 1 -2", "a", b"[6,7]", [2]),
    ("ARRTRIM k a 4 50", "a", b"[]", 0),
]
UPDATES = ["CLEAR k $", "TOGGLE k $", "NUMINCRBY k $ 1", 'STRAPPEND k "x"', "ARRAPPEND k $ 1", "ARRINSERT k $ 0 1",
           "ARRPOP k", "ARRTRIM k $ 0 1"]
TREES = [{"id": 1, "name": "Oak", "m": 30}, {"id": 2, "name": "ash", "m": 12.5, "old": False},
         {"id": 3, "name": "aspen", "m": 20}]
BEDS = [{"id": 1, "plants": ["rose", "mint"], "rows": [2, 9]}, {"id": 2, "plants": ["rose"], "rows": [4]},
        {"id": 3, "plants": ["sage", "dill"], "rows": [3, 4]}, {"id": 4, "plants": [], "rows": []}]
FILTERS_WITH_SEVERAL_MATCHES = [
    ('@.plants[*] == "rose"', [1, 2]), ('"mint" == @.plants[*]', [1]), ('@.plants[*] != "rose"', [3, 4]),
    ('@.plants[*] =~ "^d"', [3]), ("@.rows[*] > 4", [1]), ("@.rows[*] <= 3", [1, 3]),
    ("@.rows[*] == $[2].rows[*]", [2, 3]), ("@.x == @.y", []), ("@.x != @.y", [1, 2, 3, 4]),
]
FILTERS = [
    ("@.m >= 20", [1, 3]), ("@.m == 20.0", [3]), ("@.name != 'ash'", [1, 3]), ("@.old", [2]),
    ("@.m < $[2].m", [2]), ("(@.id == 1 || @.id == 2) && @.m > 15", [1]), ("@.name > 5", []),
    ('@.name =~ "^as"', [2, 3]), ('@.name =~ "(?i)oa"', [1]),
]


class Json(compat_case.ServerCase):
    def setUp(self):
        super().setUp()
        self.resp2, self.resp3 = (self.enterContext(self.server.connect(protocol=number)) for number in (2, 3))
        self.call = self.resp2.call

    def store(self, text=DOCUMENT):
        self.assertEqual(self.call("JSON.SET", "k", "$", text), OK)

    def check(self, connection, line, expected):
        reply = connection.call(*f"JSON.{line}".split(" "))
        if isinstance(expected, re.Pattern):
            self.assertIsInstance(reply, ReplyError, line[:80])
            self.assertRegex(reply, expected, line[:80])
        else:
            # Comparing representations distinguishes integers, doubles and booleans.
            self.assertEqual(repr(reply), repr(expected), line[:80])

    def check_row(self, line, path, text, *replies):
        for protocol, connection, expected in ((2, self.resp2, replies[0]), (3, self.resp3, replies[-1])):
            with self.subTest(line, protocol=protocol):
                self.store()
                self.check(connection, line, expected)
                self.assertEqual(self.call("JSON.GET", "k", path), text)

    def test_reads_and_refused_writes_change_nothing(self):
        for line, *replies in READS + REFUSED:
            self.check_row(line, ".", DOCUMENT, *replies)
        self.assertEqual(self.call("EXISTS", "none"), 0)

    def test_writes(self):
        for row in WRITES:
            self.check_row(*row)

    def test_filters(self):
        self.store(json.dumps(TREES))
        for condition, ids in FILTERS:
            with self.subTest(condition):
                self.assertEqual(json.loads(self.call("JSON.GET", "k", f"$[?({condition})].id")), ids)

    def test_a_comparison_holds_if_any_match_satisfies_it(self):
        self.store(json.dumps(BEDS))
        for condition, ids in FILTERS_WITH_SEVERAL_MATCHES:
            with self.subTest(condition):
                self.assertEqual(json.loads(self.call("JSON.GET", "k", f"$[?({condition})].id")), ids)
        self.assertEqual(self.call("JSON.DEL", "k", '$[?(@.plants[*] != "rose")]'), 2)
        self.assertEqual(json.loads(self.call("JSON.GET", "k")), BEDS[:2])

    def test_a_document_is_deleted_with_its_last_member(self):
        for before, line, deleted, after in [
            ('{"a":1}', "DEL k $.a", 1, None), ("[1,2]", "DEL k $[*]", 2, None), ('{"a":1}', "FORGET k a", 1, None),
            ('{"a":[1]}', "DEL k $.a[0]", 1, b'{"a":[]}'), ('{"a":1,"b":2}', "DEL k $.a", 1, b'{"b":2}'),
            ("{}", "DEL k $.a", 0, b"{}"), ('{"a":1}', "CLEAR k", 1, b"{}"),
        ]:
            with self.subTest(line, before=before):
                self.store(before)
                self.check(self.resp2, line, deleted)
                self.assertEqual((self.call("JSON.GET", "k"), self.call("EXISTS", "k")), (after, after is not None))

    def test_integers_above_63_bits_stay_exact(self):
        with self.server.connect() as connection:
            connection.call("JSON.SET", "k", "$", 2**63 + 1)
            for command, operand, result in (("NUMINCRBY", 1, 2**63 + 2), ("NUMINCRBY", -3, 2**63 - 1),
                                             ("NUMINCRBY", 2**63, 2**64 - 1), ("NUMMULTBY", 1, 2**64 - 1)):
                self.assertEqual(connection.call("JSON." + command, "k", ".", operand), b"%d" % result)

    def test_commands_that_change_thousands_of_values(self):
        rows = [{"n": n, "gone": 1, "a": [1, {"a": []}]} for n in range(1500)]
        with self.server.connect() as connection:
            replies = connection.pipeline([("JSON.SET", "k", "$", json.dumps(rows)), *(
                ("JSON." + line).split() for line in ("NUMINCRBY k $[7].n 5", "NUMINCRBY k $[*].n 1", "DEL k $..gone",
                                                      "ARRINSERT k $..a 0 8 9", 'MERGE k $[*] {"new":{}}',
                                                      "ARRAPPEND k $[*].a 7", "GET k"))])
        self.assertEqual(replies[3], len(rows))
        self.assertEqual(json.loads(replies[-1]), [
            {"n": n + 1 + 5 * (n == 7), "a": [8, 9, 1, {"a": [8, 9]}, 7], "new": {}} for n in range(len(rows))])

    def test_inserts_in_the_middle_take_linear_memory(self):
        model = [0, 0]
        for n in range(6000):
            model.insert(len(model) // 2, n)
        with self.server.connect() as connection:
            connection.call("JSON.SET", "k", "$", json.dumps({"a": [0, 0], "text": "x" * 400_000}))
            connection.pipeline([("JSON.ARRINSERT", "k", "$.a", (n + 2) // 2, n) for n in range(6000)])
            self.assertEqual(json.loads(connection.call("JSON.GET", "k", "a")), model)
            self.assertLess(connection.call("MEMORY", "USAGE", "k"), 800_000)

    def test_expensive_paths_and_replies_are_refused(self):
        letters = "".join(random.Random(1).choices("ab", k=200_000))
        with self.server.connect() as connection:
            connection.call("JSON.SET", "k", "$", json.dumps([letters, *[{"n": 1}] * 20_000]))
            self.assertEqual(connection.call("JSON.STRLEN", "k", '$[?(@ =~ "^[ab]+$")]'), [len(letters)])
            self.assertIn("too expensive", connection.call("JSON.GET", "k", '$[?(@ =~ "a[ab]{500}c")]'))
            self.assertIn("too expensive", connection.call("JSON.MSET", *("k", "$[?(@.n==1)].n", 2) * 200))
            self.assertEqual(connection.call("JSON.GET", "k", "[1].n"), b"1")
            connection.call("CONFIG", "SET", "proto-max-bulk-len", "1mb")
            refusal = connection.call("JSON.MGET", *["k"] * 9, "$")
            connection.call("CONFIG", "SET", "proto-max-bulk-len", "512mb")
            self.assertIn("proto-max-bulk-len", refusal)

    def test_several_paths_return_an_object(self):
        self.store()
        self.assertEqual(json.loads(self.call("JSON.GET", "k", "n", ".s")), {"n": 4, ".s": "elm"})
        self.assertEqual(json.loads(self.call("JSON.GET", "k", "n", "$.x")), {"n": [4], "$.x": []})

    def test_a_missing_key_and_a_key_of_another_type(self):
        for line in UPDATES:
            self.check(self.resp2, line, NO_KEY)
        self.call("SET", "k", "1")
        for line in UPDATES + ["GET k", "SET k $ 1", "MSET k $ 1", "MERGE k $ 1", "DEL k", "TYPE k"]:
            self.check(self.resp2, line, WRONG_TYPE)
        self.check(self.resp2, "MGET k $", [None])

    def test_nesting_is_limited(self):
        for depth, expected in ((127, OK), (129, ERROR), (50000, ERROR)):
            self.check(self.resp2, "SET k $ " + "[" * depth + "]" * depth, expected)

    def test_a_document_keeps_its_ttl_and_can_be_copied(self):
        self.store("1")
        self.call("EXPIRE", "k", 1000)
        self.store()
        self.assertGreater(self.call("TTL", "k"), 0)
        self.assertEqual(self.call("TYPE", "k"), b"ReJSON-RL")
        self.assertGreater(self.call("JSON.DEBUG", "MEMORY", "k"), 0)
        self.assertEqual(self.call("COPY", "k", "copied"), 1)
        self.assertEqual(self.call("RESTORE", "restored", 0, self.call("DUMP", "k")), OK)
        self.check(self.resp2, "CLEAR k", 1)
        self.check(self.resp3, "MGET k copied restored .", [b"{}", DOCUMENT, DOCUMENT])

    def test_redis_py(self):
        host, port = self.resp2.socket.getpeername()[:2]
        documents = self.enterContext(redis.Redis(host, port, decode_responses=True)).json()
        self.assertTrue(documents.set("k", "$", TREES))
        self.assertEqual(documents.get("k"), TREES)
        self.assertEqual(documents.mget(["k", "none"], "$[0].id"), [[1], None])
        self.assertEqual(documents.numincrby("k", "$..m", 1), [31, 13.5, 21])
        self.assertEqual(documents.strappend("k", "en", "[1].name"), 5)
        self.assertIs(documents.toggle("k", "[1].old"), True)
        self.assertEqual(documents.arrappend("k", "$", {"id": 4}), [4])
        self.assertEqual(documents.arrpop("k"), {"id": 4})
        self.assertEqual(documents.objkeys("k", "[0]"), ["id", "name", "m"])
        self.assertEqual(documents.delete("k"), 1)
        self.assertIsNone(documents.get("k"))


if __name__ == "__main__":
    compat_case.main()
