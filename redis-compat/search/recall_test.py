#!/usr/bin/env python3
"""The recall of HNSW fields beside that of hnswlib, with the same M and EF, on data that is hard to quantize.

This program installs hnswlib from conda-forge, once, and runs again with it. It is skipped where micromamba is missing.
"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, conda_forge
from harness.waiting import wait_until
from search.search_case import pairs, run

QUERIES, M, EF_CONSTRUCTION, EF_RUNTIME = 200, 16, 200, 64
TOLERANCE = 0.03


def kinds_of_data(random, count):
    """Yields a name, a metric and the vectors."""
    import numpy

    def clustered(topics, dimensions, noise):
        centres = random.normal(size=(topics, dimensions))
        return centres[random.integers(topics, size=count)] + noise * random.normal(size=(count, dimensions))

    def norms(spread):
        return random.lognormal(sigma=spread, size=(count, 1))

    yield "places in a city", "L2", [52.4, 13.2] + random.random((count, 2)) * [0.3, 0.4]
    years = random.integers(2010, 2026, size=(count, 1))
    yield "a year and ratings", "L2", numpy.hstack([years, 5 * random.random((count, 5))])
    yield "near-identical texts", "COSINE", clustered(10, 48, 0.03)
    yield "widely varying norms", "IP", random.normal(size=(count, 48)) * norms(1)
    yield "topics with varying norms", "IP", clustered(100, 48, 0.5) * norms(0.3)
    yield "one outlier dimension", "COSINE", clustered(100, 64, 0.5) + 200 * numpy.eye(64)[0]
    yield "features of unlike scales", "L2", random.normal(size=(count, 16)) * numpy.logspace(-2, 3, 16)
    yield "sparse counts", "L2", random.poisson(numpy.exp(clustered(50, 32, 0.3) * 1.5)) + random.random((count, 32))


def distances(metric, vectors, query):
    import numpy

    if metric == "L2":
        return ((vectors - query) ** 2).sum(axis=1)
    return -(vectors @ query) / (numpy.linalg.norm(vectors, axis=1) if metric == "COSINE" else 1)


def results_of_hnswlib(metric, vectors, queries):
    import hnswlib

    graph = hnswlib.Index(space=metric.lower(), dim=vectors.shape[1])
    graph.init_index(len(vectors), M=M, ef_construction=EF_CONSTRUCTION)
    graph.add_items(vectors, num_threads=1)
    graph.set_ef(EF_RUNTIME)
    return graph.knn_query(queries, k=10, num_threads=1)[0]


class Recall(compat_case.ServerCase):
    def load(self, metric, vectors):
        run(self.server, "FLUSHALL",
            f"FT.CREATE i SCHEMA v VECTOR HNSW 12 TYPE FLOAT32 DIM {vectors.shape[1]} DISTANCE_METRIC {metric} "
            f"M {M} EF_CONSTRUCTION {EF_CONSTRUCTION} EF_RUNTIME {EF_RUNTIME}",
            *(("HSET", number, "v", vector.tobytes()) for number, vector in enumerate(vectors)))

    def results(self, queries):
        wait_until("the graph", lambda: pairs(run(self.server, "FT.INFO i"))["unlinked_vectors"] == 0, 900)
        search = "FT.SEARCH", "i", "*=>[KNN 10 @v $q]", "NOCONTENT", "PARAMS", 2, "q"
        return [[int(key) for key in run(self.server, (*search, query.tobytes()))[1:]] for query in queries]

    def check(self, count):
        import numpy

        for name, metric, data in kinds_of_data(numpy.random.default_rng(1), count + QUERIES):
            vectors, queries = numpy.split(data.astype(numpy.float32), [count])
            self.load(metric, vectors)
            both = results_of_hnswlib(metric, vectors, queries), self.results(queries)
            exact, found = vectors.astype(float), [0, 0]
            for number, query in enumerate(queries):
                apart = distances(metric, exact, query.astype(float))
                tenth = numpy.partition(apart, 9)[9]
                for side, results in enumerate(both):
                    found[side] += (apart[results[number]] <= tenth).sum()
            theirs, ours = (each / (10 * QUERIES) for each in found)
            print(f"{count} vectors, {name} ({metric}): {ours:.3f}, hnswlib {theirs:.3f}", flush=True)
            with self.subTest(name):
                self.assertGreaterEqual(ours, theirs - TOLERANCE)

    def test_5000_vectors(self):
        self.check(5000)

    def test_100000_vectors(self):
        self.check(100_000)


if __name__ == "__main__":
    conda_forge.run_with_python("hnswlib", "hnswlib", "numpy")
    compat_case.main()
