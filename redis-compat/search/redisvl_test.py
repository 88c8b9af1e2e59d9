#!/usr/bin/env python3
"""The semantic cache, message history and router of redisvl, unmodified.

This program installs redisvl from conda-forge, once, and runs again with it. It is skipped where micromamba is missing.
"""

import pathlib
import sys
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge
from search.search_case import run


def embed(text):
    """Texts with the same words get the same vector."""
    vector = [0.0] * 64
    for word in text.lower().strip("?").split():
        vector[zlib.crc32(word.encode()) % len(vector)] += 1
    return vector


class RedisVl(compat_case.ServerCase):
    def setUp(self):
        from redisvl.utils.vectorize import CustomVectorizer

        super().setUp()
        node = self.server.one_node()
        self.url = f"redis://{node.host}:{node.port}"
        self.options = {"redis_url": self.url, "vectorizer": CustomVectorizer(embed)}

    def test_semantic_cache(self):
        from redisvl.extensions.cache.llm import SemanticCache
        from redisvl.query.filter import Tag

        def connect():
            return SemanticCache("answers", 0.2, ttl=60, filterable_fields=[{"name": "user", "type": "tag"}],
                                 **self.options)

        connect().store("What is the capital of France?", "Paris", filters={"user": "a-1"})
        cache = connect()  # This compares the schema with FT.INFO.
        self.assertEqual([hit["response"] for hit in cache.check("the capital of France is what")], ["Paris"])
        self.assertEqual(cache.check("How high is Mount Everest?"), [])
        for user, hits in (("a-1", 1), ("b", 0)):
            self.assertEqual(len(cache.check("capital of France is what", filter_expression=Tag("user") == user)), hits)
        cache.delete()
        self.assertEqual(run(self.server, "DBSIZE"), 0)

    def test_message_history(self):
        from redisvl.extensions.message_history import SemanticMessageHistory

        history = SemanticMessageHistory("chat", distance_threshold=0.4, **self.options)
        history.store("I like green tea", "Noted")
        history.store("My train leaves at noon", "Good trip")
        self.assertEqual(history.get_recent(2, as_text=True), ["My train leaves at noon", "Good trip"])
        self.assertEqual(history.get_relevant("do I like tea", as_text=True), ["I like green tea"])

    def test_router(self):
        from redisvl.extensions.router import Route, SemanticRouter

        routes = [Route(name="sports", references=["who won the match", "football scores"], distance_threshold=0.5),
                  Route(name="food", references=["recipe for soup"], distance_threshold=0.5)]
        router = SemanticRouter(name="topics", routes=routes, **self.options)
        self.assertEqual([router(text).name for text in ("who won", "a soup recipe", "quantum")],
                         ["sports", "food", None])

    def test_text_and_hybrid_queries_on_an_existing_index(self):
        from redisvl.index import SearchIndex
        from redisvl.query import AggregateHybridQuery, CountQuery, HybridQuery, TextQuery
        from redisvl.query.filter import Text

        vector = {"dims": 64, "algorithm": "hnsw", "distance_metric": "cosine", "datatype": "float32"}
        SearchIndex.from_dict({"index": {"name": "notes", "prefix": "note", "storage_type": "json"},
                               "fields": [{"name": "text", "type": "text"},
                                          {"name": "vector", "type": "vector", "attrs": vector}]},
                              redis_url=self.url).create()
        index = SearchIndex.from_existing("notes", redis_url=self.url)
        index.load([{"text": text, "vector": embed(text)} for text in ("red apples", "green pears", "red wine")])
        self.assertEqual(index.query(CountQuery("@text:red")), 2)
        for query in (TextQuery("pear", "text", return_fields=["text"], stopwords=None),
                      AggregateHybridQuery("pear", "text", embed("green"), "vector", return_fields=["text"],
                                           stopwords=None)):
            self.assertEqual(index.query(query)[0]["text"], "green pears")
        for options in ({}, {"combination_method": "RRF", "vector_search_method": "KNN", "yield_vsim_score_as": "v"},
                        {"combination_method": "LINEAR", "vector_search_method": "RANGE", "range_radius": 0.9,
                         "yield_text_score_as": "t", "yield_combined_score_as": "both",
                         "filter_expression": Text("text") % "red"}):
            query = HybridQuery("wine", "text", embed("red wine"), "vector", return_fields=["text"], num_results=2,
                                stopwords=None, **options)
            rows = index.query(query)
            self.assertEqual([row["text"] for row in rows], ["red wine", "red apples"], options)
        self.assertAlmostEqual(float(rows[0]["both"]), 0.3 * float(rows[0]["t"]) + 0.7)


if __name__ == "__main__":
    conda_forge.run_with_python("redisvl", "redisvl")
    compat_case.main()
