#!/usr/bin/env python3
"""Time series against a model, with rules whose keys are on other threads and nodes, on disk and in linked regions."""

import concurrent.futures
import itertools
import pathlib
import random
import sys
import threading
from time import monotonic

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from commands.cuckoo_digest_top_test import with_checksum
from commands.module_types_test import ModuleCase
from harness import compat_case, regions, wire
from harness.replication_case import call
from harness.waiting import wait_until

AGGREGATORS = {"sum": sum, "min": min, "max": max, "count": len, "last": lambda values: values[-1]}


def samples_of(reply):
    return [(time, float(value)) for time, value in reply]


def aggregated(samples, aggregator, duration):
    buckets = {}
    for time, value in sorted(samples.items()):
        buckets.setdefault(time - time % duration, []).append(value)
    return [(time, AGGREGATORS[aggregator](values)) for time, values in buckets.items()]


class Model:
    """A series with a rule for each aggregator. No two of its keys share a slot."""

    def __init__(self, key, duration=50):
        self.key, self.duration, self.samples, self.choose = key, duration, {}, random.Random(key)

    def create(self):
        return [f"TS.CREATE {self.key} DUPLICATE_POLICY last LABELS kind raw name {self.key}",
                *(line for name in AGGREGATORS
                  for line in (f"TS.CREATE {self.key}:{name} LABELS kind {name}",
                               f"TS.CREATERULE {self.key} {self.key}:{name} AGGREGATION {name} {self.duration}"))]

    def add(self, time, value):
        self.samples[time] = value
        return f"TS.ADD {self.key} {time} {value}"

    def change(self):
        newest, draw = max(self.samples, default=0), self.choose.random()
        earlier, value = self.choose.randint(0, newest), self.choose.randint(-99, 99)
        if draw < 0.02 and earlier + 70 < newest:
            self.samples = {time: kept for time, kept in self.samples.items() if not earlier <= time <= earlier + 70}
            return f"TS.DEL {self.key} {earlier} {earlier + 70}"
        return self.add(earlier if draw < 0.15 else newest + self.choose.randint(1, 9), value)

    def reads(self):
        return [("TS.RANGE", key, "-", "+") for key in (self.key, *(f"{self.key}:{name}" for name in AGGREGATORS))]

    def expected(self):
        return [sorted(self.samples.items()),
                *(aggregated(self.samples, name, self.duration)[:-1] for name in AGGREGATORS)]


