#!/usr/bin/env python3
"""Scorers, highlighting, synonyms, spelling, FT.CONFIG, FT.EXPLAIN and FT.PROFILE."""

import concurrent.futures
import math
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case
from harness.replication_case import ReplicationCase, call
from harness.waiting import wait_until
from search import commands_test
from search.search_case import keys_of, pairs, run


class Scores(commands_test.SearchCase):
    def scores(self, query, *options):
        _, *flat = self.call("FT.SEARCH i", query, "NOCONTENT", "WITHSCORES", "LIMIT", 0, 1000, *options)
        return {key.removeprefix("{s}"): float(score) for key, score in pairs(flat).items()}

    def test_the_very_word_ranks_before_a_rare_form_of_it(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT", "HSET {s}other t 'runs shoes'",
                     *(("HSET", f"{{s}}{n}", "t", "running shoes" if n < 30 else "blue item") for n in range(100)))
        for scorer in ("BM25STD", "BM25", "TFIDF"):
            for query, better, worse in (("running", "0", "other"), ("runs", "other", "0")):
                scores = self.scores(query, "SCORER", scorer)
                self.assertGreater(scores[better], scores[worse], (scorer, query))

    def test_an_inflected_word_scores_as_itself_and_as_its_stem(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT u TEXT NOSTEM", "HSET {s}a t 'red shoes' u shoes")
        self.assertEqual([self.scores(query, "SCORER", "TFIDF")["a"] for query in ("red", "@t:shoes", "@u:shoes")],
                         [1, 2, 1])

    def test_a_word_that_is_common_in_one_field_is_not_rare_in_another(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT u TEXT", "HSET {s}a t x u y", "HSET {s}b t y u x",
                     *(("HSET", f"{{s}}{n}", "t", "x", "u", "z") for n in range(20)))
        self.assertEqual(self.scores("x")["a"], self.scores("x")["b"])

    def test_the_formulas(self):
        self.run_all("FT.CREATE i SCORE_FIELD s SCHEMA t TEXT", "HSET {s}a t 'x y' s 0.5", "HSET {s}b t 'x x z z z y'")
        for scorer, query, expected in (
                ("TFIDF", "x", (1 / 2, 2 / 3)), ("TFIDF", "x y", (1, 1 / 4)), ("TFIDF.DOCNORM", "x", (1 / 4, 1 / 3)),
                ("BM25", "x", (1 / 8, 2 / 5)), ("DISMAX", "x y", (2, 3)), ("DISMAX", "x|y", (1, 2)),
                ("DOCSCORE", "x", (0.5, 1)), ("HAMMING", "x", (0, 0))):
            scores = self.scores(query, "SCORER", scorer)
            for key, score in zip("ab", expected):
                self.assertAlmostEqual(scores[key], score, 6, (scorer, query, key))
        self.assertAlmostEqual(self.scores("x", "SCORER", "BM25STD.TANH", "BM25STD_TANH_FACTOR", 2)["b"],
                               math.tanh(self.scores("x")["b"] / 2))
        self.assert_refused("not supported", "FT.SEARCH i x SCORER other")

    def test_scores_are_normalized_by_the_best_of_all_shards(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT n NUMERIC",
                     *(("HSET", n, "n", n, "t", "x " * n + "y " * 5) for n in range(1, 40)))
        normalized = self.scores("x", "SCORER", "BM25STD.NORM")
        self.assertEqual(max(normalized.values()), 1)
        _, _, first = self.call("FT.SEARCH i x NOCONTENT WITHSCORES SCORER BM25STD.NORM SORTBY n LIMIT 0 1")
        self.assertLess(float(first), 1)
        _, row = self.call("FT.AGGREGATE i x ADDSCORES SCORER BM25STD.NORM GROUPBY 0 REDUCE MAX 1 @__score AS best")
        self.assertEqual(row, ["best", "1"])


class Highlighting(commands_test.SearchCase):
    def values(self, line):
        return pairs(self.call(f"FT.SEARCH i {line}")[2])

    def test_tags(self):
        self.run_all("FT.CREATE i SCHEMA t AS title TEXT b TEXT g TAG", "FT.SYNUPDATE i 1 fox vixen",
                     "HSET a t 'The Fox runs, Größe!' b 'A vixen  and a fox' g fox")
        self.assertEqual(self.values("'fox running' HIGHLIGHT"), {
            "t": "The <b>Fox</b> <b>runs</b>, Größe!", "b": "A <b>vixen</b>  and a <b>fox</b>", "g": "fox"})
        self.assertEqual(self.values("'@title:(fox grö*) -@b:runs' HIGHLIGHT TAGS [ ] RETURN 4 title b AS x"),
                         {"title": "The [Fox] runs, [Größe]!", "x": "A vixen  and a fox"})
        self.assertEqual(self.values("%fix% HIGHLIGHT FIELDS 1 b TAGS {} %s RETURN 2 title b"),
                         {"title": "The Fox runs, Größe!", "b": "A vixen  and a {}fox%s"})
        for options, error in (("HIGHLIGHT FIELDS 1 z", "not in schema"), ("HIGHLIGHT TAGS x", "TAGS"),
                               ("SUMMARIZE FRAGS 0", "FRAGS"), ("SUMMARIZE LEN -1", "LEN")):
            self.assert_refused(error, f"FT.SEARCH i fox {options}")

    def test_fragments(self):
        words = [f"word{n % 10}" for n in range(100)]
        words[20], words[50], words[51], words[99] = "red", "red\n", "fox", "fox"
        self.run_all("FT.CREATE i SCHEMA t TEXT u TEXT", ("HSET", "a", "t", " ".join(words), "u", "other " * 100))
        self.assertEqual(self.values("'red fox' SUMMARIZE LEN 2 SEPARATOR | HIGHLIGHT TAGS < >"), {
            "t": "word9 <red> word1|word9 <red> <fox> word2|word8 <fox>|", "u": " ".join(["other"] * 6)})
        self.assertEqual(self.values("'red fox' SUMMARIZE FIELDS 1 t FRAGS 1 LEN 0"),
                         {"t": "red fox... ", "u": "other " * 100})

    def test_documents(self):
        self.run_all("FT.CREATE i ON JSON SCHEMA $.t AS t TEXT $.l[*] AS l TEXT",
                     """JSON.SET a $ '{"t": "red fox", "l": ["fox"]}'""")
        self.assertEqual(self.values("fox HIGHLIGHT RETURN 1 t"), {"t": "red <b>fox</b>"})
        self.assert_refused("requires RETURN", "FT.SEARCH i fox HIGHLIGHT")
        self.assert_refused("multi-value", "FT.SEARCH i fox HIGHLIGHT RETURN 1 l")


class Words(commands_test.SearchCase):
    def test_synonyms(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT", "FT.ALIASADD nick i", "HSET a t boy", "HSET b t child",
                     "HSET c t baby", "FT.SYNUPDATE nick g Boy child", "FT.SYNUPDATE i h SKIPINITIALSCAN baby",
                     "FT.SYNUPDATE i h child 'x | *'", "FT.ALTER i SCHEMA ADD u TEXT")
        self.assert_matches({"boy": "ab", "child": "abc", "baby": "bc", '"boy"': "a", "-boy": "c", "@u:boy": ""})
        self.assert_matches({"boy": "a"}, "VERBATIM")
        self.assertEqual(self.call("FT.SYNDUMP i", protocol=3),
                         {"baby": ["h"], "boy": ["g"], "child": ["g", "h"], "x | *": ["h"]})
        self.assertEqual(self.run_all("FT.DROPINDEX i", "FT.CREATE i SCHEMA t TEXT", "FT.SYNDUMP i"), [])
        for line in ("FT.SYNUPDATE j g x", "FT.SYNDUMP j"):
            self.assert_refused("Unknown index", line)

    def test_dictionaries(self):
        self.assertEqual([self.call(line) for line in (
            "FT.DICTADD d b A b", "FT.DICTADD d b c", "FT.DICTDEL d c x", "FT.DICTDUMP d", "FT.DICTDEL d A b",
            "FT.DICTDUMP d", "FT.DICTDEL d A")], [2, 1, 1, ["A", "b"], 2, [], 0])
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            self.assertEqual(list(pool.map(lambda n: self.call("FT.DICTADD d", n), range(6))), [1] * 6)
        self.assertEqual(self.call("FT.DICTDUMP d"), list("012345"))
        self.assertEqual(self.call("FT.DICTADD large", "x" * 600_000), 1)
        self.assert_refused("1 MiB", "FT.DICTADD d", "y" * 600_000)
        self.assert_refused("190 bytes", "FT.DICTADD", "n" * 200, "x")

    def test_spelling(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT u TEXT", "HSET a t lorem u lorem", "HSET b t 'lorem valid'",
                     "HSET c u form", "HSET secret t lord", "FT.DICTADD d Lore lorm",
                     "ACL SETUSER speller on nopass +@all ~?")
        self.assertEqual(self.call("FT.SPELLCHECK i 'valid Lorm vlis lorm'"), [
            ["TERM", "lorm", [["0.5", "lorem"], ["0.25", "form"], ["0.25", "lord"]]], ["TERM", "vlis", []]])
        self.assertEqual(self.call("FT.SPELLCHECK i vlis DISTANCE 2"), [["TERM", "vlis", [["0.25", "valid"]]]])
        self.assertEqual(self.call("FT.SPELLCHECK i @u:lorm TERMS INCLUDE d", protocol=3),
                         {"results": {"lorm": [{"form": 0.25}, {"lorem": 0.25}, {"Lore": 0}, {"lorm": 0}]}})
        self.assertEqual(self.call("FT.SPELLCHECK i 'lorm lore' TERMS EXCLUDE d"), [])
        self.assertEqual(self.run_all("AUTH speller x", "FT.SPELLCHECK i lord"), [["TERM", "lord", []]])
        for options, error in (("DISTANCE 5", "DISTANCE"), ("TERMS INCLUDE e", "Dict does not"), ("TERMS d", "TERMS")):
            self.assert_refused(error, f"FT.SPELLCHECK i x {options}")


class Inspection(commands_test.SearchCase):
    def test_each_setting_has_its_effect(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT", "HSET {s}a t 'aa ab ac'")
        for name, value, line, error in (("MINPREFIX", 2, "a*", "MINPREFIX"), ("MAXEXPANSIONS", 2, "a*", "more terms"),
                                         ("MAXSEARCHRESULTS", 5, "* LIMIT 3 3", "maximum of 5")):
            [[_, before]] = self.call("FT.CONFIG GET", name)
            self.run_all(("FT.CONFIG", "SET", name.lower(), value))
            self.assertEqual(self.call("FT.CONFIG GET *", protocol=3)[name], str(value))
            self.assert_refused(error, f"FT.SEARCH i {line}")
            self.assertEqual(self.run_all(("FT.CONFIG", "SET", name, before), f"FT.SEARCH i {line}")[0], 1)
        self.run_all("FT.CONFIG SET DEFAULT_DIALECT 2", "FT.CONFIG SET ON_TIMEOUT FAIL")
        self.assertEqual(self.call("CONFIG GET search-default-dialect")[1], "2")
        self.run_all("FT.CONFIG SET DEFAULT_DIALECT 1", ("HSET", "b", "t", " ".join(f"w{n}" for n in range(5000))),
                     "FT.SEARCH i w1 NOCONTENT", "FT.CONFIG SET TIMEOUT 1")
        self.addCleanup(self.run_all, "FT.CONFIG SET TIMEOUT 10000")
        self.assert_refused("Timeout", "FT.SEARCH i", "|".join(["%%%abcdefg%%%"] * 200))
        for line, error in (("TIMEOUT null", "integer"), ("NOGC true", "Invalid option"),
                            ("ON_TIMEOUT RETURN", "not supported"), ("DEFAULT_DIALECT 5", "between")):
            self.assert_refused(error, f"FT.CONFIG SET {line}")

    def test_explain(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT g TAG n NUMERIC v " + commands_test.VECTOR)
        query = '@t:runs -"red fox" ~fo* @g:{x} @n:[(1 2.5]'
        lines = ["INTERSECT {", "  @t:UNION {", "    @t:runs", "    @t:+run(expanded)", "    @t:run(expanded)", "  }",
                 "  NOT{", "    EXACT {", "      red", "      fox", "    }", "  }", "  OPTIONAL{", "    PREFIX{fo*}",
                 "  }", "  TAG:@g {", "    x", "  }", "  NUMERIC {1.000000 < @n <= 2.500000}",
                 "}", ""]
        self.assertEqual(self.call("FT.EXPLAINCLI i", query, "DIALECT", 2), lines)
        self.assertEqual(self.call("FT.EXPLAIN i", query, "DIALECT", 2), "\n".join(lines))
        self.assertIn("K=3 nearest", self.call("FT.EXPLAIN i '*=>[KNN 3 @v $q]' PARAMS 2 q 12345678"))
        self.assert_refused("Syntax error", "FT.EXPLAIN i (")
        self.assert_refused("no such index", "FT.EXPLAIN j x")

    def test_profile(self):
        self.run_all("FT.CREATE i SCHEMA t TEXT n NUMERIC", "HSET a t red n 1", "HSET b t fox n 2", "HSET c t x n 3")
        for command, rest in (("SEARCH", "red|fox SORTBY n"),
                              ("AGGREGATE", "red|fox LOAD 1 t SORTBY 3 @n ASC @n LIMIT 0 2")):
            expected = self.call(f"FT.{command} i {rest}")
            results, profile = self.call(f"FT.PROFILE i {command} QUERY {rest}")
            self.assertEqual((results, profile[::2]), (expected, ["Shards", "Coordinator"]))
            reply = self.call(f"FT.PROFILE i {command} QUERY {rest}", protocol=3)
            self.assertEqual(reply["Results"]["total_results"], 2)
            self.assertGreater(sum(shard["Total profile time"] for shard in reply["Profile"]["Shards"]), 0)
            unions = [shard["Iterators profile"] for shard in reply["Profile"]["Shards"]]
            self.assertEqual(sum(union["Number of matches"] for union in unions), 2)
            self.assertEqual([child["Term"] for child in unions[0]["Child iterators"]], ["red", "fox"])
        self.assertIn("in the union is 2", str(self.call("FT.PROFILE i SEARCH LIMITED QUERY red|fox")))
        for rest, error in (("OTHER QUERY x", "SEARCH"), ("SEARCH LIMITED QUERY", "QUERY"),
                            ("SEARCH QUERY (", "Syntax")):
            self.assert_refused(error, f"FT.PROFILE i {rest}")


class Durability(ReplicationCase):
    DEFINE = ("FT.CREATE i SCHEMA t TEXT", "HSET a t boy", "FT.SYNUPDATE i g boy child", "FT.DICTADD d x y")

    def test_word_lists_and_settings_survive_a_restart_of_all_nodes(self):
        cluster = self.cluster()
        run(cluster.nodes[0], *self.DEFINE, "FT.CONFIG SET MINPREFIX 3")
        cluster.stop()
        for node in cluster.nodes:
            node.start()
        cluster.wait_until_agreed()
        for node in cluster.nodes:
            self.assertEqual((keys_of(node, "child"), run(node, "FT.DICTDUMP d"), run(node, "FT.CONFIG GET MINPREFIX")),
                             (["a"], ["x", "y"], [["MINPREFIX", "3"]]))

    def test_word_lists_reach_followers_and_backups(self):
        def has_all(server):
            return (call(server, "FT.SEARCH", "i", "kid @u:{x}", "LIMIT", 0, 0) == [1]
                    and call(server, "FT.DICTDUMP", "d") == [b"y", b"z"])

        master, follower, restored = self.node(), self.node(), self.node()
        run(master, *self.DEFINE)
        call(follower, "REPLICAOF", "127.0.0.1", master.port)
        wait_until("the follower has the dictionary", lambda: call(follower, "FT.DICTDUMP", "d") == [b"x", b"y"])
        backup = Backup(self, master)
        run(master, "FT.SYNUPDATE i g kid", "FT.DICTADD d z", "FT.DICTDEL d x", "FT.ALTER i SCHEMA ADD u TAG",
            "HSET a u x")
        wait_until("the follower has the changes", lambda: has_all(follower))
        backup.next_second()
        backup.next_second()
        self.assertEqual(backup.restore(restored)[0], 0)
        self.assertTrue(has_all(restored))


if __name__ == "__main__":
    compat_case.main()
