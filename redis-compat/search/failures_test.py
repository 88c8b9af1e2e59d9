#!/usr/bin/env python3
"""Search indexes through restarts, failovers, full caches, dumps, replication and regions."""

import concurrent.futures
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, regions
from harness.load_generator import LoadGenerator
from harness.region_case import RegionCase
from harness.replication_case import call, url
from harness.waiting import wait_until
from search.search_case import blob, keys_of, pairs, run, send

CREATE = "FT.CREATE i PREFIX 1 k SCHEMA n NUMERIC t TEXT"


def documents(numbers, padding=0):
    return [("HSET", f"k{n}", "n", n, "t", f"word{n % 10}", "padding", os.urandom(padding)) for n in numbers]


def names(numbers):
    return sorted(f"k{n}" for n in numbers)


class IndexCase(RegionCase):
    def check_follower_and_backup(self, master):
        def has(server, index, query, keys):
            return call(server, "FT.SEARCH", index, query, "LIMIT", 0, 0) == [keys]

        follower, restored = self.node(), self.node()
        run(master, CREATE, "FT.ALIASADD nick i", *documents(range(50)))
        call(follower, "REPLICAOF", "127.0.0.1", master.port)
        wait_until("the follower has the index", lambda: has(follower, "nick", "word1", 5))
        backup = Backup(self, master)
        run(master, "FT.CREATE gone SCHEMA n TAG", "FT.ALTER i SCHEMA ADD padding TAG INDEXEMPTY", "FT.DROPINDEX gone")
        wait_until("the follower has the new field", lambda: has(follower, "nick", '@padding:{""}', 50))
        run(master, "FLUSHALL", "FT.CREATE new SCHEMA n TAG", *documents(range(3)))
        wait_until("the follower has the flush", lambda: call(follower, "DBSIZE") == 3 and has(follower, "new", "*", 3))
        backup.next_second()
        second = backup.next_second()
        self.assertEqual(backup.restore(restored, "--until", second)[0], 0)
        for server in (follower, restored):
            self.assertEqual((run(server, "FT._LIST"), keys_of(server, "@n:{2}", "new")), (["new"], ["k2"]))
        self.assertEqual(follower.info("all")["left_out_commands"], "0")

    def check_searches_see_whole_transactions(self, nodes):
        def change_all(client):
            value = client.rounds % 2
            client.connection.pipeline([("MULTI",), *(("HSET", key, "n", value) for key in keys), ("EXEC",)])

        def count(connection):
            found = connection.call("FT.SEARCH", "i", "@n:[1 1]", "LIMIT", 0, 0)[0]
            groups = connection.call("FT.AGGREGATE", "i", "*", "GROUPBY", 1, "@n")[0]
            self.assertIn(found, (0, len(keys)))
            self.assertEqual(groups, 1)
            return found

        keys = names(range(20))
        run(nodes[0], CREATE, *(("HSET", key, "n", 0) for key in keys))
        with LoadGenerator(nodes[:2], change_all) as load, nodes[-1].connect() as connection:
            load.wait_for_writes(5)
            self.assertEqual({count(connection) for _ in range(100)}, {0, len(keys)})