class SeriesCase(ModuleCase):
    def contents(self, server, model):
        return [samples_of(reply) for reply in self.write(server, model.reads())]

    def check_rules(self, server, changes):
        """Returns the models of two series that have been changed at random."""
        models = [Model("first"), Model("second")]
        self.write(server, [line for model in models for line in model.create()])
        for model in models * 3:
            replies = self.write(server, [*(model.change() for _ in range(changes)), *model.reads()])
            self.assertEqual([samples_of(reply) for reply in replies[changes:]], model.expected())
        first, second = models
        end = max(*first.samples, *second.samples)
        self.write(server, ["MULTI", first.add(end + 100, 1), second.add(end + 100, 2), "EXEC",
                            ("EVAL", "return redis.call('TS.ADD', KEYS[1], ARGV[1], 3)", 1, "first", end + 200),
                            f"TS.MADD first {end + 300} 4 second {end + 300} 5",
                            "RENAME first:sum other", "RENAME first renamed", f"TS.ADD renamed {end + 400} 6",
                            "RENAME renamed first", "RENAME other first:sum"])
        first.samples.update({end + 200: 3, end + 300: 4, end + 400: 6})
        second.samples[end + 300] = 5
        self.check(server, models)
        return models

    def check_late_samples(self, server):
        """One TS.MADD alternates between two series, and between late, refused and new samples."""
        models = [Model("late:one", 500), Model("late:other", 500)]
        self.write(server, [line for model in models for line in (*model.create(), model.add(5000, 1))])
        choose, words, expected = random.Random(1), [], []
        for number in range(3000):
            model = choose.choice(models)
            time = 5000 + 9 * number if number % 10 == 0 else choose.randrange(max(model.samples))
            words += model.add(time, number).split()[1:]
            expected.append(time)
        *replies, refusal, last = call(server, "TS.MADD", *words, "absent", 1, 1, *models[0].add(7, 7).split()[1:])
        self.assertEqual((replies, type(refusal), last), (expected, wire.ReplyError, 7))
        for model in models:
            self.assertEqual(self.contents(server, model), model.expected())

    def check(self, server, models):
        for model in models:
            self.assertEqual(self.contents(server, model), model.expected())
        backward, latest, grouped, names = self.write(server, [
            "TS.MREVRANGE - + AGGREGATION max 500 FILTER kind=raw", "TS.MGET LATEST FILTER kind=sum",
            "TS.MRANGE - + AGGREGATION count 999999 FILTER kind=raw GROUPBY kind REDUCE sum",
            "TS.QUERYINDEX kind=(raw,min) name!=first"])
        self.assertEqual([samples_of(each[2]) for each in backward],
                         [aggregated(model.samples, "max", 500)[::-1] for model in models])
        self.assertEqual(samples_of(each[2] for each in latest),
                         [aggregated(model.samples, "sum", model.duration)[-1] for model in models])
        self.assertEqual(samples_of(grouped[0][2]), [(0, sum(len(model.samples) for model in models))])
        self.assertEqual(names, [b"first:min", b"second", b"second:min"])

    def query_in_every_way(self, node, query):
        script = ("EVAL", "return redis.call(unpack(ARGV))", 0, *query.split())
        replies = self.write(node, [query, script, "MULTI", query, "EXEC", "MULTI", "INCR queries", query, "EXEC"])
        return {"alone": replies[0], "in a script": replies[1], "in MULTI": replies[4][0],
                "after a write": replies[-1][1]}

    def check_sets_of_series(self, writing_node, reading_node):
        """A client creates, relabels, renames and deletes all series at once, while another queries them."""
        names = [f"member{number}" for number in range(12)]
        changes = [[f"TS.ADD {name} 1 1 LABELS set in" for name in names],
                   [f"TS.ALTER {name} LABELS set out" for name in names],
                   [f"TS.ALTER {name} LABELS set in" for name in names],
                   [f"RENAME {name} {name}:new" for name in names],
                   [f"DEL {name}:new" for name in names]]
        counts = set()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for query, change in itertools.product(("TS.MGET FILTER set=in", "TS.QUERYINDEX set=in"), changes * 8):
                writer = pool.submit(self.write, writing_node, ["MULTI", *change, "EXEC"])
                for way, reply in self.query_in_every_way(reading_node, query).items():
                    self.assertIn(len(reply), (0, len(names)), f"{way}, beside {change[0]}")
                    counts.add(len(reply))
                writer.result()
        self.assertEqual(counts, {0, len(names)})

    def check_snapshots(self, writing_node, reading_node):
        """A client writes the same sample to all series at once, while another queries them in every way."""
        names = [f"series{number}" for number in range(24)]
        self.write(writing_node, [line for name in names for line in (
            f"TS.ADD {name} 0 0 LABELS kind raw", f"TS.CREATE {name}:max LABELS kind max",
            f"TS.CREATERULE {name} {name}:max AGGREGATION max 999999")])
        queries = ["TS.MGET FILTER kind=raw", "TS.MRANGE - + AGGREGATION max 999999 FILTER kind=raw",
                   "TS.MREVRANGE - + COUNT 1 FILTER kind=raw", "TS.MGET LATEST FILTER kind=max"]
        deadline, seen = monotonic() + 1.5, set()

        def keep_writing():
            time = 0
            while monotonic() < deadline:
                time += 2
                madd = ("TS.MADD", *(word for name in names for word in (name, time, time)))
                adds = [("TS.ADD", name, time + 1, time + 1) for name in names]
                self.write(writing_node, [madd, "MULTI", *adds, "EXEC"])

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(keep_writing)
            while not writer.done():
                for query in queries:
                    for way, reply in self.query_in_every_way(reading_node, query).items():
                        samples = [repr(each[2]) for each in reply]
                        self.assertEqual(samples, samples[:1] * len(names), f"{query} {way}")
                    seen.add((query, samples[0]))
            writer.result()
        self.assertGreater(len(seen), len(queries), "the queries have run between the writes")
        in_script = ("EVAL", "return redis.call('TS.MGET', 'LATEST', 'FILTER', 'kind=max')", 0)
        replies = self.write(reading_node, [queries[-1], in_script, "MULTI", queries[-1], "EXEC"])
        self.assertEqual([replies[1], *replies[-1]], [replies[0]] * 2)
        create = """redis.call('TS.ADD', 'own', 1, 2, 'LABELS', 'own', 'x')
                    return redis.call('TS.MGET', 'FILTER', 'own=x')"""
        replies = self.write(reading_node, [("EVAL", create, 0),
                                            "MULTI", "TS.ADD own 3 4", "TS.MGET FILTER own=x", "EXEC"])
        self.assertEqual([replies[0], replies[-1][1]], [[[b"own", [], [1, b"2"]]], [[b"own", [], [3, b"4"]]]])


