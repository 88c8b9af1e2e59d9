#!/usr/bin/env python3
"""The replies of the FT.* commands. In a cluster, consecutive commands go to different nodes."""

import concurrent.futures
import itertools
import json
import random
import time

from search_case import blob, keys_of, pairs, run, send
import compat_case
import wire

VECTOR = "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"


class SearchCase(compat_case.ServerCase):
    def run_all(self, *lines):
        return run(self.server, *lines)

    def call(self, line, *more, protocol=2):
        with self.server.connect(protocol=protocol) as connection:
            return send(connection, line, *more)

    def assert_refused(self, text, line, *more):
        reply = self.call(line, *more)
        self.assertIsInstance(reply, wire.ReplyError, line)
        self.assertIn(text, reply)

    def assert_matches(self, expected):
        """Takes a map from queries to the one-letter keys of their matches."""
        self.assertEqual({query: "".join(keys_of(self.server, query)) for query in expected}, expected)


class Queries(SearchCase):
    def test_words(self):
        self.run_all("HSET a title 'The quick brown Fox' body 'jumps over dogs'",
                     "FT.CREATE i SCHEMA title TEXT WEIGHT 5 body TEXT code TEXT NOSTEM",
                     r"HSET b title 'Brown dog' body 'a fox is jumping, quick' code 'running e\-mail'",
                     "HSET c title Größe body 'quick red brown'")
        self.assert_matches({
            "FOX": "ab", "@title:fox": "a", "@title|body:(dog)": "ab", "jump": "ab", '"jump"': "", "run": "",
            '"quick brown"': "a", '"brown quick"': "", '"fox is jumping"': "b", "the": "", "the fox": "ab",
            "fox -@body:dog": "b", "red | fox dog": "abc", "(red | fox) dog": "ab", "bro*": "abc", "*ing": "b",
            "*öß*": "c", "w'd?g'": "b", "%fix%": "ab", "%fine%": "", "%%fine%%": "", "%%fax1%%": "ab", "GRÖßE": "c",
            r"e\-mail": "b", "(brown quick)=>{$slop:1}": "ac", "(brown quick)=>{$slop:0}": "a",
            "(brown quick)=>{$inorder:true}": "b", "brown ~red": "abc", "*": "abc"})
        self.assertEqual(self.call("FT.SEARCH i jump VERBATIM"), [0])
        self.assertEqual(self.call("FT.SEARCH i $w NOCONTENT INFIELDS 1 body PARAMS 2 w fox"), [1, "b"])

    def test_scores_favor_heavy_fields_frequent_words_and_short_documents(self):
        self.run_all("FT.CREATE i SCHEMA title TEXT WEIGHT 5 body TEXT", "HSET {s}a body 'x y y y y y'",
                     "HSET {s}b body 'x y'", "HSET {s}c body 'x x'", "HSET {s}d title 'x y'")
        for scorer in ("BM25", "TFIDF"):
            self.assertEqual(self.call(f"FT.SEARCH i x NOCONTENT SCORER {scorer}"), [4, "{s}d", "{s}c", "{s}b", "{s}a"])
        _, _, plain = self.call("FT.SEARCH i @title:x NOCONTENT WITHSCORES")
        _, _, doubled = self.call("FT.SEARCH i '@title:x=>{$weight:2}' NOCONTENT WITHSCORES")
        self.assertAlmostEqual(float(doubled), 2 * float(plain), 4)

    def test_tags_numbers_and_places(self):
        self.run_all("FT.CREATE i SCHEMA t TAG INDEXEMPTY u TAG SEPARATOR ; CASESENSITIVE INDEXMISSING n NUMERIC p GEO",
                     "HSET a t 'New York, x-1' u 'A,b;c' n 1 p 13.40,52.52", "HSET b t '' n 2.5 p 13.06,52.39",
                     "HSET c t 'a}b' u a n -inf p 2.35,48.86")
        self.assert_matches({
            "@t:{new york}": "a", r"@t:{x\-1 | a\}b}": "ac", '@t:{"x-1"}': "a", '@t:{""}': "b", "@t:{new*}": "a",
            "@u:{a}": "c", r"@u:{A\,b}": "a", "ismissing(@u)": "b", "-@t:{x*}": "bc", "@n:[1 2.5]": "ab",
            "@n:[(1 +inf]": "b", "@n:[-inf (1]": "c", "@n:[3 1]": "", "@n>=1 @n!=2.5": "a", "@n==1|@n<0": "ac",
            "@p:[13.4 52.5 5 km]": "a", "@p:[13.4 52.5 30 mi]": "ab", "@p:[0 0 99999 km]": "abc"})
        self.assertEqual(self.call("FT.SEARCH i * NOCONTENT FILTER n (1 9"), [1, "b"])

    def test_fields_may_have_the_names_of_options_and_types(self):
        self.run_all("FT.CREATE i SCHEMA a TEXT weight NUMERIC SORTABLE text TAG separator AS s TEXT NOSTEM tag TEXT",
                     "FT.ALTER i SCHEMA ADD sortable TAG", "HSET k weight 1 text x separator y tag z sortable no")
        self.assert_matches({"@weight:[1 1] @text:{x} @s:y @tag:z @sortable:{no}": "k"})

    def test_json_documents(self):
        self.run_all("FT.CREATE i ON JSON SCHEMA $.tags AS tags TAG $.items[*].n AS n NUMERIC $.ok AS ok TAG "
                     "$.name AS name TEXT", "HSET h name fox",
                     ("JSON.SET", "a", "$", '{"name":"Fox \\"é\\"","tags":["x,y","z"],"items":[{"n":1},{"n":9}]}'),
                     ("JSON.SET", "b", "$", '{"name":null,"ok":true,"items":[{"n":5}]}'))
        self.assert_matches({"fox": "a", r"@tags:{x\,y}": "a", "@tags:{x}": "", "@n:[2 6]": "b", "@ok:{true}": "b"})
        self.run_all("JSON.NUMINCRBY a $.items[0].n 2", "JSON.DEL b $.ok")
        self.assert_matches({"@n:[2 6]": "ab", "@ok:{true}": ""})
        self.assertEqual(self.call("FT.SEARCH i fox RETURN 5 name n $.tags AS t"),
                         [1, "a", ["name", 'Fox "é"', "n", "3", "t", '["x,y","z"]']])
        self.assertEqual(self.call("FT.SEARCH i fox RETURN 1 n DIALECT 3"), [1, "a", ["n", "[3,9]"]])
        self.assertEqual(self.call("FT.SEARCH i -fox"), [1, "b", ["$", '{"name":null,"items":[{"n":5}]}']])

    def test_random_queries_match_a_model_while_documents_change(self):
        choose, model = random.Random(1), {}

        def clause(depth):
            kind = choose.choice("wtn" + "&|-" * depth)
            word, low = f"w{choose.randrange(9)}", choose.randrange(20)
            if kind in "wtn":
                return {"w": (word, lambda doc: word in doc[0]), "t": (f"@t:{{{word}}}", lambda doc: word in doc[1]),
                        "n": (f"@n:[{low} {low + 3}]", lambda doc: low <= doc[2] <= low + 3)}[kind]
            (one, first), (other, second) = clause(depth - 1), clause(depth - 1)
            return {"&": (f"({one} {other})", lambda doc: first(doc) and second(doc)),
                    "|": (f"({one}|{other})", lambda doc: first(doc) or second(doc)),
                    "-": (f"(-{one})", lambda doc: not first(doc))}[kind]

        self.run_all("FT.CREATE i SCHEMA w TEXT t TAG n NUMERIC")
        for _ in range(150):
            changes = []
            for key in (f"k{choose.randrange(60)}" for _ in range(5)):
                words, tags = ([f"w{choose.randrange(9)}" for _ in range(3)] for _ in range(2))
                model[key] = words, tags, choose.randrange(20)
                changes.append(("HSET", key, "w", " ".join(words), "t", ",".join(tags), "n", model[key][2]))
            del model[key]
            query, holds = clause(3)
            self.run_all(*changes, ("DEL", key))
            self.assertEqual(keys_of(self.server, query), sorted(key for key in model if holds(model[key])), query)

    def test_sorting_and_pages(self):
        self.run_all("FT.CREATE i SCHEMA n NUMERIC s TEXT SORTABLE t TAG n AS raw NUMERIC NOINDEX", "HSET none other 1",
                     *(f"HSET k{n} n {n} s {'aB'[n % 2]}{n:02} t x{99 - n}" for n in range(30)))
        self.assertEqual(self.call("FT.SEARCH i * SORTBY n DESC LIMIT 1 2 RETURN 3 n AS m"),
                         [31, "k28", ["m", "28"], "k27", ["m", "27"]])
        self.assertEqual(self.call("FT.SEARCH i * SORTBY s LIMIT 14 2 NOCONTENT"), [31, "k28", "k1"])
        self.assertEqual(self.call("FT.SEARCH i * SORTBY t LIMIT 29 9 NOCONTENT"), [31, "k0", "none"])
        self.assertEqual(self.call("FT.SEARCH i * SORTBY raw LIMIT 9 2 NOCONTENT"), [31, "k9", "k10"])
        pages = [self.call(f"FT.SEARCH i * NOCONTENT LIMIT {first} 7")[1:] for first in range(0, 35, 7)]
        self.assertEqual(sum(pages, []), keys_of(self.server, "*"))
        self.assertEqual(self.call("FT.SEARCH i * LIMIT 0 0"), [31])
        self.assertEqual(self.call("FT.SEARCH i * INKEYS 2 none absent", protocol=3), {
            "attributes": [], "format": "STRING", "total_results": 1, "warning": [],
            "results": [{"id": "none", "extra_attributes": {"other": "1"}, "values": []}]})

    def test_nearest_neighbors_and_ranges(self):
        self.run_all(f"FT.CREATE i SCHEMA v {VECTOR} n NUMERIC", "HSET none n 3",
                     *(("HSET", f"k{n}", "v", blob(n, 0), "n", n) for n in range(50)))
        near = "PARAMS 2 q", blob(10.25, 0)
        self.assertEqual(self.call(f"FT.SEARCH i '*=>[KNN 2 @v $q AS d]' RETURN 1 d {near[0]}", near[1]),
                         [2, "k10", ["d", "0.0625"], "k11", ["d", "0.5625"]])
        for query, expected in (("'*=>[KNN 3 @v $q]' SORTBY n DESC LIMIT 1 9", [3, "k10", "k9"]),
                                ("'(@n:[0 4] -@n==4)=>[KNN 2 @v $q]'", [2, "k3", "k2"]),
                                ("'*=>[KNN 0 @v $q]'", [0]), ("'*=>[KNN 99 @v $q]' LIMIT 0 1", [50, "k10"]),
                                ("'@v:[VECTOR_RANGE 2 $q]=>{$YIELD_DISTANCE_AS:d} -@n==10' SORTBY d",
                                 [2, "k11", "k9"])):
            self.assertEqual(self.call(f"FT.SEARCH i {query} NOCONTENT {near[0]}", near[1]), expected, query)
        self.assert_refused("blob size (3)", "FT.SEARCH i '*=>[KNN 2 @v $q]' PARAMS 2 q abc")

    def test_types_and_metrics_of_vectors_in_json(self):
        self.run_all("JSON.SET a $ [3,4]")
        for name, kind, metric, distance in (("FLOAT16", "e", "COSINE", "0.4"), ("FLOAT64", "d", "IP", "-5"),
                                             ("INT8", "b", "L2", "17")):
            self.run_all(f"FT.CREATE {name} ON JSON SCHEMA $ AS v VECTOR HNSW 6 TYPE {name} DIM 2 "
                         f"DISTANCE_METRIC {metric}")
            self.assertEqual(self.call(f"FT.SEARCH {name} '*=>[KNN 1 @v $q]' RETURN 1 __v_score PARAMS 2 q",
                                       blob(2, 0, kind=kind)), [1, "a", ["__v_score", distance]])

    def test_malformed_and_excessive_queries_are_refused(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT n NUMERIC")
        for query, error in (("(a", "Syntax error"), ("@n:[1", "Syntax error"), ("@t:{x}", "expected a TAG"),
                             ("@x:y", "Unknown field"), ("$p", "No such parameter"), ("(" * 9999, "64 levels"),
                             ("x " * 70_000, "65536 clauses"), ("x" * 2_000_000, "1 MiB")):
            self.assert_refused(error, "FT.SEARCH i", query)
        for line, error in (("FT.SEARCH i * LIMIT 999999 2", "LIMIT exceeds"), ("FT.SEARCH i * WHAT", "Unknown"),
                            ("FT.SEARCH i * SORTBY x", "nor in schema"), ("FT.SEARCH j *", "j: no such index"),
                            ("FT.SEARCH i x HIGHLIGHT", "not supported"), ("FT.SUGADD s x 1", "not supported"),
                            ("FT._DEFINE index/x y", "only the nodes")):
            self.assert_refused(error, line)

    def test_short_requests_cannot_cause_unbounded_work(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT n NUMERIC", ("HSET", "k", "t", "a" * 1_500_000),
                     "FT.CREATE j ON JSON SCHEMA $.n NUMERIC", ("JSON.SET", "d", "$", json.dumps(["x" * 2_000_000])))
        groups = "APPLY split('a,b') AS l APPLY split('') AS e GROUPBY 99".split() + ["@l"] * 98 + ["@e"]
        filters = [word for n in range(9) for word in ("FILTER", "+".join(f"@p{n}_{m}" for m in range(500)))]
        for error, *command in (("Timeout", "FT.AGGREGATE i * TIMEOUT 20", *groups),
                                ("8 MiB", "FT.SEARCH i", "@n:[$p $p]" * 99, "PARAMS", 2, "p", "0" * 99_999),
                                ("too expensive", "FT.SEARCH j * RETURN 99", *(f"$..z{n}" for n in range(99))),
                                ("too expensive", "FT.SEARCH i", f"w'*{'a' * 999}b'"),
                                ("4096 fields", "FT.AGGREGATE i * LOAD *", *filters),
                                ("1 MiB", "FT.AGGREGATE i * APPLY upper(@t) AS u")):
            self.assert_refused(error, *command)


class Aggregations(SearchCase):
    def setUp(self):
        super().setUp()
        self.run_all("FT.CREATE i SCHEMA n NUMERIC t TAG",
                     *(f"HSET k{n} n {n} t {'ab'[n % 2]} extra x{n},y" for n in range(1, 21)))

    def test_groups_and_reducers(self):
        reducers = {"COUNT 0": "10", "SUM 1 @n": "100", "MIN 1 @n": "1", "MAX 1 @n": "19", "AVG 1 @n": "10",
                    "STDDEV 1 @n": "6.05530070819", "QUANTILE 2 @n 0.5": "9", "COUNT_DISTINCT 1 @t": "1",
                    "TOLIST 1 @t": ["b"], "FIRST_VALUE 4 @extra BY @n DESC": "x19,y",
                    "RANDOM_SAMPLE 2 @t 2": ["b", "b"]}
        for reducer, expected in reducers.items():
            self.assertEqual(self.call(f"FT.AGGREGATE i * LOAD 1 extra GROUPBY 1 @t REDUCE {reducer} AS r "
                                       "SORTBY 2 @t DESC MAX 1"), [2, ["t", "b", "r", expected]], reducer)
        self.assertEqual(self.call("FT.AGGREGATE i * LOAD 1 extra APPLY split(@extra) AS s GROUPBY 1 @s "
                                   "REDUCE COUNT 0 FILTER @__generated_aliascount>1"),
                         [1, ["s", "y", "__generated_aliascount", "20"]])

    def test_sortby_keeps_ten_rows_by_default(self):
        for rest, rows in (("", 10), ("MAX 12", 12), ("APPLY 1 AS x LIMIT 0 15", 15), ("GROUPBY 1 @n", 20)):
            self.assertEqual(len(self.call(f"FT.AGGREGATE i * SORTBY 1 @n {rest}")), 1 + rows, rest)

    def test_expressions(self):
        expressions = {"1+2*@n^2": "19", "-@n%2": "-1", "1/0": "nan", "@t=='b' && !(@n>3)": "1", "sqrt(-1)": "nan",
                       "format('%s:%s', upper(@t), substr(@extra, 0, -2))": "B:x3", "exists(@absent)": "0",
                       "timefmt(day(86400*@n+5))": "1970-01-04T00:00:00Z", "@absent+1": None,
                       "case(contains(@extra, 'y'), strlen(@__key), 0)": "2", "geodistance('0,0', 0, 1)": "111226.3"}
        for expression, expected in expressions.items():
            _, row = self.call("FT.AGGREGATE i @n==3 LOAD 2 extra absent APPLY", expression, "AS", "r")
            self.assertEqual(pairs(row)["r"], expected, expression)
        for rest, error in (("APPLY @extra AS x", "not loaded"), ("APPLY 1+ AS x", "Syntax error"),
                            ("APPLY @t+1 AS x", "converting"), ("GROUPBY 0 SORTBY 1 @n", "not loaded"),
                            (f"FILTER {'(' * 999}", "512"), ("GROUPBY 0 REDUCE WHAT 0", "No such reducer")):
            self.assert_refused(error, f"FT.AGGREGATE i * {rest}")

    def test_a_cursor_continues_through_any_connection(self):
        (_, *rows), cursor = self.call("FT.AGGREGATE i * SORTBY 1 @n LIMIT 1 15 WITHCURSOR COUNT 4")
        while cursor != 0:
            (_, *more), cursor = self.call(f"FT.CURSOR READ i {cursor}")
            rows += more
        self.assertEqual(rows, [["n", str(n)] for n in range(2, 17)])
        deleted, idle = (self.call(f"FT.AGGREGATE i * WITHCURSOR COUNT 1 MAXIDLE {ms}")[1] for ms in (99_999, 1))
        self.assertEqual(self.call(f"FT.CURSOR DEL i {deleted}"), "OK")
        time.sleep(0.05)
        for cursor in (deleted, idle):
            self.assert_refused("Cursor not found", f"FT.CURSOR READ i {cursor}")


class Indexes(SearchCase):
    def test_create_alter_alias_and_drop(self):
        self.run_all("HSET p:a t x n 1", "HSET q:a t x", "FT.CREATE i PREFIX 1 p: STOPWORDS 1 x SCHEMA t TAG",
                     "FT.ALIASADD nick i", "FT.ALTER nick SCHEMA ADD n NUMERIC SORTABLE")
        self.assertEqual(keys_of(self.server, "@t:{x} @n:[1 1]", "nick"), ["p:a"])
        info = self.call("FT.INFO nick")
        self.assertEqual(info[:10], [
            "index_name", "i", "index_options", [], "index_definition",
            ["key_type", "HASH", "prefixes", ["p:"], "default_score", "1"], "attributes",
            [["identifier", "t", "attribute", "t", "type", "TAG", "SEPARATOR", ","],
             ["identifier", "n", "attribute", "n", "type", "NUMERIC", "SORTABLE"]], "num_docs", 1])
        self.assertEqual(self.call("FT.INFO i", protocol=3)["attributes"][1]["flags"], ["SORTABLE"])
        for line, error in (("FT.CREATE i SCHEMA t TAG", "Index already exists"), ("FT.ALIASADD nick i", "exists"),
                            ("FT.ALTER i SCHEMA ADD t TEXT", "Duplicate"), ("FT.CREATE j SCHEMA t WHAT", "Invalid"),
                            ("FT.CREATE j ON JSON SCHEMA $[ TAG", "JSONPath"), ("FT.INFO j", "Unknown index name"),
                            ("FT.CREATE j SCHEMA v VECTOR FLAT 2 DIM 2", "Missing mandatory"),
                            ("FT.CREATE j SCHEMA s GEOSHAPE", "not supported"),
                            ("FT.DROPINDEX j", "Unknown Index name"),
                            (f"FT.CREATE {'n' * 200} SCHEMA t TAG", "190 bytes")):
            self.assert_refused(error, line)
        self.assertEqual([self.call(line) for line in ("FT._LIST", "FT.DROPINDEX nick DD", "FT._LIST", "KEYS *")],
                         [["i"], "OK", [], ["q:a"]])
        self.assert_refused("does not exist", "FT.ALIASDEL nick")

    def test_the_commands_belong_to_the_module_search(self):
        self.assertIn("ft.search", self.call("COMMAND LIST FILTERBY MODULE search"))

    def test_a_flush_of_database_0_drops_the_indexes(self):
        self.run_all("FT.CREATE i SCHEMA t TAG", "SELECT 1", "HSET other t x")
        self.assertEqual(keys_of(self.server, "*"), [])
        self.run_all("SELECT 1", "FLUSHDB")
        self.assertEqual([self.call(line) for line in ("FT._LIST", "FLUSHDB", "FT._LIST")], [["i"], "OK", []])

    def test_every_kind_of_write_reaches_the_index(self):
        self.run_all("FT.CREATE i SCHEMA n NUMERIC", *(f"HSET {key} n 1" for key in "abcdefg"), "RENAME a h",
                     "COPY b j", "SET c string", "HINCRBY d n 5", "HDEL e n", "HSET f n bad",
                     "EVAL \"redis.call('hset', KEYS[1], 'n', 1)\" 1 k")
        with self.server.connect() as connection:
            connection.call("RESTORE", "l", 0, connection.call("DUMP", "b"))
        self.assert_matches({"@n:[1 1]": "bghjkl", "*": "bdghjkl"})
        info = pairs(self.call("FT.INFO i"))
        self.assertEqual((info["hash_indexing_failures"], info["Index Errors"][-1]), (1, "f"))
        self.run_all("HSET b other 1", "HPEXPIRE b 30 FIELDS 1 n", "PEXPIRE g 30", "HSET f n 1", "PEXPIRE h 99999")
        time.sleep(0.05)
        self.assert_matches({"@n:[1 1]": "fhjkl", "*": "bdfhjkl"})

    def test_transactions_and_scripts_see_their_own_writes(self):
        self.assertEqual(self.run_all("MULTI", "FT.CREATE i SCHEMA n NUMERIC", "HSET a n 1", "HSET b n 2",
                                      "FT.SEARCH i * NOCONTENT", "EXEC")[-1], [2, "a", "b"])
        script = "redis.call('del', KEYS[1]) return redis.call('ft.search', 'i', '*', 'nocontent')"
        self.assertEqual(self.call("EVAL", script, 1, "a"), [1, "b"])
        self.assertIn("transaction", self.run_all("MULTI", "FT.DROPINDEX i DD", "EXEC")[0])

    def test_no_write_comes_between_the_searches_of_a_transaction_or_script(self):
        if hasattr(self.server, "nodes"):
            self.skipTest("A cluster locks only the keys that a transaction names.")
        self.run_all("FT.CREATE i SCHEMA n NUMERIC", *(f"HSET old{n} n 1" for n in range(2000)))
        count = "FT.SEARCH i '%s' LIMIT 0 0" % "|".join(["*"] * 300)
        script = "local function n() return redis.call('ft.search', 'i', ARGV[1], 'limit', 0, 0) end return {n(), n()}"
        for number, lines in enumerate((("MULTI", count, count, "EXEC"), [("EVAL", script, 0, count.split("'")[1])])):
            with concurrent.futures.ThreadPoolExecutor() as pool:
                searches = pool.submit(self.run_all, *lines)
                for n in itertools.takewhile(lambda _: not searches.done(), itertools.count()):
                    self.run_all(f"HSET new{number}:{n} n 1")
            self.assertEqual(*searches.result())

    def test_a_user_finds_only_the_keys_that_it_may_read(self):
        self.run_all(f"FT.CREATE i ON JSON SCHEMA $.v AS v {VECTOR}", "ACL SETUSER reader on nopass %R~own* +@search",
                     *(("JSON.SET", key, "$", json.dumps({"v": [n, 0]})) for n, key in enumerate(["a", "b", "own"])))
        self.addCleanup(self.run_all, "ACL DELUSER reader")
        _, cursor = self.call("FT.AGGREGATE i * WITHCURSOR COUNT 1")
        with self.server.connect() as reader:
            send(reader, "AUTH reader any")
            self.assertEqual(send(reader, "FT.SEARCH i '*=>[KNN 1 @v $q]' NOCONTENT PARAMS 2 q", blob(0, 0)),
                             [1, "own"])
            self.assertEqual(send(reader, "FT.AGGREGATE i * GROUPBY 0 REDUCE COUNT 0 AS n"), [1, ["n", "1"]])
            self.assertEqual(pairs(send(reader, "FT.INFO i"))["num_docs"], 1)
            self.assertEqual(send(reader, f"FT.CURSOR READ i {cursor}"), "Cursor not found")
            self.assertIn("NOPERM", send(reader, "FT.DROPINDEX i DD"))
        self.assertEqual(len(keys_of(self.server, "*")), 3)


if __name__ == "__main__":
    compat_case.main()