class LoneNode(IndexCase):
    def test_a_search_of_several_threads_sees_whole_transactions(self):
        self.check_searches_see_whole_transactions([self.node(threads=2)] * 2)

    def test_an_index_covers_cold_keys_and_is_built_again_after_a_kill(self):
        node = self.node(threads=2, maxmemory="8mb")
        run(node, *documents(range(2000), 4000), CREATE, *documents(range(2000, 4000), 4000))
        for _ in range(2):
            self.assertGreater(int(node.info("all")["cold_keys"]), 1000)
            self.assertEqual(keys_of(node, "word3"), names(range(3, 4000, 10)))
            self.assertEqual(run(node, "FT.AGGREGATE i * GROUPBY 0 REDUCE SUM 1 n AS sum")[1][1], str(sum(range(4000))))
            node.kill()
            node.start()

    def test_the_first_vector_is_counted_once(self):
        node = self.node(maxmemory="32mb", options=[("maxmemory-policy", "allkeys-lru")])
        run(node, "FT.CREATE i SCHEMA n TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM 1536 DISTANCE_METRIC L2",
            *(f"HSET k{n} n 1" for n in range(8000)), "FT.SEARCH i * LIMIT 0 0")
        before = int(node.info("memory")["used_memory"])
        run(node, ("HSET", "k7999", "v", blob(*range(1536))), "FT.SEARCH i * LIMIT 0 0")
        self.assertLess(int(node.info("memory")["used_memory"]), before + 1_000_000)
        self.assertEqual(run(node, "DBSIZE"), 8000)

    def test_a_search_fails_rather_than_answer_in_part(self):
        node = self.node()
        run(node, *documents(range(60_000)))
        with node.connect() as connection:
            send(connection, CREATE)
            self.assertIn("LOADING", send(connection, "FT.SEARCH i * LIMIT 0 0 TIMEOUT 1"))
            self.assertEqual(send(connection, "FT.SEARCH i * LIMIT 0 0"), [60_000])
            self.assertIn("Timeout", send(connection, "FT.SEARCH i", "|".join(["word1"] * 2000), "TIMEOUT", 1))
            connection.send("FT.SEARCH", "i", "|".join(["*"] * 60_000), "TIMEOUT", 2000)
            self.assertEqual(call(node, "HSET", "k0", "n", -1), 0)
            connection.socket.settimeout(0.01)
            self.assertRaises(OSError, connection.read)  # The write did not wait for the query.
        self.assertEqual(run(node, "FT.DROPINDEX i DD", "DBSIZE"), 0)

    def test_an_index_counts_in_maxmemory_and_forgets_evicted_keys(self):
        node = self.node(maxmemory="4mb", options=[("maxmemory-policy", "allkeys-lru")])
        run(node, CREATE, *documents(range(30_000), 100))
        wait_until("eviction has ended", lambda: keys_of(node, "*") == sorted(run(node, "KEYS *")))
        index_mb = float(pairs(run(node, "FT.INFO i"))["total_index_memory_sz_mb"])
        self.assertGreater(index_mb, 0.8)
        self.assertLess(int(node.info("memory")["used_memory_dataset"]) / 2**20 + index_mb, 4.4)

    def test_writes_are_refused_when_an_index_alone_exceeds_maxmemory(self):
        node = self.node(maxmemory="4mb")
        run(node, *documents(range(20_000)), CREATE, "FT.SEARCH i *")
        self.assertIn("OOM", call(node, "HSET", "k", "n", 1))
        run(node, "FT.DROPINDEX i")
        wait_until("the index is freed", lambda: call(node, "HSET", "k", "n", 1) == 1)

    def test_a_graph_is_built_in_the_background(self):
        node, choose = self.node(), random.Random(1)
        vectors = [blob(*(choose.gauss(0, 1) for _ in range(8))) for _ in range(6000)]
        run(node, "FT.CREATE i SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 EF_CONSTRUCTION 40",
            *(("HSET", n, "v", vector) for n, vector in enumerate(vectors)))
        for _ in range(2):
            for n in range(0, 6000, 300):
                query = "FT.SEARCH", "i", "*=>[KNN 1 @v $q]", "NOCONTENT", "PARAMS", 2, "q", vectors[n]
                self.assertEqual(run(node, query), [1, str(n)])
            wait_until("the graph is built", lambda: pairs(run(node, "FT.INFO i"))["unlinked_vectors"] == 0)

    def test_a_dump_has_the_definitions_and_still_loads_in_redis(self):
        def load(binary):
            directory = self.enterContext(tempfile.TemporaryDirectory())
            shutil.copy(pathlib.Path(node.directory) / "dump.rdb", directory)
            return self.start(binary, directory=directory, options=[("appendonly", "no")])

        node = self.node(threads=2)
        run(node, CREATE, "FT.ALIASADD nick i", *documents(range(20)), "SAVE")
        self.assertEqual(keys_of(load(compat_case.binary()), "word1", "nick"), ["k1", "k11"])
        self.assertEqual(call(load("redis-server"), "DBSIZE"), 20)

    def test_an_import_copies_the_definitions_or_fails(self):
        def copy(target):
            return subprocess.run([compat_case.binary(), "--import", url(source), url(target)],
                                  capture_output=True, text=True, check=False)

        source, target = self.node(), self.node()
        run(source, CREATE, *documents(range(20)),
            "FT.CREATE j ON JSON PREFIX 2 a b LANGUAGE german STOPWORDS 0 SCHEMA $.t AS t TEXT WEIGHT 2 NOSTEM "
            "$.g TAG SORTABLE $.v VECTOR HNSW 8 TYPE FLOAT16 DIM 3 DISTANCE_METRIC IP M 5 INDEXMISSING")
        self.assertEqual(copy(target).returncode, 0)
        self.assertEqual(run(target, "FT.INFO j")[:8], run(source, "FT.INFO j")[:8])
        self.assertEqual(keys_of(target, "word1"), ["k1", "k11"])
        refused = copy(self.start("redis-server"))
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("Not copied: the search index", refused.stdout + refused.stderr)

    def test_an_index_follows_swapdb(self):
        node = self.node(threads=2)
        run(node, CREATE, *documents([1]), "SELECT 1", *documents([2]), "SWAPDB 0 1")
        run(node, *documents([3]))
        self.assertEqual(keys_of(node, "*"), ["k2", "k3"])

    def test_a_follower_and_a_backup_get_the_definitions(self):
        self.check_follower_and_backup(self.node())

    def test_a_region_indexes_what_it_receives(self):
        eu, us = self.region("eu"), self.region("us")
        run(eu.node(), *documents(range(10)))
        regions.link(eu, us)
        run(us.node(), CREATE)
        regions.cut(eu, us)
        run(eu.node(), *documents(range(10, 20)), "DEL k1")
        regions.heal(eu, us)
        run(eu.node(), "HSET k2 t word1", "DYN.WAIT 1 20000")
        self.assertEqual(keys_of(us.node(), "word1"), ["k11", "k2"])
        run(eu.node(), "FLUSHALL", "DYN.WAIT 1 20000")
        wait_until("the flush has arrived", lambda: keys_of(us.node(), "*") == [])


