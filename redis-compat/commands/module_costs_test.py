#!/usr/bin/env python3
"""Every command of a module with large inputs and at its limits, on a server with a cap on its memory.

A case runs at a size and at ten times that size. Its CPU time and memory must grow no faster than its input and output,
and another client must not wait for long. Waits are counted in CPU seconds of the server, which depend less on what
else the machine does.
"""

import concurrent.futures
import json
import pathlib
import random
import resource
import struct
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, server, wire

MB = 1_000_000
MEMORY_CAP_BYTES = 3 << 30
WAIT_S, WAIT_S_PER_MB = 0.25, 0.025
# On a slow core, the largest cases of these commands exceed that wait. limits.md has the figures.
WAIT_FACTORS = {"JSON.": 3, "HGETEX": 3, "BF.INSERT": 1.5, "CF.INSERT": 2.5, "CMS.": 1.5, "FT.SEARCH": 1.5,
                "FT.PROFILE": 1.5, "TDIGEST.MERGE": 1.5, "TS.MADD": 7}
# Below these, the clock ticks and the allocator's reserves would decide.
CPU_FLOOR_S, MEMORY_FLOOR_BYTES = 0.05, 32 * MB
VECTOR = "v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"


def words(line, *more):
    return [*line.split(), *more]


def document(value, key="k"):
    return ["JSON.SET", key, "$", json.dumps(value, separators=(",", ":"))]


def orders(count):
    return document([{"id": n, "name": f"n{n}", "paid": True, "tags": ["a", "b"]} for n in range(count)])


def assignments(paths):
    return words("JSON.MSET", *(word for path in paths for word in ("k", path, 0)))


def json_cases(n):
    """Yields the commands that prepare a case, and the command itself."""
    for line in ("GET k INDENT t NEWLINE n $", "GET k $..name", "GET k $[?(@.id>9&&@.name=~'n1.*')]",
                 "MGET k k $[*].id", "TYPE k $[*].*", "STRLEN k $[*].name", "OBJLEN k $[*]", "OBJKEYS k $[*]",
                 "RESP k", "ARRLEN k $..tags",
                 "DEBUG MEMORY k $[*]", "ARRINDEX k $ 1", "ARRAPPEND k $[*].tags 1", "ARRINSERT k $[*].tags 1 1",
                 "ARRPOP k $[*].tags", "ARRTRIM k $[*].tags 0 0", "NUMINCRBY k $[*].id 1", "NUMMULTBY k $[*].id 2",
                 "NUMPOWBY k $[*].id 2", 'STRAPPEND k $[*].name "x"', "TOGGLE k $[*].paid", "CLEAR k $[*].tags",
                 "DEL k $[*].name", "FORGET k $[?(@.id>9)]", "SET k $[*].name null", 'MERGE k $[*] {"new":1}'):
        yield [orders(n)], words("JSON." + line)
    yield [], orders(n)
    yield [orders(n)], assignments(f"$[{i}].id" for i in range(n))
    yield [orders(n)], assignments(f"$[?(@.id=={i})].id" for i in range(200))
    yield [document([0, 0])], words("JSON.ARRINSERT k $ 1", *range(n))
    letters = random.Random(1).choices("ab", k=20 * n)
    yield [document(["".join(letters)])], words("JSON.GET k", '$[?(@ =~ "a[ab]{500}c")]')


def sketch_cases(n):
    items = [f"item:{i}" for i in range(n)]
    large, layered = words(f"BF.RESERVE k 0.001 {500 * n}"), words("BF.RESERVE k 0.01 100 EXPANSION 1")
    for reserve in (large, layered):
        yield [reserve], ["BF.MADD", "k", *items]
    yield [], words("BF.INSERT k CAPACITY 1000 ITEMS", *items)
    filled = [words(f"BF.RESERVE k 0.001 {10 * n}"), ["BF.MADD", "k", *items]]
    for command in (["BF.MEXISTS", "k", *items], ["BF.ADD", "k", "x" * 100 * n], ["BF.EXISTS", "k", "x" * 100 * n],
                    *map(words, ("BF.CARD k", "BF.INFO k", "BF.DEBUG k", "BF.SCANDUMP k 1")),
                    ["BF.LOADCHUNK", "k", 1 + 10 * n, "\1" * 10 * n]):
        yield filled, command
    increments = ["CMS.INCRBY", "k", *(word for item in items for word in (item, 1))]
    sketch = words(f"CMS.INITBYDIM k {10 * n} 5")
    yield [sketch], increments
    yield [words("CMS.INITBYDIM k 10 4096")], increments
    for command in (["CMS.QUERY", "k", *items], words("CMS.INFO k"), words("CMS.MERGE k 2 k k")):
        yield [sketch, increments], command
    yield [], words(f"CMS.INITBYPROB k {1 / n} 0.01")