class LoneNode(SeriesCase):
    def test_rules_across_threads_survive_a_kill(self):
        node = self.node(threads=3)
        models = self.check_rules(node, 500)
        node.kill()
        self.check(node.start(), models)
        self.write(node, [model.change() for model in models * 100])
        node.stop()
        self.check(node.start(), models)

    def test_a_follower_and_a_backup_get_the_changes_and_the_rules(self):
        node, follower, restored = self.node(), self.node(), self.node()
        call(follower, "REPLICAOF", "127.0.0.1", node.port)
        backup = Backup(self, node)
        models = self.check_rules(node, 500)
        self.write(node, ["TS.ALTER first:max RETENTION 999999 LABELS other labels"])
        wait_until("the follower is equal", lambda: regions.differences(node, follower) == "")
        backup.next_second()
        self.assertEqual(backup.restore(restored)[0], 0)
        call(follower, "REPLICAOF", "NO", "ONE")
        changes = [model.change() for model in models * 100]
        for server in (follower, restored):
            self.write(server, changes)
            self.check(server, models)

    def test_a_follower_gets_each_sample_once(self):
        """Redis would compute the open bucket again, from the samples that the retention has left."""
        node, follower = self.node(), self.node()
        self.write(node, ["TS.CREATE k RETENTION 200", "TS.CREATE sums", "TS.CREATERULE k sums AGGREGATION sum 9999",
                          *(f"TS.ADD k {time} 1" for time in range(200))])  # A smaller series is sent whole.
        call(follower, "REPLICAOF", "127.0.0.1", node.port)
        wait_until("the full copy has arrived", lambda: regions.differences(node, follower) == "")
        offsets = []
        for time in range(200, 600):
            self.write(node, [f"TS.ADD k {time} 1"])
            wait_until("the sample has arrived", lambda: call(follower, "TS.GET", "k") == [time, b"1"], 10, 0.001)
            offsets.append(int(node.info("replication")["master_repl_offset"]))
        self.assertLess(max(after - before for before, after in itertools.pairwise(offsets)), 200, "one TS.ADD each")

    def test_late_samples_change_their_buckets(self):
        for threads in (1, 3):
            self.check_late_samples(self.node(threads=threads))

    def test_late_samples_count_before_their_bucket_leaves_the_retention(self):
        node = self.node()
        later = [word for time in range(20, 3000) for word in ("k", time, 0)]
        self.write(node, ["TS.CREATE k RETENTION 100", "TS.CREATE sums", "TS.CREATERULE k sums AGGREGATION sum 10",
                          "TS.MADD k 1 1 k 11 0", ("TS.MADD", "k", 2, 2, *later)])
        self.assertEqual(call(node, "TS.RANGE", "sums", 0, 0), [[0, b"3"]])

    def test_groups_have_the_same_first_and_last_in_both_directions(self):
        node = self.node()
        self.write(node, ["TS.CREATE k LABELS zone a", "TS.MADD k 1 10 k 2 20 k 3 30 k 11 40 k 12 50 k 21 60 k 22 70"])
        for aggregator, values in (("first", [60, 40]), ("last", [70, 50])):
            query = f"TS.MREVRANGE - + COUNT 2 AGGREGATION {aggregator} 10 FILTER zone=a GROUPBY zone REDUCE max"
            self.assertEqual(samples_of(call(node, *query.split())[0][2]), list(zip([20, 10], values)))

    def test_a_follower_gets_rules_that_are_created_and_deleted_after_its_full_copy(self):
        node, follower = self.node(threads=3), self.node()
        self.write(node, ["TS.ADD k 1 1", "TS.CREATE kept", "TS.CREATE ended",
                          "TS.CREATERULE k ended AGGREGATION sum 5"])
        call(follower, "REPLICAOF", "127.0.0.1", node.port)
        wait_until("the full copy has arrived", lambda: regions.differences(node, follower) == "")
        self.write(node, ["TS.CREATERULE k kept AGGREGATION sum 5", "TS.MADD k 2 2 k 6 4", "TS.DELETERULE k ended",
                          "TS.ADD k 7 8"])
        wait_until("the follower is equal", lambda: regions.differences(node, follower) == "")
        call(follower, "REPLICAOF", "NO", "ONE")
        for server in (node, follower):
            self.assertEqual(self.write(server, ["TS.ADD k 10 0", "TS.RANGE kept - +", "TS.RANGE ended - +"]),
                             [10, [[0, b"2"], [5, b"12"]], [[0, b"2"]]])

    def test_a_query_sees_no_part_of_a_transaction(self):
        node = self.node(threads=3, options=[("notify-keyspace-events", "Km")])
        self.check_snapshots(node, node)
        self.check_sets_of_series(node, node)

    def test_a_query_does_not_see_the_middle_of_a_long_script(self):
        node = self.node(threads=3)
        replace = """redis.call('DEL', ARGV[1])
                     for i = 1, 1000 do redis.call('GET', i) end
                     redis.call('TS.CREATE', ARGV[2], 'LABELS', 'a', 'b')"""
        self.write(node, ["TS.CREATE 0:series LABELS a b"])
        scripts = [("EVAL", replace, 0, f"{number}:series", f"{number + 1}:series") for number in range(10)]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(self.write, node, scripts)
            while not writer.done():
                self.assertEqual(len(call(node, "TS.MGET", "FILTER", "a=b")), 1)
            writer.result()

    def test_a_series_larger_than_memory(self):
        node, choose = self.node(maxmemory="2mb"), random.Random(1)
        fill = "for t = ARGV[1], ARGV[1] + 9999 do redis.call('TS.ADD', KEYS[1], t, math.sin(t)) end"
        self.write(node, [("EVAL", fill, 1, "k", first) for first in range(0, 600_000, 10_000)])
        wait_until("segments are on disk", lambda: int(node.info("all")["demoted_segments"]) > 0)
        self.assertEqual(self.write(node, ["TS.DEL k 300000 300999", "TS.ADD k 300500 7", "TS.RANGE k 300000 300999",
                                           "TS.RANGE k - + AGGREGATION count 999999"]),
                         [1000, 300_500, [[300_500, b"7"]], [[0, b"599001"]]])
        for time in choose.sample(range(299_000), 20):
            self.assertEqual([row[0] for row in call(node, "TS.REVRANGE", "k", time, time + 2)],
                             [time + 2, time + 1, time])

    def test_old_samples_are_dropped(self):
        node = self.node()
        self.write(node, ["TS.CREATE k RETENTION 1000", *(f"TS.ADD k {time} {time**0.5}" for time in range(20_000))])
        self.assertEqual(call(node, "TS.RANGE", "k", "-", "+", "COUNT", 1)[0][0], 18_999)
        self.assertLess(call(node, "MEMORY", "USAGE", "k"), 30_000)

    def test_bad_input_changes_nothing(self):
        node = self.node()
        self.write(node, ["SET s x", "TS.ADD k 5 1 RETENTION 2", "TS.ADD far 0 1", "TS.ADD far 99999999999 1"])
        before = call(node, "DUMP", "k")
        lines = """TS.ADD k 5 2; TS.ADD k 1 2; TS.ADD k -1 2; TS.ADD k 6 inf; TS.ADD s 1 1; TS.ADD new 1 1 RETENTION x;
            TS.CREATE new CHUNK_SIZE 7; TS.CREATE new LABELS a (b); TS.INCRBY k 1 TIMESTAMP 4; TS.MADD k 6;
            TS.CREATERULE k k AGGREGATION sum 1; TS.CREATERULE k new AGGREGATION sum 1; TS.DELETERULE k far;
            TS.RANGE k - + AGGREGATION sum 0; TS.RANGE far - + AGGREGATION sum 1 EMPTY; TS.MRANGE - + FILTER a!=b;
            DYN.COMPACT k 0 x; TS.DEL k x 1"""
        with node.connect() as connection:
            for line in lines.split(";"):
                self.assertIsInstance(connection.call(*line.split()), wire.ReplyError, line)
            for line in ("DYN.STEP store k", "DYN.STEP_RO ts.add k 9 9"):
                self.assertEqual(connection.call(*line.split()), [b"-ERR syntax error\r\n"])
        self.assertEqual([call(node, "DUMP", "k"), call(node, "EXISTS", "new")], [before, 0])

    def test_damaged_dumps_are_refused_or_usable(self):
        node = self.node()
        self.write(node, ["TS.CREATE k LABELS a b", "TS.CREATE d", "TS.CREATERULE k d AGGREGATION avg 5",
                          "TS.MADD k 1 1.5 k 3 2 k 9 nan"])
        value = call(node, "DUMP", "k")[:-8]
        with node.connect() as connection:
            for at in range(10, min(len(value) - 2, 170)):
                for byte in (0, 3, 255):
                    damaged = with_checksum(value[:at] + bytes([byte]) + value[at + 1:])
                    if connection.call("RESTORE", "k", 0, damaged, "REPLACE") == b"OK":
                        dump = connection.pipeline([("TS.ADD", "k", 2, 1), ("TS.ADD", "k", 99, 1), ("TS.INFO", "k"),
                                                    ("TS.RANGE", "k", "-", "+"), ("DUMP", "k")])[-1]
                        self.assertEqual(connection.call("RESTORE", "k", 0, dump, "REPLACE"), b"OK", at)

    def test_events_and_permissions(self):
        node = self.node(options=[("notify-keyspace-events", "KA")])
        with node.connect() as listener:
            listener.call("PSUBSCRIBE", "__keyspace@0__:*")
            self.write(node, ["TS.CREATE k", "TS.CREATE d", "TS.CREATERULE k d AGGREGATION sum 5", "TS.ADD k 1 1",
                              "TS.ADD k 5 1", "TS.DEL k 5 5", "DEL k"])
            self.assertCountEqual(iter(lambda: listener.read()[3].decode(), "del"), [
                *["ts.create", "ts.add"] * 2, "ts.createrule:src", "ts.createrule:dest", "ts.add:dest", "ts.del"])
        self.write(node, ["TS.ADD k 1 1 LABELS a b", "ACL SETUSER other on nopass ~d +@timeseries"])
        with node.connect() as other:
            other.call("AUTH", "other", "any")
            self.assertEqual(other.call("TS.GET", "d"), [0, b"1"])
            for line in ("TS.GET k", "TS.MGET FILTER a=b", "TS.MRANGE - + FILTER a=b", "TS.DELETERULE k d"):
                self.assertIn("NOPERM", other.call(*line.split()))