class Cluster(IndexCase):
    def test_a_search_of_five_nodes_sees_whole_transactions(self):
        self.check_searches_see_whole_transactions(self.cluster(5, threads=1).nodes)

    def test_a_search_under_read_leases_sees_whole_transactions(self):
        self.check_searches_see_whole_transactions(self.cluster(3, threads=2).nodes)

    def test_a_search_sees_all_writes_through_a_failover_a_return_and_a_join(self):
        cluster = self.cluster(threads=2)
        first, second, third = cluster.nodes
        run(first, CREATE, *documents(range(1000)))
        third.kill()
        self.assertEqual(keys_of(second, "*"), names(range(1000)))
        run(first, "FT.CREATE late SCHEMA n NUMERIC", *documents(range(1000, 1500)), *(f"DEL k{n}" for n in range(500)))
        third.start()
        self.assertEqual(keys_of(first, "*", "late"), names(range(500, 1500)))
        new = cluster.join()
        wait_until("the node is a member", lambda: "cluster_known_nodes:4" in str(call(new, "CLUSTER", "INFO")))
        for node in cluster.nodes:
            self.assertEqual(keys_of(node, "word7"), names(range(507, 1500, 10)))
            self.assertEqual(pairs(run(node, "FT.INFO late"))["num_docs"], 1000)

    def test_searches_go_on_while_a_restarted_node_builds_its_index(self):
        cluster = self.cluster(options=[("coordinators", "spread")])
        cluster.join()
        cluster.wait_until_agreed()
        *others, restarted = cluster.nodes
        text = " ".join(f"w{n}" for n in range(150))
        run(others[0], CREATE, *(("HSET", f"k{n}", "n", n, "t", text) for n in range(8000)))
        search = "FT.SEARCH", "i", "@n:[1 5]", "LIMIT", 0, 0
        for node in cluster.nodes:
            self.assertEqual(run(node, search), [5])
        restarted.stop()
        restarted.start()
        while restarted.info("progress")["readiness"] != "ready":
            self.assertEqual(run(others[0], search), [5])
        self.assertEqual(float(pairs(run(restarted, "FT.INFO i"))["percent_indexed"]), 1)

    def test_a_result_larger_than_a_message_is_complete(self):
        cluster = self.cluster(options=[("cluster-enabled", "yes")])
        run(cluster, CREATE)
        with cluster.connect() as connection:
            for document in documents(range(400), 100_000):
                if str(reply := connection.call(*document)).startswith("MOVED"):
                    run(next(node for node in cluster.nodes if reply.endswith(f":{node.port}")), document)
        total, *results = call(cluster, "FT.SEARCH", "i", "*", "LIMIT", 0, 999)
        self.assertEqual((total, len(results)), (400, 800))

    def test_a_follower_and_a_backup_get_the_definitions(self):
        self.check_follower_and_backup(self.cluster().nodes[0])

    def test_only_one_of_two_simultaneous_definitions_succeeds(self):
        nodes = self.cluster().nodes[:2]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for n in range(10):
                calls = [pool.submit(call, node, "FT.CREATE", n, "SCHEMA", node.port, "TAG") for node in nodes]
                replies = [each.result() for each in calls]
                self.assertEqual(replies.count(b"OK"), 1, replies)
                winner = nodes[replies.index(b"OK")]
                self.assertIn(str(winner.port), str(pairs(run(nodes[0], f"FT.INFO {n}"))["attributes"]))
                calls = [pool.submit(call, node, "FT.CREATE", f"same{n}", "SCHEMA", "t", "TAG") for node in nodes]
                self.assertCountEqual([each.result() for each in calls], [b"OK", "Index already exists"])


if __name__ == "__main__":
    compat_case.main()