def cuckoo_digest_top_cases(n):
    items = [f"item:{i}" for i in range(n)]
    for reserve in (words(f"CF.RESERVE k {100 * n}"), words("CF.RESERVE k 100 MAXITERATIONS 65535")):
        yield [reserve], words("CF.INSERT k ITEMS", *items)
    yield [], words("CF.INSERTNX k ITEMS", *items)
    filled = [words(f"CF.RESERVE k {n // 4}"), words("CF.INSERT k ITEMS", *items)]
    for command in (["CF.MEXISTS", "k", *items], ["CF.LOADCHUNK", "k", 1 + n // 8, "\1" * (n // 8)],
                    *([f"CF.{name}", "k", "x" * 100 * n] for name in ("ADD", "ADDNX", "EXISTS", "COUNT", "DEL")),
                    *map(words, ("CF.COMPACT k", "CF.INFO k", "CF.DEBUG k", "CF.SCANDUMP k 1"))):
        yield filled, command
    digest, values = words(f"TDIGEST.CREATE k COMPRESSION {n}"), words("TDIGEST.ADD k", *range(n))
    yield [], digest
    yield [digest], values
    for command in (*([f"TDIGEST.{name}", "k", *range(n)] for name in "CDF RANK REVRANK BYRANK BYREVRANK".split()),
                    words("TDIGEST.QUANTILE k", *(i / n for i in range(n))), words("TDIGEST.MERGE k 1000", *"k" * 1000),
                    *(words(f"TDIGEST.{line}") for line in ("MIN k", "MAX k", "INFO k", "RESET k", "MERGE k 2 k k",
                                                            "TRIMMED_MEAN k 0 1"))):
        yield [digest, values], command
    for top in (words(f"TOPK.RESERVE k 100 {n} 5 0.9"), words(f"TOPK.RESERVE k {n // 2} 8 7 0.999")):
        yield [top], ["TOPK.ADD", "k", *items]
        yield [top], ["TOPK.INCRBY", "k", *(word for item in items for word in (item, 100_000))]
        for command in (["TOPK.QUERY", "k", *items], ["TOPK.COUNT", "k", *items], words("TOPK.LIST k")):
            yield [top, ["TOPK.ADD", "k", *items[:1000]]], command
    yield [top], words("TOPK.INFO k")


def time_series_cases(n):
    samples = words("TS.MADD", *(word for time in range(n) for word in ("k", 10 * time, time % 97)))
    ruled = [*map(words, ("TS.CREATE k LABELS a b", "TS.CREATE sums", "TS.CREATERULE k sums AGGREGATION sum 20"))]
    yield ruled, samples
    yield [ruled[0]], words("TS.MADD", *(word for time in range(n, 0, -1) for word in ("k", time, 1)))
    one_bucket = [*ruled[:2], words(f"TS.CREATERULE k sums AGGREGATION avg {10 * n}"), words(f"TS.ADD k {10 * n} 1")]
    yield one_bucket, samples
    yield [], words("TS.CREATE k LABELS", *(word for label in range(n // 100) for word in (label, "x")))
    for line in ("ADD k 5 1", "INCRBY k 1", "DECRBY k 1", f"DEL k 5 {5 * n}", "GET k", "INFO k", "ALTER k RETENTION 9",
                 "RANGE k - +", "REVRANGE k - + AGGREGATION twa,std.p 5 EMPTY", "DELETERULE k sums",
                 "MRANGE - + FILTER a=b GROUPBY a REDUCE max"):
        yield [*ruled, samples], words("TS." + line)
    yield [*ruled[:2], samples], ruled[2]
    many = [("TS.ADD", f"s{i}", 1, 1, "LABELS", "a", "b", "n", i) for i in range(n // 2)]
    for line in ("QUERYINDEX a=b", "MGET WITHLABELS FILTER a=b n!=1", "MREVRANGE - + FILTER a=b GROUPBY n REDUCE sum"):
        yield many, words("TS." + line)


def search_cases(n):
    create = words(f"FT.CREATE i SCHEMA t TEXT g TAG n NUMERIC SORTABLE {VECTOR}")
    keys = [("HSET", f"d{i}", "t", f"w{i} all", "g", f"g{i}", "n", i) for i in range(n // 2)]
    built = [create, *keys, words("FT.SEARCH i * LIMIT 0 0")]
    tags = "@g:{" + "|".join(f"g{i}" for i in range(n // 2)) + "}"
    yield keys, create
    for command in (words("FT.SEARCH i", tags), words(f"FT.SEARCH i w* SORTBY n LIMIT 0 {n}"),
                    words("FT.AGGREGATE i * GROUPBY 1 @g REDUCE SUM 1 @n"),
                    words(f"FT.AGGREGATE i * LOAD * WITHCURSOR COUNT {n}"),
                    words(f"FT.HYBRID i SEARCH all VSIM @v $q COMBINE RRF 2 WINDOW {n} PARAMS 2 q", bytes(8)),
                    *map(words, ("FT.TAGVALS i g", "FT.INFO i", "FT.ALTER i SCHEMA ADD x TAG", "FT.DROPINDEX i DD",
                                 "FT.DROP i"))):
        yield built, command
    some_words = [f"v{i}" for i in range(n // 100)]
    for command in (words("FT.PROFILE i SEARCH QUERY", tags), words("FT.SPELLCHECK i", " ".join(some_words[:20]))):
        yield built, command
    for name in ("EXPLAIN", "EXPLAINCLI"):
        yield [create], [f"FT.{name}", "i", tags]
    dictionary, synonyms = words("FT.DICTADD d", *range(n // 4)), words("FT.SYNUPDATE i group", *some_words)
    yield [], dictionary
    yield [dictionary], words("FT.DICTDEL d", *range(n // 4))
    yield [dictionary], words("FT.DICTDUMP d")
    yield [create, dictionary], words("FT.SPELLCHECK i 12x DISTANCE 2 TERMS INCLUDE d")
    yield built, synonyms
    yield [create, synonyms], words("FT.SYNDUMP i")
    strings = [("FT.SUGADD", "k", f"s{i}", i) for i in range(n)]
    for command in (words(f"FT.SUGGET k s1 FUZZY MAX {n}"), words("FT.SUGADD k new 1 PAYLOAD", "x" * 100 * n),
                    words("FT.SUGDEL k s1"), words("FT.SUGLEN k")):
        yield strings, command


def cases_at_limits():
    """Yields what the other generators do, and whether the command is beyond a limit."""
    text = "x" * ((64 << 20) - 2)
    yield [], document(text), False
    yield [], document(text + "x"), True
    yield [document(text)], words("JSON.MGET", *["k"] * 1000, "$"), True
    yield [["HSET", "k", "f", text]], words("HGETEX k PERSIST FIELDS 1000", *["f"] * 1000), True
    for levels, is_beyond in ((128, False), (129, True)):
        yield [], ["JSON.SET", "k", "$", "[" * levels + "]" * levels], is_beyond
    yield [document([[[[0] * 9] * 9] * 9] * 99)], words("JSON.GET k $" + "..*" * 3 + "[0,0,0,0]" * 999), False
    yield [document({})], words("JSON.GET k $" + ".a" * 40_000), True
    for count, is_beyond in ((1_000_000, False), (1_000_001, True)):
        yield [document([123456789] * count)], words("JSON.NUMINCRBY k $[*] 1"), is_beyond
    for count, is_beyond in ((25_000, False), (25_001, True)):
        yield [orders(count)], assignments(f"$[{i}].id" for i in range(count)), is_beyond
    yield [], words("BF.RESERVE k 0.01 380000000"), False
    yield [], words("BF.RESERVE k 0.01 400000000"), True
    yield [], words("CMS.INITBYDIM k 32768 4096"), False
    yield [], words("CMS.INITBYDIM k 32769 4096"), True
    for line, limit in (("CF.RESERVE k {}", 1 << 29), ("TDIGEST.CREATE k COMPRESSION {}", 100_000),
                        ("TOPK.RESERVE k {}", 65_000)):
        yield [], words(line.format(limit)), False
        yield [], words(line.format(limit + 2)), True
    index = [words("FT.CREATE i SCHEMA t TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM 32768 DISTANCE_METRIC L2")]
    vector = struct.pack("<32768f", *range(32768))
    index.append(["HSET", "d", "t", " ".join(f"w{i}" for i in range(200_000)), "v", vector])
    for count, is_beyond in ((65_000, False), (66_000, True)):
        yield index, words("FT.SEARCH i", "|".join(f"w{i}" for i in range(count)), "NOCONTENT"), is_beyond
    yield index, words("FT.SEARCH i", "*=>[KNN 9 @v $q]", "PARAMS", 2, "q", vector), False
    yield index, words("FT.AGGREGATE i * LOAD 1 t" + " APPLY 1 AS x" * 128), False
    yield [], words("FT.CREATE i SCHEMA" + "".join(f" f{i} TAG" for i in range(1024))), False
    yield [], words("FT.CREATE i SCHEMA" + "".join(f" f{i} TAG" for i in range(1025))), True


# These take no input that can be large, and read no value.
CONSTANT = {"ft._list", "ft.aliasadd", "ft.aliasdel", "ft.aliasupdate", "ft.config", "ft.cursor"}


class Costs(unittest.TestCase):
    def measure(self, prepare, command):
        """Returns the reply, and the megabytes, CPU seconds and peak memory of the command."""
        with server.Server(compat_case.binary()) as node, node.connect(timeout_s=120) as client:
            resource.prlimit(node.process.pid, resource.RLIMIT_DATA, (MEMORY_CAP_BYTES,) * 2)
            for first in range(0, len(prepare), 1000):
                client.pipeline(prepare[first:first + 1000])
            stored = client.call("MEMORY", "USAGE", "k") or 0
            request, memory, cpu_s = wire.encode(*command), node.anonymous_bytes(), node.cpu_s()
            with concurrent.futures.ThreadPoolExecutor() as pool, node.connect(timeout_s=120) as other:
                reply = pool.submit(lambda: (client.send_raw(request), client.read_with_bytes())[1])
                wait_s = peak = 0
                while not reply.done():
                    before = node.cpu_s()
                    ping = pool.submit(other.call, "PING")
                    while not concurrent.futures.wait([ping], 0.01).done:
                        peak = max(peak, node.anonymous_bytes() - memory)
                    wait_s = max(wait_s, node.cpu_s() - before)
                    time.sleep(0.01)
            cpu_s = node.cpu_s() - cpu_s
            value, encoded = reply.result()
            megabytes = (len(request) + len(encoded) + max(stored, client.call("MEMORY", "USAGE", "k") or 0)) / MB
            factor = next((each for name, each in WAIT_FACTORS.items() if command[0].startswith(name)), 1)
            wait_max_s = factor * (WAIT_S + WAIT_S_PER_MB * megabytes)
            self.assertLessEqual(wait_s, wait_max_s, f"the wait, for {megabytes:.1f} MB")
            return value, megabytes, cpu_s, peak

    def check_growth(self, cases):
        for small, large in zip(cases(10_000), cases(100_000)):
            with self.subTest(" ".join(str(word)[:30] for word in large[1][:4])):
                _, _, small_cpu_s, small_bytes = self.measure(*small)
                reply, _, cpu_s, peak_bytes = self.measure(*large)
                if isinstance(reply, wire.ReplyError):
                    self.assertRegex(reply, "too expensive|too many items|sources exceed")
                self.assertLessEqual(cpu_s, 25 * max(small_cpu_s, CPU_FLOOR_S), "CPU seconds")
                self.assertLessEqual(peak_bytes, 15 * max(small_bytes, MEMORY_FLOOR_BYTES), "bytes")

    def test_json(self):
        self.check_growth(json_cases)

    def test_filters_and_sketches(self):
        self.check_growth(sketch_cases)

    def test_cuckoo_filters_digests_and_top_lists(self):
        self.check_growth(cuckoo_digest_top_cases)

    def test_time_series(self):
        self.check_growth(time_series_cases)

    def test_search(self):
        self.check_growth(search_cases)

    def test_limits(self):
        for prepare, command, is_beyond in cases_at_limits():
            with self.subTest(" ".join(str(word)[:30] for word in command[:4])):
                reply = self.measure(prepare, command)[0]
                self.assertEqual(isinstance(reply, wire.ReplyError), is_beyond, str(reply)[:100])

    def test_no_command_is_missing(self):
        cases = [case for cases in (json_cases, sketch_cases, cuckoo_digest_top_cases, time_series_cases, search_cases)
                 for case in cases(10)]
        sent = {case[1][0].lower() for case in (*cases, *cases_at_limits())}
        with server.Server(compat_case.binary()) as node, node.connect() as client:
            names = {name.decode()
                     for pattern in ("json.*", "bf.*", "cms.*", "cf.*", "tdigest.*", "topk.*", "ts.*", "ft.*")
                     for name in client.call("COMMAND", "LIST", "FILTERBY", "PATTERN", pattern)}
            missing = {name for name in names - sent - CONSTANT if "|" not in name and not name.startswith("ft._")}
            self.assertEqual({name for name in missing if "not supported" not in str(client.call(name))}, set())


if __name__ == "__main__":
    compat_case.main()
