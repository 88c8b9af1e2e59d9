#!/usr/bin/env python3
"""The replies of the FT.* commands. In a cluster, consecutive commands go to different nodes."""

import concurrent.futures
import itertools
import json
import pathlib
import random
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, skips, wire
from search.search_case import blob, keys_of, pairs, run, send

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

    def assert_matches(self, expected, *options):
        """Takes a map from queries to the one-letter keys of their matches."""
        self.assertEqual({query: "".join(keys_of(self.server, query, "i", *options)) for query in expected}, expected)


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
            "(brown quick)=>{$inorder:true}": "b", "(brown quick)=>{$slop:3}": "abc", "brown ~red": "abc",
            "*": "abc"}, "DIALECT", 2)
        self.assertEqual(self.call("FT.SEARCH i jump VERBATIM"), [0])
        self.assertEqual(self.call("FT.SEARCH i $w NOCONTENT INFIELDS 1 body PARAMS 2 w fox"), [1, "b"])

    def test_dialect_1_is_the_default(self):
        self.run_all("FT.CREATE i SCHEMA name TEXT notes TEXT city TAG",
                     "HSET a name 'Steve Miller' notes tea city rome", "HSET b name Alice notes Bob city oslo",
                     "HSET c name 'Steve Young' notes Miller city oslo", "HSET d name 'Bob Hill' notes tea city bern")
        by_dialect = {
            "@name:Steve|Bob": ("acd", "abcd"), "@name:Steve Miller": ("a", "ac"), "-Steve Miller": ("bd", ""),
            "@name:Steve the Miller": ("ac", "ac"), "@name:Steve @city:{oslo}": ("c", "c"),
            "Steve Young | Bob Hill": ("cd", "cd"), 'Steve | Bob "tea"': ("ad", "acd"), "-Steve -Alice": ("d", "d"),
            "@city:{rome} | @city:{oslo} @name:Steve": ("ac", "ac"), "@city:{bern} | @city:{oslo} Steve": ("c", "cd"),
            "-@city:{oslo} Steve": ("abd", "a"), "@name:Alice | @notes:tea": ("b", "abd"),
            "@name:Steve Miller -w'x'": ("ac", "ac")}
        first, second = ({query: both[n] for query, both in by_dialect.items()} for n in range(2))
        self.assert_matches(first)
        self.assert_matches(second, "DIALECT", 2)
        self.run_all("CONFIG SET search-default-dialect 2")
        self.addCleanup(self.run_all, "CONFIG SET search-default-dialect 1")
        self.assert_matches(second)
        self.assert_matches(first, "DIALECT", 1)

    def test_words_beside_typographic_marks_and_emoji(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT", ("HSET", "a", "t", "“Red”\u00a0fox🦊runs"), "HSET b t red")
        self.assert_matches({"red": "ab", "fox runs": "a", "«fox»": "a", "🦊": "a", '"red fox"': "a", "run*": "a"})

    def test_long_chains_and_lists(self):
        self.run_all("FT.CREATE i SCHEMA id TAG n NUMERIC", *(f"HSET k{n} id t{n} n {n}" for n in range(3000)))
        chain = "(" * 999 + "@id:{t0}" + "".join(f" | @id:{{t{2 * n}}})" for n in range(1, 1000))
        ranges = "|".join(f"(@n:[{n} {n + 1}] -@id:{{t{n}}})" for n in range(0, 2000, 2))
        for dialect in (1, 2):
            for query, first in ((chain, 0), (ranges, 1)):
                self.assertEqual(keys_of(self.server, query, "i", "DIALECT", dialect),
                                 sorted(f"k{n}" for n in range(first, 2000, 2)))

    def test_a_score_field_multiplies_the_scores(self):
        self.run_all("FT.CREATE i SCORE 0.5 SCORE_FIELD rank SCHEMA t TEXT", "HSET {s}a t x rank 0.25",
                     "HSET {s}b t x", "HSET {s}c t x rank 0.75")
        self.assertEqual(self.call("FT.SEARCH i x NOCONTENT"), [3, "{s}c", "{s}b", "{s}a"])
        self.run_all("HSET {s}a rank 1")
        self.assertEqual(self.call("FT.SEARCH i x NOCONTENT"), [3, "{s}a", "{s}c", "{s}b"])
        self.assertEqual(pairs(pairs(self.call("FT.INFO i"))["index_definition"])["score_field"], "rank")

    def test_hybrid_queries_fuse_two_rankings(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT g TAG v VECTOR SVS-VAMANA 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 "
                     "COMPRESSION LVQ8 GRAPH_MAX_DEGREE 40",
                     *(("HSET", f"{{s}}{key}", "t", text, "g", key, "v", blob(x, 0))
                       for key, text, x in (("a", "red red", 9), ("b", "red fox", 1), ("c", "fox", 0))))

        def results(options, protocol=2):
            reply = self.call(f"FT.HYBRID i SEARCH red {options} PARAMS 2 q", blob(0, 0), protocol=protocol)
            return reply["results"] if protocol == 3 else [pairs(row) for row in pairs(reply)["results"]]

        fused = results("VSIM @v $q KNN 2 K 2")
        self.assertEqual([row["__key"] for row in fused], ["{s}b", "{s}a", "{s}c"])
        self.assertAlmostEqual(float(fused[0]["__score"]), 2 / 62)
        self.assertEqual(results("VSIM @v $q RANGE 2 RADIUS 2 FILTER -@g:{c} YIELD_SCORE_AS near "
                                 "COMBINE LINEAR 6 ALPHA 0 BETA 2 YIELD_SCORE_AS all LOAD 1 @g", 3),
                         [{"g": "b", "near": "0.5", "all": "1"}, {"g": "a", "all": "0"}])
        self.assertEqual(results("VSIM @v $q COMBINE RRF 2 WINDOW 1 LOAD 1 @g SORTBY 2 @g DESC LIMIT 0 1"),
                         [{"g": "c"}])
        self.assertEqual(list(results("VSIM @v $q COMBINE RRF 2 YIELD_SCORE_AS all")[0]), ["__key", "all"])
        self.assertEqual([row["all"] for row in results("VSIM @v $q LOAD 3 @__score AS all")],
                         [row["__score"] for row in results("VSIM @v $q")])
        query = "FT.HYBRID i SEARCH red VSIM @v $q PARAMS 2 q"
        self.assertGreater(float(pairs(self.call(query, blob(0, 0)))["execution_time"]), 0)
        cursors = pairs(self.call(query, blob(0, 0), "WITHCURSOR", "COUNT", 2))
        for ranking, keys, has_more in (("SEARCH", ["{s}a", "{s}b"], False), ("VSIM", ["{s}c", "{s}b"], True)):
            (_, *rows), cursor = self.call(f"FT.CURSOR READ i {cursors[ranking]}")
            self.assertEqual(([pairs(row)["__key"] for row in rows], cursor != 0), (keys, has_more))
        self.assert_refused("VECTOR field", "FT.HYBRID i SEARCH red VSIM @t $q PARAMS 2 q x")
        self.assert_refused("VSIM argument", "FT.HYBRID i SEARCH red SCORER BM25 SCORER BM25")

    def test_scores_favor_heavy_fields_frequent_words_and_short_documents(self):
        self.run_all("FT.CREATE i SCHEMA title TEXT WEIGHT 5 body TEXT", "HSET {s}a body 'x y y y y y'",
                     "HSET {s}b body 'x y'", "HSET {s}c body 'x x'", "HSET {s}d title 'x y'")
        self.assertEqual(self.call("FT.SEARCH i x NOCONTENT"), [4, "{s}d", "{s}c", "{s}b", "{s}a"])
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
            "@p:[13.4 52.5 5 km]": "a", "@p:[13.4 52.5 30 mi]": "ab", "@p:[0 0 99999 km]": "abc",
            '@t:{"x-"*}': "a", '@t:{*"-1"}': "a"})
        self.assertEqual(self.call("FT.SEARCH i * NOCONTENT GEOFILTER p 13.4 52.5 5 km"), [1, "a"])
        self.assertEqual(self.call("FT.TAGVALS i t"), ["", "a}b", "new york", "x-1"])
        self.assert_refused("Not a tag field", "FT.TAGVALS i n")
        self.assertEqual(self.call("FT.SEARCH i * NOCONTENT FILTER n (1 9"), [1, "b"])

    def test_flat_shapes(self):
        shapes = {"a": "POINT(2 2)", "b": "point (0 5)", "c": "POINT(50 50)", "d": "POLYGON((1 1, 3 1, 3 3, 1 3, 1 1))",
                  "e": "POLYGON((-9 -9, -9 20, 20 20, 20 -9))", "f": "POLYGON((8 8, 12 8, 12 12, 8 8))",
                  "g": "POLYGON((-9 -9, -9 20, 20 20, 20 -9, -9 -9), (-1 -1, 11 -1, 11 11, -1 11, -1 -1))",
                  "x": "POLYGON((0 0, 4 4, 4 0, 0 4, 0 0))", "y": "POINT(1)"}
        self.run_all("FT.CREATE i SCHEMA s GEOSHAPE FLAT", "HSET n other 1",
                     *(("HSET", key, "s", shape) for key, shape in shapes.items()))
        square = "PARAMS", 4, "q", "POLYGON((0 0, 0 10, 10 10, 10 0, 0 0))", "p", "POINT(2 2)", "DIALECT", 3
        self.assert_matches({"@s:[WITHIN $q]": "ad", "@s:[contains $q]": "e", "@s:[INTERSECTS $q]": "abdef",
                             "@s:[DISJOINT $q]": "cg", "@s:[CONTAINS $p]": "ade", "@s:[WITHIN $p]": "a",
                             "@s:[WITHIN $q] -@s:[WITHIN $p]": "d", "*": "abcdefgn"}, *square)
        self.assertEqual(self.call("FT.EXPLAIN i '@s:[WITHIN $q]'", *square), "GEOSHAPE{@s WITHIN}\n")
        self.assertIn("GEO-SHAPE", str(self.call("FT.PROFILE i SEARCH QUERY '@s:[WITHIN $q]'", *square)))
        self.run_all("DEL a", "HDEL d s", "HSET c s 'POINT(5 5)'")
        self.assert_matches({"@s:[WITHIN $q]": "c"}, *square)
        for shape, error in ((shapes["x"], "cross"), ("POINT(1 nan)", "syntax"), ("POINT(1 2) x", "syntax"),
                             ("", "syntax"), ("LINESTRING(0 0, 1 1)", "POINT or"), ("POINT(1 inf)", "range"),
                             ("POLYGON((1 1))", "too few"), (f"POLYGON(({'1 1,' * 20_000}1 1))", "16384")):
            self.assert_refused(error, "FT.SEARCH i '@s:[WITHIN $q]' PARAMS 2 q", shape)
        self.assert_refused("Syntax error", "FT.SEARCH i '@s:[NEAR $q]' PARAMS 2 q x")

    def test_spherical_shapes(self):
        places = {"a": "179 0", "b": "-179 0", "c": "0 0", "d": "0 65", "e": "10 89", "f": "-180 0", "x": "0 91"}
        self.run_all("FT.CREATE i ON JSON SCHEMA $.s AS s GEOSHAPE",
                     *(("JSON.SET", key, "$", json.dumps({"s": f"POINT({at})"})) for key, at in places.items()))
        for ring, keys in (("170 -5, -170 -5, -170 5, 170 5", "abf"), ("170 5, -170 5, -170 -5, 170 -5", "abf"),
                           ("-60 60, 60 60, 0 10", "d"), ("0 80, 120 80, -120 80", "e")):
            self.assert_matches({"@s:[WITHIN $q]": keys, "*": "abcdef"}, "PARAMS", 2, "q", f"POLYGON(({ring}))")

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

    def test_a_document_has_the_distance_of_its_nearest_vector(self):
        def document(key, *xs):
            return "JSON.SET", key, "$", json.dumps({"t": key[3:], "chunks": [{"v": [x, 0]} for x in xs]})

        def nearest(query):
            _, *found = self.call(f"FT.SEARCH i '{query}' SORTBY d RETURN 1 d PARAMS 2 q", blob(0, 0))
            return [(key[3:], int(row[1])) for key, row in pairs(found).items()]

        self.run_all(f"FT.CREATE i ON JSON SCHEMA $.t AS t TAG $.chunks[*].v AS v {VECTOR}",
                     document("{s}a", *range(40, 0, -1)), document("{s}b", 90, 50), document("{s}c", 60),
                     document("{s}d"), *(document(f"{{s}}far{n}", 100 + n, 200) for n in range(20)))
        self.assertEqual(nearest("*=>[KNN 3 @v $q AS d]"), [("a", 1), ("b", 2500), ("c", 3600)])
        self.assertEqual(nearest("@t:{a|b|d}=>[KNN 3 @v $q AS d]"), [("a", 1), ("b", 2500)])
        self.assertEqual(nearest("@v:[VECTOR_RANGE 2500 $q]=>{$YIELD_DISTANCE_AS:d}"), [("a", 1), ("b", 2500)])
        self.run_all(document("{s}a", 70), "DEL {s}b", document("{s}d", 9, 3, 5), document("{s}e", *[1] * 4097))
        self.assertEqual(nearest("*=>[KNN 3 @v $q AS d]"), [("d", 9), ("c", 3600), ("a", 4900)])
        self.assertIn("4096 vectors", pairs(self.call("FT.INFO i"))["Index Errors"][3])

    def test_malformed_and_excessive_queries_are_refused(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT n NUMERIC")
        for query, error in (("(a", "Syntax error"), ("@n:[1", "Syntax error"), ("@t:{x}", "expected a TAG"),
                             ("@x:y", "Unknown field"), ("$p", "No such parameter"), ("-(" * 9999, "256 levels"),
                             ("(" * 999 + "x" + " y)|z)" * 499 + ")", "256 levels"),
                             ("x " * 70_000, "65536 clauses"), ("x" * 2_000_000, "1 MiB")):
            self.assert_refused(error, "FT.SEARCH i", query)
        for line, error in (("FT.SEARCH i * LIMIT 999999 2", "LIMIT exceeds"), ("FT.SEARCH i * WHAT", "Unknown"),
                            ("FT.SEARCH i * SORTBY x", "nor in schema"), ("FT.SEARCH j *", "j: no such index"),
                            ("FT.SEARCH i x EXPLAINSCORE", "not supported")):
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

    def test_a_sortable_tag_is_grouped_in_lower_case(self):
        self.run_all("FT.CREATE j PREFIX 1 b SCHEMA brand TAG SORTABLE brand AS raw TAG SORTABLE UNF",
                     "HSET b1 brand Sony", "HSET b2 brand SONY")
        self.assertEqual(self.call("FT.AGGREGATE j * GROUPBY 1 @brand"), [1, ["brand", "sony"]])
        self.assertEqual(self.call("FT.AGGREGATE j * GROUPBY 1 @raw"), [2, ["raw", "SONY"], ["raw", "Sony"]])

    def test_pages_load_only_their_own_rows(self):
        """The 40 loads of each key would exceed the limit of a result if all matches were loaded."""
        self.run_all("FT.CREATE j PREFIX 1 p SCHEMA n NUMERIC SORTABLE",
                     *(("HSET", f"p{n:04}", "n", n, "v", f"{n:04}" * 1000) for n in range(3000)))
        load = "LOAD 120 " + " ".join(f"v AS v{n}" for n in range(40))

        def numbers(rows):
            return [int(pairs(row)["v39"][:4]) for row in rows]

        for steps, total, expected in (("LIMIT 2 2", 3000, [2, 3]), ("SORTBY 2 @n DESC MAX 2", 3000, [2999, 2998]),
                                       ("SORTBY 1 @n LIMIT 2900 2", 3000, [2900, 2901]),
                                       ("APPLY -@n AS m FILTER @m<-9 SORTBY 2 @m DESC MAX 2", 2990, [10, 11])):
            count, *rows = self.call(f"FT.AGGREGATE j * {load} {steps}")
            self.assertEqual((count, numbers(rows)), (total, expected), steps)
        (_, *rows), cursor = self.call(f"FT.AGGREGATE j * {load} APPLY @n+1 AS m SORTBY 1 @m MAX 9 WITHCURSOR COUNT 4")
        self.run_all("DEL p0005")
        while cursor != 0:
            (_, *more), cursor = self.call(f"FT.CURSOR READ j {cursor}")
            rows += more
        self.assertEqual((numbers(rows), pairs(rows[-1])["m"]), ([0, 1, 2, 3, 4, 6, 7, 8], "9"))

    def test_a_cursor_leaves_out_keys_that_no_longer_match(self):
        self.run_all("FT.CREATE j PREFIX 1 p SCHEMA n NUMERIC SORTABLE owner TAG",
                     *(("HSET", f"p{n}", "n", n, "owner", "ann") for n in range(4)))
        _, cursor = self.call("FT.AGGREGATE j @owner:{$who} LOAD 1 owner SORTBY 1 @n MAX 2000 WITHCURSOR COUNT 2 "
                              "PARAMS 2 who ann DIALECT 2")
        self.run_all("HSET p2 owner bob")
        (_, *rows), _ = self.call(f"FT.CURSOR READ j {cursor}")
        self.assertEqual([pairs(row) for row in rows], [{"owner": "ann", "n": "3"}])

    def test_rows_match_the_query_while_their_keys_change(self):
        """Every key matches one of the two owners at all times, and the queries last for several turns."""
        keys = 2000
        self.run_all("FT.CREATE j PREFIX 1 p SCHEMA owner TAG",
                     *(("HSET", f"p{n}", "owner", "ann") for n in range(keys)))

        def search():
            for _ in range(5):
                _, *groups = self.call("FT.AGGREGATE j @owner:{ann} GROUPBY 1 @owner")
                self.assertEqual(groups, [["owner", "ann"]])
                total, *rows = self.call(f"FT.SEARCH j @owner:{{ann}} LIMIT 0 {keys}")
                self.assertEqual(rows[1::2], [["owner", "ann"]] * total)
                total, *rows = self.call(f"FT.SEARCH j @owner:{{ann|bob}} SORTBY owner LIMIT 0 {keys}")
                self.assertEqual((total, len(rows), len(set(rows[::2]))), (keys, 2 * keys, keys))

        with concurrent.futures.ThreadPoolExecutor() as pool, self.server.connect() as writer:
            searches = pool.submit(search)
            while not searches.done():
                owner = random.choice(["ann", "bob"])
                writer.pipeline([("HSET", f"p{n}", "owner", owner) for n in range(0, keys, 100)])
        searches.result()

    def test_the_matches_of_one_shard_have_no_part_of_a_transaction(self):
        if hasattr(self.server, "nodes") or self.server.threads > 1:
            self.skipTest(skips.by_design("Each shard is searched at another moment."))
        keys, text = 200, " ".join(f"w{n}" for n in range(100))
        self.run_all("FT.CREATE j PREFIX 1 p SCHEMA side TAG text TEXT",
                     *(("HSET", f"p{n}", "side", n % 2, "text", text) for n in range(keys)))
        swap = "for n = 0, ARGV[1] - 1 do redis.call('hset', 'p' .. n, 'side', (n + ARGV[2]) % 2) end"
        with concurrent.futures.ThreadPoolExecutor() as pool, self.server.connect() as writer:
            counts = pool.submit(lambda: {self.call("FT.SEARCH j @side:{0} LIMIT 0 0")[0] for _ in range(30)})
            for round_ in itertools.takewhile(lambda _: not counts.done(), itertools.count()):
                writer.call("EVAL", swap, 0, keys, round_)
        self.assertEqual(counts.result(), {keys // 2})

    def test_the_cursors_of_one_index_do_not_block_another(self):
        self.run_all("FT.CREATE j SCHEMA n NUMERIC")
        with self.server.connect() as connection:
            cursors = [send(connection, "FT.AGGREGATE j * WITHCURSOR COUNT 1") for _ in range(129)]
            self.assertIn("Too many cursors", cursors[-1])
            self.assertNotEqual(send(connection, "FT.AGGREGATE i * WITHCURSOR COUNT 1")[1], 0)
            send(connection, "FT.DROPINDEX j")
            self.assertEqual(send(connection, f"FT.CURSOR READ j {cursors[0][1]}"), "Cursor not found")

    def test_sortby_keeps_ten_rows_by_default(self):
        for rest, rows in (("", 10), ("MAX 12", 12), ("APPLY 1 AS x LIMIT 0 15", 15), ("GROUPBY 1 @n", 20)):
            self.assertEqual(len(self.call(f"FT.AGGREGATE i * SORTBY 1 @n {rest}")), 1 + rows, rest)

    def test_a_limit_before_or_after_sortby_selects_from_all_sorted_rows(self):
        for steps, expected in (("LIMIT 1 12 SORTBY 2 @n DESC", range(19, 7, -1)),
                                ("SORTBY 1 @n MAX 0", range(1, 11)), ("SORTBY 1 @n MAX 3 LIMIT 2 12", range(3, 15)),
                                ("SORTBY 1 @n MAX 9 LIMIT 0 2", [1, 2]), ("SORTBY 1 @n LIMIT 0 1 LIMIT 1 2", [2, 3]),
                                ("LIMIT 0 2 APPLY -@n AS m SORTBY 1 @m", [20, 19]),
                                ("SORTBY 1 @n FILTER @n>15 LIMIT 0 2", [16, 17]),
                                ("SORTBY 1 @n LIMIT 0 3 GROUPBY 1 @n SORTBY 2 @n DESC", [3, 2, 1])):
            _, *rows = self.call(f"FT.AGGREGATE i * {steps}")
            self.assertEqual([int(pairs(row)["n"]) for row in rows], list(expected), steps)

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
                            ("FT.CREATE j SCHEMA s TEXT PHONETIC dm:en", "not supported"),
                            ("FT.DROPINDEX j", "Unknown Index name"),
                            (f"FT.CREATE {'n' * 200} SCHEMA t TAG", "190 bytes")):
            self.assert_refused(error, line)
        self.assertEqual([self.call(line) for line in ("FT._LIST", "FT.DROPINDEX nick DD", "FT._LIST", "KEYS *")],
                         [["i"], "OK", [], ["q:a"]])
        self.assert_refused("does not exist", "FT.ALIASDEL nick")

    def test_a_filter_decides_which_keys_an_index_has(self):
        condition = "@age>@least && !exists(@hidden) && !startswith(@__key, 'x')"
        self.run_all("HSET a years 10 least 9", "HSET b years 9 least 10", "HSET x years 10 least 9",
                     ("FT.CREATE", "i", "FILTER", condition, *"SCHEMA years AS age NUMERIC".split()),
                     "HSET c years 10 least 9 hidden 1", "HSET d least 9", "HSET e years bad least 9")
        self.assert_matches({"*": "a"})
        self.run_all("HSET a hidden 1", "HINCRBY b years 2", "HDEL c hidden", "HPEXPIRE c 30 FIELDS 1 least")
        time.sleep(0.05)
        self.assert_matches({"*": "b"})
        info = pairs(self.call("FT.INFO i"))
        self.assertEqual((pairs(info["index_definition"])["filter"], info["hash_indexing_failures"]), (condition, 0))
        self.run_all("FT.CREATE j ON JSON FILTER '@kind==\"book\" && @n*2>2' SCHEMA $.type AS kind TAG",
                     *(("JSON.SET", key, "$", json.dumps({"type": kind, "n": n}))
                       for key, kind, n in (("j", "book", 2), ("k", "film", 2), ("l", "book", 1), ("m", "book", "x"))))
        self.assertEqual(keys_of(self.server, "*", "j"), ["j"])
        self.assertEqual(pairs(self.call("FT.INFO j"))["Index Errors"][-1], "m")
        self.run_all(f"FT.CREATE k FILTER {'+'.join(['strlen(@t)'] * 99)} SCHEMA n TAG",
                     ("HSET", "t", "t", "x" * 10**6))
        self.assertIn("too expensive", pairs(self.call("FT.INFO k"))["Index Errors"][3])
        self.assert_refused("Syntax error", "FT.CREATE l FILTER @n> SCHEMA n TAG")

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
        if hasattr(self.server, "nodes"):
            self.assertIn("a script cannot search keys that it has changed", self.call("EVAL", script, 1, "a"))
        else:
            self.assertEqual(self.call("EVAL", script, 1, "a"), [1, "b"])
        self.assertIn("transaction", self.run_all("MULTI", "FT.DROPINDEX i DD", "EXEC")[0])

    def test_no_write_comes_between_the_searches_of_a_transaction_or_script(self):
        if hasattr(self.server, "nodes"):
            self.skipTest(skips.by_design("A cluster locks only the keys that a transaction names."))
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

    def test_only_a_user_who_reads_all_its_keys_changes_an_index(self):
        self.run_all("FT.CREATE a PREFIX 1 a:x SCHEMA t TAG", "FT.CREATE b PREFIX 2 a: b: SCHEMA t TAG",
                     "FT.ALIASADD nick b", "HSET a:x1 t mine", "HSET b:1 t secret",
                     "ACL SETUSER tenant on nopass ~a:* ~b: +@search",
                     "ACL SETUSER app on nopass ~* +@all -@dangerous")
        self.addCleanup(self.run_all, "ACL DELUSER tenant app")
        with self.server.connect() as connection:
            send(connection, "AUTH tenant any")
            for line in ("FT.DROPINDEX b", "FT.ALTER nick SCHEMA ADD u TAG", "FT.ALIASADD mine b", "FT.ALIASDEL nick",
                         "FT.ALIASUPDATE nick a"):
                self.assertIn("NOPERM", send(connection, line), line)
            self.assertEqual(send(connection, "FT.TAGVALS b t"), ["mine"])
            self.assertEqual(send(connection, "FT.ALTER a SCHEMA ADD u TAG"), "OK")
            send(connection, "AUTH app any")
            self.assertIn("NOPERM", send(connection, "FT.DROPINDEX a DD"))


class Suggestions(SearchCase):
    def test_completions_ignore_case_and_are_ordered_by_score(self):
        self.assertEqual([self.call(f"FT.SUGADD s {words}") for words in (
            "hello 1", "'Hello World' 9 PAYLOAD p", "help 1", "hello 1 INCR", "Äpfel 1", "yellow 50")],
            [1, 2, 3, 3, 4, 5])
        for words, expected in (("hel", ["Hello World", "hello", "help"]), ("HELLO MAX 1", ["hello"]),
                                ("äp", ["Äpfel"]), ("x", []), ("helo FUZZY MAX 9", ["Hello World", "hello", "help"]),
                                ("hell FUZZY MAX 2", ["yellow", "Hello World"]), ("apfel FUZZY", ["Äpfel"]),
                                ("hel MAX 2 WITHPAYLOADS", ["Hello World", "p", "hello", None]),
                                ("hel MAX 1 WITHSCORES", ["Hello World", "3"])):
            self.assertEqual(self.call(f"FT.SUGGET s {words}"), expected, words)
        self.assertEqual([self.call(line) for line in ("TYPE s", "FT.SUGDEL s help", "FT.SUGDEL s x", "FT.SUGLEN s")],
                         ["trietype0", 1, 0, 4])

    def test_the_key_ends_with_its_last_string(self):
        self.run_all("FT.SUGADD s only 1", "FT.SUGDEL s only", "SET text 1")
        self.assertEqual([self.call(line) for line in ("EXISTS s", "FT.SUGLEN s", "FT.SUGGET s o")], [0, 0, []])
        for line, error in (("FT.SUGADD text x 1", "WRONGTYPE"), ("FT.SUGADD s x y", "invalid score"),
                            (f"FT.SUGADD s {'x' * 1025} 1", "1 KiB"), ("FT.SUGGET s x MAX 0", "MAX")):
            self.assert_refused(error, line)


if __name__ == "__main__":
    compat_case.main()
