#!/usr/bin/env python3
"""A Redis or Valkey replicates Quorate while clients write: every key, element, group and time to
live must arrive there, from one node and from a cluster, through broken links.

--replica names the server that replicates; without one it is Debian's redis-server.
"""

import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.load_generator import LoadGenerator
from harness.replication_case import EQUAL_WITHIN_S, Load, ReplicationCase, contents_of, info
from harness.sample_keys import ReadFailed
from harness.waiting import wait_until
from migration import moving_test

replica_binary = "redis-server"


class Replicas(ReplicationCase):
    def replica_of(self, master, **arguments):
        replica = self.start(replica_binary, **arguments)
        with replica.connect() as connection:
            self.assertEqual(connection.call("REPLICAOF", "127.0.0.1", master.port), b"OK")
        return replica

    def linked(self, replica):
        with replica.connect() as connection:
            return info(connection).get("master_link_status") == "up"

    def contents(self, server):
        with server.connect() as connection:
            return contents_of(connection)

    def assert_replicated(self, master, replica):
        """The replica comes to have what the master has, which nobody changes any more."""
        wait_until("linked", lambda: self.linked(replica))
        expected = self.contents(master)
        self.assertGreater(len(expected), 10)
        found, failure = {}, None

        def is_equal():
            nonlocal found, failure
            try:
                found, failure = self.contents(replica), None
            except ReadFailed as error:  # The replica is applying changes or loading a full sync.
                failure = error
            return found == expected

        def differences():
            if failure:
                return failure
            keys = [key for key in expected.keys() | found.keys() if found.get(key) != expected.get(key)]
            return "\n".join(f"{key}: {found.get(key)} instead of {expected.get(key)}" for key in keys[:5])

        wait_until("the replica equals the master", is_equal, EQUAL_WITHIN_S, 0.1, differences)

    def check_under_load(self, master):
        """Changes come before, while and after all keys are sent, and through broken links."""
        with Load(master) as load:
            load.wait_for_writes()
            replica = self.replica_of(master)
            wait_until("linked", lambda: self.linked(replica))
            with wire.Connection(master.port) as connection:
                for kills in range(4):
                    wait_until("resumed", lambda n=kills: int(info(connection, "stats")["sync_partial_ok"]) >= n)
                    wait_until("linked", lambda: self.linked(replica))
                    load.wait_for_writes()
                    connection.call("CLIENT", "KILL", "TYPE", "replica")
                wait_until("resumed", lambda: int(info(connection, "stats")["sync_partial_ok"]) >= 4)
        self.assert_replicated(master, replica)
        with wire.Connection(master.port) as connection:
            facts = info(connection, "stats")
        self.assertEqual((facts["sync_full"], facts["sync_partial_ok"]), ("1", "4"))

    def test_one_node_under_load(self):
        for threads in (1, 2):
            self.check_under_load(self.node(threads=threads, options=[("repl-backlog-size", "64mb")]))

    def test_a_cluster_under_load(self):
        self.check_under_load(self.cluster(options=[("repl-backlog-size", "64mb")]))

    def test_replicas_that_come_one_after_the_other(self):
        """Each gets the lists as they are, though they change while the others get theirs."""
        master = self.node(threads=1)
        with master.connect() as connection:
            connection.pipeline([("RPUSH", f"l{i}", *range(100)) for i in range(20)])
        changes = [(f"{end}PUSH", f"l{i}", i) for i in range(20) for end in "LR"]
        changes += [(f"{end}POP", f"l{i}") for i in range(20) for end in "LR"]
        replicas = []
        with LoadGenerator([master], lambda client: client.connection.pipeline(changes)):
            for _ in range(4):
                replicas.append(self.replica_of(master))
                time.sleep(0.7)
        for replica in replicas:
            self.assert_replicated(master, replica)

    def test_there_and_back(self):
        """A Redis is followed, is the replica then, and goes on alone."""
        old, node = self.start(replica_binary), self.node()
        with old.connect() as there, node.connect() as here:
            there.pipeline([("SET", f"k{i}", i) for i in range(20)])
            here.call("REPLICAOF", "127.0.0.1", old.port)
            wait_until("linked", lambda: self.linked(node))
            wait_until("keys", lambda: here.call("DBSIZE") == 20)
            here.call("REPLICAOF", "NO", "ONE")
            self.assertEqual(here.call("INCR", "k1"), 2)
            there.call("REPLICAOF", "127.0.0.1", node.port)
            self.assert_replicated(node, old)
            self.assertEqual(here.call("INCR", "k1"), 3)
            wait_until("change", lambda: there.call("GET", "k1") == b"3")
            there.call("REPLICAOF", "NO", "ONE")
            self.assertEqual(there.call("INCR", "k1"), 4)

    def test_a_cluster_whose_nodes_hold_a_part_each(self):
        """One of them leads its readers to all keys; when another one dies they get these anew."""
        nodes = self.cluster(5)
        with Load(nodes) as load:
            load.wait_for_writes()
            replica = self.replica_of(nodes)
            wait_until("linked", lambda: self.linked(replica))
            load.wait_for_writes(200)
        self.assert_replicated(nodes, replica)
        with nodes.connect() as connection:
            connection.call("FLUSHALL")
            connection.pipeline([("RPUSH", f"l{i}", i) for i in range(20)])
        self.assert_replicated(nodes, replica)
        nodes.nodes[4].kill()
        with wire.Connection(nodes.port) as connection:
            wait_until("a second full sync", lambda: int(info(connection, "stats")["sync_full"]) >= 2)
            connection.pipeline([("RPUSH", f"l{i}", "more") for i in range(20)])
            facts = info(connection, "stats")
        nodes.nodes[4].start()
        self.assertGreaterEqual(int(facts["sync_full"]), 2)
        self.assert_replicated(nodes, replica)

    def test_databases_are_swapped_and_flushed(self):
        for master in (self.node(), self.cluster()):
            replica = self.replica_of(master)
            with master.connect() as connection:
                for database in range(3):
                    connection.call("SELECT", database)
                    connection.pipeline([("SET", f"k{i}", database) for i in range(20)])
                connection.call("SWAPDB", 0, 2)
                connection.call("SWAPDB", 0, 1)
                connection.call("FLUSHDB")
                connection.call("SET", "behind", "flush")
                connection.call("FUNCTION", "LOAD", moving_test.LIBRARY)
                self.assert_replicated(master, replica)
                connection.call("FLUSHALL")
                connection.pipeline([("SET", f"k{i}", "anew") for i in range(20)])
            self.assert_replicated(master, replica)
            with replica.connect() as connection:
                self.assertEqual(connection.call("FUNCTION", "LIST")[0][1], b"l")

    def test_of_large_collections_only_changes_are_sent(self):
        master = self.node()
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
            for begin in range(0, 40000, 1000):
                numbers = range(begin, begin + 1000)
                connection.call("RPUSH", "list", *numbers)
                connection.call("SADD", "set", *numbers)
                connection.call("HSET", "hash", *(word for i in numbers for word in (i, i)))
                connection.call("ZADD", "sorted", *(word for i in numbers for word in (i, i)))
                connection.pipeline([("XADD", "stream", f"{i + 1}-1", "f", i) for i in numbers])
            connection.call("XGROUP", "CREATE", "stream", "group", 0)
            replica = self.replica_of(master)
            wait_until("linked", lambda: self.linked(replica))
            time.sleep(0.5)
            before = int(info(connection)["master_repl_offset"])
            for i in range(1, 200):
                connection.call("LPUSH", "list", "first", f"second{i}")
                connection.call("RPOPLPUSH", "list", "list")
                connection.call("LINSERT", "list", "BEFORE", str(200 * i), f"before{i}")
                connection.call("LSET", "list", 50 * i, "set")
                connection.call("LREM", "list", 1, 100 * i + 7)
                connection.pipeline([("RPOP", "list"), ("LPOP", "list"), ("RPUSH", "list", "last", i)])
                connection.pipeline([("SPOP", "set"), ("HDEL", "hash", i), ("HINCRBY", "hash", 2 * i, 5)])
                connection.pipeline([("ZPOPMIN", "sorted"), ("ZINCRBY", "sorted", 0.5, 20000 + i)])
                connection.call("XADD", "stream", "MAXLEN", 39900, "*", "f", i)
                connection.call("XREADGROUP", "GROUP", "group", f"c{i % 3}", "COUNT", 2, "STREAMS", "stream", ">")
                connection.pipeline([("XDEL", "stream", f"{300 * i}-1"), ("XACK", "stream", "group", f"{i}-1")])
            connection.call("PEXPIREAT", "hash", 4102444800000)
            self.assert_replicated(master, replica)
            sent = int(info(connection)["master_repl_offset"]) - before
            self.assertLess(sent, 1 << 20)

    def test_a_script_that_is_undone_sends_only_its_changes(self):
        master = self.node(threads=2)
        script = """redis.call('lpush', KEYS[1], ARGV[1]) redis.call('rpop', KEYS[1])
            redis.call('xadd', KEYS[2], 'maxlen', 20000, '*', 'f', ARGV[1]) redis.call('hdel', KEYS[3], ARGV[1])
            return redis.call('dbsize') --"""
        keys = "{k}list", "{k}stream", "{k}hash"
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
            for begin in range(0, 20000, 1000):
                numbers = range(begin, begin + 1000)
                connection.call("RPUSH", keys[0], *numbers)
                connection.pipeline([("XADD", keys[1], f"{i + 1}-1", "f", i) for i in numbers])
                connection.call("HSET", keys[2], *(word for i in numbers for word in (i, i)))
            replica = self.replica_of(master)
            self.assert_replicated(master, replica)
            before = int(info(connection)["master_repl_offset"])
            for i in range(50):  # A new script is undone when it reaches for the other shard.
                self.assertEqual(connection.call("EVAL", f"{script} {i}", 3, *keys, i), 23)
            self.assert_replicated(master, replica)
            self.assertLess(int(info(connection)["master_repl_offset"]) - before, 100_000)

    def test_a_transaction_is_never_seen_in_part(self):
        master = self.node()
        replica = self.replica_of(master)
        with master.connect() as connection, replica.connect() as reader:
            connection.pipeline([("SET", f"{{k}}{i}", 0) for i in range(20)])
            self.assert_replicated(master, replica)
            for number in range(300):
                names = [f"{{k}}{i}" for i in range(8)]
                connection.pipeline([("MULTI",), *(("SET", name, number) for name in names), ("EXEC",)])
                self.assertEqual(len(set(reader.call("MGET", *names))), 1)

    def check_order(self, nodes):
        """A client counts up the keys one after the other, so no key can be ahead of an earlier one."""
        def count_up(client):
            for name in names:
                client.connection.call("INCR", name)

        def has_seen_enough():
            values = [int(value or 0) for value in reader.call("MGET", *names)]
            self.assertEqual(values, sorted(values, reverse=True))
            self.assertLessEqual(values[0] - values[-1], 1)
            seen.add(values[0])
            return len(seen) > 10

        names, seen = [f"k{i}" for i in range(20)], set()
        with LoadGenerator(nodes[-1:], count_up) as load:
            for _ in range(2):  # The second replica joins within a transaction of the first.
                replica = self.replica_of(nodes[0])
                wait_until("linked", lambda server=replica: self.linked(server))
                seen.clear()
                with replica.connect() as reader:
                    load.wait_until("some states", has_seen_enough, pause_s=0)
                self.assertEqual(replica.info("errorstats").keys() - {"errorstat_LOADING"}, set())
        self.assert_replicated(nodes[0], replica)

    def test_the_writes_of_several_threads_arrive_in_order(self):
        self.check_order([self.node(threads=2)])

    def test_the_writes_of_five_nodes_arrive_in_order(self):
        self.check_order(self.cluster(5).nodes)

    def test_a_replica_that_joins_within_a_transaction_gets_its_own_multi(self):
        def psync(*position):
            connection = self.enterContext(master.connect())
            connection.call("REPLCONF", "listening-port", 1)
            return connection, connection.call("PSYNC", *position).split()

        master = self.node(threads=2)
        psync("?", -1)[0].close()
        wait_until("no replica", lambda: master.info("replication")["connected_slaves"] == "0")
        with master.connect() as connection:  # Without a replica the transaction stays open.
            before = info(connection)["master_repl_offset"]
            connection.call("SET", "k", 1)
            wait_until("sent", lambda: info(connection)["master_repl_offset"] != before)
        joined, (_, replication_id, offset) = psync("?", -1)
        while not (line := joined.read_line()).startswith(b"$"):
            pass
        joined.read_exactly(int(line[1:]))
        resumed, reply = psync(replication_id, int(offset) + 1)
        self.assertEqual(reply[0], b"CONTINUE")
        for replica in (joined, resumed):
            self.assertEqual([replica.read() for _ in range(3)], [[b"MULTI"], [b"PING"], [b"EXEC"]])

    def test_a_command_that_the_replica_lacks_aborts_no_others(self):
        master = self.node(threads=2)
        replica = self.replica_of(master)
        wait_until("linked", lambda: self.linked(replica))
        with master.connect() as connection, replica.connect() as reader:
            connection.pipeline([("HSET", "hash", "f", 1), ("HEXPIRE", "hash", 1000, "FIELDS", 1, "f"),
                                 ("FT.CREATE", "i", "SCHEMA", "f", "TAG"), ("SET", "k", 1)])
            wait_until("the keys", lambda: reader.call("EXISTS", "hash", "k") == 2)

    def test_keys_that_expire_are_removed(self):
        master = self.node()
        replica = self.replica_of(master)
        with master.connect() as connection, replica.connect() as reader:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
            connection.call("SET", "short", 1, "PX", 300)
            self.assert_replicated(master, replica)
            wait_until("removed", lambda: reader.call("DBSIZE") == 20)

    def test_a_replica_that_does_not_read_harms_no_client(self):
        master = self.node(options=[("client-output-buffer-limit", "replica 4mb 0 0")])
        with master.connect() as connection, master.connect() as lazy:
            lazy.send("PSYNC", "?", -1)
            self.assertIn(b"FULLRESYNC", lazy.read())
            longest = 0.0
            for i in range(3000):
                began = time.monotonic()
                connection.call("SET", f"k{i}", "v" * 10000)
                longest = max(longest, time.monotonic() - began)
            self.assertLess(longest, 0.5)
            wait_until("closed", lambda: "reads too slowly" in master.log())
            self.assertEqual(info(connection)["connected_slaves"], "0")

    def test_a_second_psync_of_a_replica_is_ignored(self):
        master = self.node()
        with master.connect() as connection, master.connect() as replica:
            replica.send("PSYNC", "?", -1)
            self.assertIn(b"FULLRESYNC", replica.read())
            replica.send("PSYNC", "?", -1)
            replica.send("SET", "after", "1")
            wait_until("the next command has run", lambda: connection.call("GET", "after") == b"1")
            self.assertEqual(info(connection, "stats")["sync_full"], "1")

    def test_the_password_counts(self):
        master = self.node(password="it's a secret")
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
        replica = self.replica_of(master)
        with replica.connect() as connection:
            time.sleep(1.5)
            self.assertEqual(connection.call("DBSIZE"), 0)
            connection.call("CONFIG", "SET", "masterauth", "it's a secret")
        self.assert_replicated(master, replica)

    def test_what_clients_are_told(self):
        master = self.node()
        with master.connect() as connection:
            connection.pipeline([("SET", f"k{i}", i) for i in range(20)])
            self.assertEqual(connection.call("ROLE"), [b"master", 0, []])
            replica = self.replica_of(master)
            self.assert_replicated(master, replica)
            facts = info(connection)
            self.assertEqual((facts["role"], facts["connected_slaves"]), ("master", "1"))
            self.assertRegex(facts["slave0"], f"^ip=127.0.0.1,port={replica.port},state=online,")
            self.assertEqual(connection.call("ROLE")[2][0][:2], [b"127.0.0.1", b"%d" % replica.port])
            self.assertIn(b"flags=S", connection.call("CLIENT", "LIST", "TYPE", "replica"))


if __name__ == "__main__":
    if "--replica" in sys.argv:
        at = sys.argv.index("--replica")
        replica_binary = sys.argv[at + 1]
        del sys.argv[at : at + 2]
    compat_case.main()
