#!/usr/bin/env python3
"""A Redis or Valkey is followed while it is written to: every key, element, group and time to live
must arrive, once, on one node and on a cluster, through broken links and dead nodes.

--master names the server that is followed; without one it is Debian's redis-server.
"""

import pathlib
import random
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness import authority as authority_module
from harness import server as server_module
from harness.replication_case import EQUAL_WITHIN_S, Load, ReplicationCase, contents_of, info
from harness.waiting import wait_until
from migration import moving_test

PASSWORD = "it's a secret"
# Between a client's writes. Three nodes on a busy machine repeat fewer than one Redis takes.
CLUSTER_PAUSE_S = 0.002

master_binary = "redis-server"


class Follow(ReplicationCase):
    def master(self, **arguments):
        options = [
            ("repl-diskless-sync-delay", 0),
            ("repl-backlog-size", 64 << 20),
            *arguments.pop("options", []),
        ]
        return self.start(master_binary, options=options, **arguments)

    def follow(self, replica, port):
        with replica.connect() as connection:
            self.assertEqual(connection.call("REPLICAOF", "127.0.0.1", port), b"OK")

    def contents(self, server):
        """Once its keys are there."""
        with server.connect() as connection:
            wait_until("loaded", lambda: not str(connection.call("GET", "none")).startswith("LOADING"))
            return contents_of(connection)

    def wait_for_stream(self, master):
        """Before, changes do not move the master's offset, and WAIT does not wait for them."""
        with master.connect() as connection:
            wait_until("a replica", lambda: "state=online" in str(info(connection)))

    def wait_on_each_node(self, replica, database, key):
        """Until the key is shown in that database: nodes hear of SWAPDB by gossip."""
        for node in getattr(replica, "nodes", [replica]):
            with node.connect() as reader:
                reader.call("SELECT", database)
                wait_until(key, lambda of=reader: of.call("EXISTS", key) == 1)

    def assert_follows(self, master, replica):
        """The replica comes to have what the master has, which nobody changes any more."""
        self.wait_for_stream(master)
        with master.connect() as connection:
            connection.call("SET", "last", 1)
            self.assertEqual(connection.call("WAIT", 1, EQUAL_WITHIN_S * 1000), 1)
            expected = contents_of(connection)
        self.assertGreater(len(expected), 10)
        found = self.contents(replica)
        self.assertEqual(found.keys(), expected.keys())
        for key, value in expected.items():
            self.assertEqual(found[key], value, key)

    def check_under_load(self, replica, pause_s=0.0):
        """Changes come before, while and after all keys are sent, and through broken links."""
        master = self.master()
        with Load(master, pause_s=pause_s) as load:
            load.wait_for_writes()
            self.follow(replica, master.port)
            # The load has a fixed length: on a busy machine a cluster catches up only after it ends.
            time.sleep(1.5)
            self.wait_for_info(replica, master_link_status="up")  # An interrupted full sync would be repeated.
            with master.connect() as connection:
                for _ in range(4):
                    connection.call("CLIENT", "KILL", "TYPE", "replica")
                    time.sleep(1.3)
        self.assert_follows(master, replica)
        with master.connect() as connection:
            facts = info(connection, "stats")
            self.assertEqual(facts["sync_full"], "1")
            self.assertGreaterEqual(int(facts["sync_partial_ok"]), 1)

    def test_one_node_under_load(self):
        for threads in (1, 2):
            self.check_under_load(self.node(threads=threads))

    def test_a_cluster_under_load(self):
        self.check_under_load(self.cluster(), CLUSTER_PAUSE_S)

    def test_a_node_that_ends_in_the_middle_repeats_nothing(self):
        master, node = self.master(), self.node()
        self.follow(node, master.port)
        with Load(master):
            for end in (node.kill, node.stop, node.kill):
                time.sleep(1)
                end()
                node.start()
        self.assert_follows(master, node)

    def test_a_node_that_ends_while_it_loads_never_shows_a_part(self):
        master, node = self.master(), self.node()
        with master.connect() as connection:
            connection.call("DEBUG", "POPULATE", 300_000)
        self.follow(node, master.port)
        with node.connect() as connection:
            wait_until("loading", lambda: str(connection.call("GET", "none")).startswith("LOADING"), pause_s=0.001)
        node.stop()
        master.stop()
        node.start()
        with node.connect() as connection:
            self.assertEqual(connection.call("DBSIZE"), 300_000)

    def test_another_node_of_the_cluster_takes_over(self):
        master, nodes = self.master(), self.cluster()
        self.follow(nodes, master.port)
        with Load(master, pause_s=CLUSTER_PAUSE_S):
            for _ in range(2):
                follower = wait_until("a follower", lambda: len(found := self.followers(nodes)) == 1 and found[0])
                follower.kill()
                wait_until("another follower", lambda: self.followers(nodes))
                follower.start()
        self.assert_follows(master, nodes)

    def followers(self, nodes):
        """Those that the master's stream comes to."""
        found = []
        for node in filter(server_module.Server.running, nodes.nodes):
            with node.connect() as connection:
                facts = info(connection)
            if facts.get("master_link_here") == "1" and facts["master_link_status"] == "up":
                found.append(node)
        return found

    def test_a_promotion_has_reached_every_node_when_it_returns(self):
        master, nodes = self.master(), self.cluster()
        old, *clients = (self.enterContext(server.connect()) for server in (master, *nodes.nodes))
        for node, client in zip(nodes.nodes, clients):
            old.call("SET", "kept", 1)
            self.follow(node, master.port)
            wait_until("the link is up", lambda: self.followers(nodes))
            old.call("SET", "kept", 2)
            wait_until("the stream is applied", lambda of=client: of.call("GET", "kept") == b"2")
            self.assertEqual(client.call("REPLICAOF", "NO", "ONE"), b"OK")
            old.call("DEL", "kept")
            self.assertEqual([each.call("INCR", "kept") for each in clients], [3, 4, 5])

    def test_writes_are_refused_until_it_is_the_master(self):
        master, node = self.master(), self.node()
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        self.follow(node, master.port)
        self.assert_follows(master, node)
        with node.connect() as connection:
            for command in [("SET", "a", 1), ("EVAL", "return redis.call('SET', 'a', 1)", 0)]:
                self.assertRegex(str(connection.call(*command)), "READONLY")
            self.assertEqual(connection.call("ROLE")[:4], [b"slave", b"127.0.0.1", master.port, b"connected"])
            facts = info(connection)
            self.assertEqual((facts["role"], facts["master_link_status"]), ("slave", "up"))
            self.assertEqual(connection.call("DBSIZE"), 21)
            self.assertEqual(len(connection.call("KEYS", "*")), 21)
            self.assertEqual(connection.call("REPLICAOF", "NO", "ONE"), b"OK")
            self.assertEqual(connection.call("SET", "a", 1), b"OK")
            self.assertEqual(connection.call("ROLE")[0], b"master")
            self.assertEqual(connection.call("DBSIZE"), 22)

    def test_clients_that_wait_or_have_queued_writes_change_nothing(self):
        master, node = self.master(), self.node()
        with node.connect() as waiting, node.connect() as queued, master.connect() as connection:
            waiting.send("BLPOP", "list", 0)
            queued.pipeline([("MULTI",), ("SET", "a", 1)])
            self.follow(node, master.port)
            self.assertRegex(str(waiting.read()), "UNBLOCKED")
            self.assertRegex(str(queued.call("EXEC")), "EXECABORT.*READONLY")
            connection.call("RPUSH", "list", "element")
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        self.assert_follows(master, node)

    def test_what_the_master_takes_from_several_keys(self):
        master, nodes = self.master(), self.cluster()
        self.follow(nodes, master.port)
        with master.connect() as connection:
            for number in range(20):
                members = [f"member {i} of {number}" for i in range(1000)]
                connection.call("SADD", f"new{number}", *members)
                connection.call("INCR", "count")
                connection.call("RENAME", f"new{number}", f"live{number % 5}")
                connection.call("INCR", "count")
                connection.call("SUNIONSTORE", "all", "all", f"live{number % 5}")
                connection.call("SORT", "all", "BY", "weight_*", "LIMIT", 0, 9, "STORE", "sorted")
                connection.call("COPY", "all", f"copy{number % 3}", "REPLACE")
        self.assert_follows(master, nodes)

    def test_a_short_sort_by_other_keys(self):
        """It runs as a script, which a replica must not refuse, however fast it ends."""
        for options in ([], [("cluster-enabled", "yes")]):
            master, nodes = self.master(), self.cluster(options=options)
            self.follow(nodes, master.port)
            self.wait_for_stream(master)
            with master.connect() as connection:
                connection.call("SADD", "all", "a", "b", "c")
                for number in range(20):
                    connection.call("SET", f"weight_{'abc'[number % 3]}", number)
                    connection.call("SORT", "all", "BY", "weight_*", "STORE", f"sorted{number}")
                    self.assertEqual(connection.call("WAIT", 1, EQUAL_WITHIN_S * 1000), 1)
            for node in nodes.nodes:
                self.assertNotIn("left out", node.log())
            if not options:
                self.assert_follows(master, nodes)

    def test_a_password_and_what_is_wrong_with_it(self):
        master = self.master(password=PASSWORD)
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        node = self.node()
        with node.connect() as connection:
            connection.call("SET", "own", "stays")
            self.follow(node, master.port)
            wait_until("refused", lambda: "NOAUTH" in node.log())
            self.assertEqual(connection.call("GET", "own"), b"stays")
            connection.call("CONFIG", "SET", "masterauth", "wrong")
            wait_until("refused", lambda: "WRONGPASS" in node.log())
            connection.call("CONFIG", "SET", "masterauth", PASSWORD)
        self.assert_follows(master, node)
        self.assertNotIn(PASSWORD, node.log())

    def test_a_master_over_tls(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        authority = authority_module.Authority(pathlib.Path(folder), "authority")
        port = server_module.free_port()

        def files(name):
            certificate, key = authority.sign(name)
            return [
                ("tls-cert-file", certificate),
                ("tls-key-file", key),
                ("tls-ca-cert-file", authority.certificate),
            ]

        master = self.master(options=[("tls-port", port), *files("master")])
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        node = self.node(options=[("tls-replication", "yes"), *files("node")])
        self.follow(node, port)
        self.assert_follows(master, node)

    def test_the_configuration_counts_for_an_empty_node_only(self):
        master = self.master()
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        line = [("replicaof", f"127.0.0.1 {master.port}")]
        self.assert_follows(master, self.node(options=line))
        node = self.node()
        with node.connect() as connection:
            connection.call("SET", "own", "stays")
        node.stop()
        node.options = line
        node.start()
        with node.connect() as connection:
            self.assertEqual(connection.call("SET", "another", 1), b"OK")
            self.assertEqual(connection.call("GET", "own"), b"stays")
        self.assertIn("is not followed", node.log())

    def test_keys_expire_when_the_master_says_so(self):
        master, node = self.master(), self.node()
        self.follow(node, master.port)
        with master.connect() as connection, node.connect() as reader:
            wait_until("linked", lambda: info(reader).get("master_link_status") == "up")
            connection.call("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            connection.call("SET", "short", 1, "PX", 200)
            connection.call("SET", "mark", 1)
            wait_until("mark", lambda: reader.call("GET", "mark") == b"1")
            time.sleep(0.4)
            self.assertIsNone(reader.call("GET", "short"))
            self.assertEqual(reader.call("DBSIZE"), 2)  # it is still there, unseen
            self.assertIsNone(connection.call("GET", "short"))
            wait_until("removed", lambda: reader.call("DBSIZE") == 1)

    def test_databases_are_swapped_and_flushed(self):
        for replica in (self.node(), self.cluster()):
            master = self.master()
            self.follow(replica, master.port)
            self.wait_for_stream(master)
            with master.connect() as connection:
                for database in range(3):
                    connection.call("SELECT", database)
                    connection.pipeline([("SET", f"k{i}", database) for i in range(20)])
                connection.call("SWAPDB", 0, 2)
                connection.call("SET", "behind", "swap")
                connection.call("SELECT", 0)
                connection.call("SWAPDB", 0, 1)
                connection.call("INCR", "k1")
                connection.pipeline([("MULTI",), ("INCR", "n"), ("SELECT", 0), ("INCR", "n"), ("EXEC",)])
                connection.call("SELECT", 1)
                connection.call("FLUSHDB")
                connection.call("SET", "behind", "flush")
                connection.call("FUNCTION", "LOAD", moving_test.LIBRARY)
                self.wait_on_each_node(replica, 0, "n")
                self.assert_follows(master, replica)
                connection.call("FLUSHALL")
                connection.pipeline([("SET", f"k{i}", "anew") for i in range(20)])
            self.assert_follows(master, replica)
            with replica.connect() as connection:
                self.assertEqual(connection.call("FCALL", "f", 0), b"called")

    def fill(self, master):
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])

    def wait_for_info(self, replica, **expected):
        """Waits until every node shows these fields in INFO replication."""
        for node in getattr(replica, "nodes", [replica]):
            with node.connect() as connection:
                wait_until(expected, lambda of=connection: expected.items() <= info(of).items())

    def test_a_replica_is_followed_in_the_database_that_its_master_has_selected(self):
        master, middle, node = self.master(), self.master(), self.node()
        self.follow(middle, master.port)
        self.wait_for_stream(master)
        with master.connect() as connection, node.connect() as reader:
            connection.call("SELECT", 3)
            connection.call("SET", "n", 1)
            self.assertEqual(connection.call("WAIT", 1, EQUAL_WITHIN_S * 1000), 1)
            self.follow(node, middle.port)
            self.wait_for_info(node, master_link_status="up")
            connection.call("SET", "new", 1)
            self.wait_on_each_node(node, 3, "new")
            self.assertEqual(reader.call("DBSIZE"), 0)

    def test_what_is_left_out_is_counted_on_every_node_until_it_is_reset(self):
        config = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "redis.conf"
        config.write_text("rename-command APPEND JSON.APPEND\n")  # It stands for a module's command.
        for replica in (self.node(), self.cluster()):
            master = self.master(config_file=config)
            self.follow(replica, master.port)
            self.wait_for_stream(master)
            with master.connect() as connection:
                connection.pipeline([("JSON.APPEND", "j", i) for i in range(3)])
                connection.call("XADD", "s", "MAXLEN", "~", 9, "LIMIT", 9, "*", "is", "applied")
                self.wait_for_info(replica, left_out_commands="3", master_refused_commands="3")
                self.assertEqual(connection.call("FAILOVER"), b"OK")
                wait_until("aborted", lambda of=connection: info(of)["master_failover_state"] == "no-failover")
                self.assertEqual((info(connection)["role"], connection.call("GET", "j")), ("master", b"012"))
            with replica.connect() as connection:
                self.assertIn("DYN.LEFTOUT RESET", connection.call("REPLICAOF", "NO", "ONE"))
            master.kill()
            replica.kill()
            replica.start()
            self.wait_for_info(replica, role="slave", left_out_commands="3", left_out_keys="0")
            with replica.connect() as connection:
                self.assertEqual(connection.call("XLEN", "s"), 1)
                self.assertRegex(str(connection.call("DYN.LEFTOUT", "CLEAR")), "syntax error")
                self.assertEqual(connection.call("DYN.LEFTOUT", "RESET"), b"OK")
                self.assertEqual(connection.call("REPLICAOF", "NO", "ONE"), b"OK")
            self.wait_for_info(replica, role="master", left_out_commands="0")

    def test_a_cache_keeps_on_disk_what_its_master_has_beyond_maxmemory(self):
        master = self.master()
        node = self.node(maxmemory="16mb", options=[("maxmemory-policy", "allkeys-lru")])
        self.follow(node, master.port)
        self.wait_for_stream(master)
        rng = random.Random(1)
        with master.connect() as connection, node.connect() as reader:
            for begin in range(0, 8000, 500):
                connection.pipeline([("SET", f"k{i}", rng.randbytes(8000)) for i in range(begin, begin + 500)])
            self.assertEqual(connection.call("WAIT", 1, EQUAL_WITHIN_S * 1000), 1)
            wait_until("keys on disk", lambda: int(info(reader, "memory")["used_memory_dataset"]) <= 16 << 20)
            self.assertEqual(reader.call("DBSIZE"), 8000)
            self.assertEqual(reader.call("GET", "k0"), connection.call("GET", "k0"))

    def test_failover_swaps_the_roles(self):
        for replica in (self.node(), self.cluster()):
            master = self.master()
            self.fill(master)
            self.follow(replica, master.port)
            self.assert_follows(master, replica)
            with master.connect() as connection:
                self.assertEqual(connection.call("FAILOVER"), b"OK")
            self.wait_for_info(replica, role="master")
            self.assert_old_master_replicates(master, replica)

    def assert_old_master_replicates(self, old, new):
        self.wait_for_info(old, role="slave", master_link_status="up")
        with old.connect() as there, new.connect() as here:
            self.assertEqual(here.call("INCR", "k1"), 2)
            wait_until("the write", lambda: there.call("GET", "k1") == b"2")
            self.assertEqual((there.call("DBSIZE"), here.call("DBSIZE")), (21, 21))

    def test_any_node_refuses_psync_without_a_link_and_honours_failover(self):
        master, nodes = self.master(), self.cluster()
        self.fill(master)
        self.follow(nodes, master.port)
        self.assert_follows(master, nodes)
        with master.connect() as connection:
            replication_id = info(connection)["master_replid"]
        # A node that has yet to learn that the link is up also shows it as down.
        self.wait_for_info(nodes, master_link_status="up")
        other = next(node for node in nodes.nodes if node not in self.followers(nodes))
        master.kill()
        self.wait_for_info(nodes, master_link_status="down")
        for node in nodes.nodes:
            with node.connect() as connection:
                self.assertRegex(str(connection.call("PSYNC", "?", -1)), "NOMASTERLINK")
                self.assertRegex(str(connection.call("SYNC")), "NOMASTERLINK")
                self.assertRegex(str(connection.call("PSYNC", "a" * 40, 1, "FAILOVER")), "replid must match")
        with other.connect() as connection:
            self.assertIn(b"FULLRESYNC", connection.call("PSYNC", replication_id, 1, "FAILOVER"))
        self.wait_for_info(nodes, role="master")
        with other.connect() as connection:
            self.assertRegex(str(connection.call("PSYNC", replication_id, 1, "FAILOVER")), "sent to a master")

    def test_the_master_cannot_replicate_its_replica_before_the_promotion(self):
        for host in ("127.0.0.1", "localhost"):
            master, node = self.master(), self.node()
            self.fill(master)
            with node.connect() as connection:
                connection.call("REPLICAOF", host, master.port)
                self.assert_follows(master, node)
                self.follow(master, node.port)
                wait_until("refused", lambda of=master: "NOMASTERLINK" in of.log())
                self.assertEqual(connection.call("REPLICAOF", "NO", "ONE"), b"OK")
            self.assert_old_master_replicates(master, node)

    def test_replicas_of_a_replica_are_disconnected_while_it_loads(self):
        first, second, node, last = self.master(), self.master(), self.node(), self.master()
        self.fill(first)
        self.follow(node, first.port)
        self.follow(last, node.port)
        self.wait_for_info(last, master_link_status="up")
        with second.connect() as connection, last.connect() as reader:
            connection.call("SET", "second", 1)
            self.follow(node, second.port)
            wait_until("the new keys", lambda: reader.call("KEYS", "*") == [b"second"])
            self.assertNotIn("cmdstat_flushdb", info(reader, "commandstats"))

    def test_a_sentinel_is_told_not_to_promote_unless_a_priority_is_set(self):
        node = self.node()
        self.follow(node, self.master().port)
        self.wait_for_info(node, slave_priority="0", replica_announced="1")
        with node.connect() as connection:
            connection.call("CONFIG", "SET", "replica-priority", 50, "replica-announced", "no")
        self.wait_for_info(node, slave_priority="50", replica_announced="0")

    def test_no_node_lets_a_sentinel_undo_a_promotion_after_a_write(self):
        master, nodes = self.master(), self.cluster()
        self.follow(nodes, master.port)
        self.wait_for_info(nodes, master_link_status="up")
        with nodes.connect() as connection:
            connection.call("REPLICAOF", "NO", "ONE")
            self.assertEqual(connection.call("SET", "order", "paid"), b"OK")
        # Outside EXEC the probe has no effect, and it shows when the node has heard of the write.
        probe = [("MULTI",), ("SLAVEOF", "127.0.0.1", master.port), ("DISCARD",)]
        for node in nodes.nodes:
            with node.connect() as sentinel, node.connect() as client:
                sentinel.call("CLIENT", "SETNAME", "sentinel-0123abcd-cmd")
                wait_until("refused", lambda of=sentinel: "is refused" in str(of.pipeline(probe)[1]))
                replies = sentinel.pipeline([*probe[:2], ("CLIENT", "KILL", "TYPE", "normal"), ("EXEC",)])
                self.assertRegex(str(replies[-1]), "EXECABORT")
                self.assertEqual(client.call("GET", "order"), b"paid")
            self.assertIn("SENTINEL REMOVE", node.log())


if __name__ == "__main__":
    if "--master" in sys.argv:
        at = sys.argv.index("--master")
        master_binary = sys.argv[at + 1]
        del sys.argv[at : at + 2]
    compat_case.main()