class Cluster(SeriesCase):
    def test_rules_across_five_nodes_survive_the_loss_of_one(self):
        cluster = self.cluster(5, options=[("coordinators", "spread")])
        models = self.check_rules(cluster, 60)
        cluster.nodes[0].kill()
        self.write(cluster.nodes[1], [model.change() for model in models * 30])
        self.check(cluster.nodes[2], models)

    def test_late_samples_change_their_buckets(self):
        self.check_late_samples(self.cluster(3, options=[("coordinators", "spread")]).nodes[0])

    def test_a_query_sees_no_part_of_a_transaction(self):
        cluster = self.cluster(options=[("coordinators", "spread")])
        self.check_snapshots(cluster.nodes[0], cluster.nodes[1])
        self.check_sets_of_series(cluster.nodes[0], cluster.nodes[1])

    def test_a_query_is_a_snapshot_while_transactions_keep_creating_series(self):
        cluster = self.cluster(options=[("coordinators", "spread")])

        def keep_creating(label, stop):
            for first in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(0, 60)):
                creations = [f"TS.CREATE {label}:{first + number} LABELS load {label}" for number in range(60)]
                self.write(cluster.nodes[0],
                           [line for at in range(0, 60, 6) for line in ("MULTI", *creations[at:at + 6], "EXEC")])

        for label in "abcd":
            stop = threading.Event()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                writer = pool.submit(keep_creating, label, stop)
                try:
                    wait_until("the load has begun", lambda label=label: call(cluster, "EXISTS", f"{label}:0"))
                    replies = self.query_in_every_way(cluster.nodes[1], f"TS.MGET FILTER load={label}")
                finally:
                    stop.set()
                writer.result()
            for way, reply in replies.items():
                numbers = sorted(int(each[0].split(b":")[1]) for each in reply)
                self.assertEqual(numbers, list(range(len(reply))), way)
                self.assertEqual(len(reply) % 6, 0, way)

    def test_a_bucket_that_a_client_has_deleted_stays_deleted(self):
        cluster, model = self.cluster(), Model("k")
        self.write(cluster, [*model.create(), *(model.add(time, 1) for time in (0, 60, 120)), "TS.DEL k:sum 0 0"])
        uptime = int(cluster.nodes[0].info("server")["uptime_in_seconds"])
        wait_until("a recomputation would have run",
                   lambda: int(cluster.nodes[0].info("server")["uptime_in_seconds"]) > uptime + 2)
        self.assertEqual(call(cluster, "TS.RANGE", "k:sum", "-", "+"), [[50, b"1"]])

    def test_a_pipeline_reads_what_its_writes_have_compacted(self):
        cluster, model = self.cluster(), Model("k", duration=1)
        self.write(cluster, [*model.create(), model.add(0, 0)])
        for time in range(1, 60):
            replies = self.write(cluster.nodes[time % 3], [model.add(time, time), "TS.GET k:sum"])
            self.assertEqual(replies[1], [time - 1, b"%d" % (time - 1)])


class Regions(SeriesCase):
    def test_samples_unite_and_buckets_are_recomputed(self):
        sites = self.region("eu"), self.region("us")
        eu, us = (site.node() for site in sites)
        model = Model("k")
        self.write(eu, [*model.create(), model.add(0, 1), "TS.ADD peak 1 1 DUPLICATE_POLICY max"])
        regions.link(*sites)
        regions.cut(*sites)
        self.write(eu, [*(model.add(time, 1) for time in range(2, 900, 2)), "TS.ADD peak 2 9"])
        self.write(us, [*(model.add(time, 2) for time in (*range(1, 400, 2), 2001)), "TS.ADD peak 2 5"])
        regions.heal(*sites)
        for node in (eu, us):
            wait_until("the buckets are right", lambda node=node: self.contents(node, model) == model.expected())
            self.assertEqual(call(node, "TS.GET", "peak"), [2, b"9"])
        self.assert_equal_regions(*sites)


if __name__ == "__main__":
    compat_case.main()
