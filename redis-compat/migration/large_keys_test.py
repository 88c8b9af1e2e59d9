#!/usr/bin/env python3
"""Large collections of every type travel in pieces between a Redis and a cluster: by REPLICAOF in
both directions, RESTORE, --import, SAVE and DYN.LOAD. Needs redis-server."""

import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.load_generator import LoadGenerator
from harness.replication_case import ReplicationCase, call, info, url
from harness.waiting import wait_until

ELEMENTS = 6000
KEYS = ("list", "set", "hash", "zset", "stream")
# Redis does not compress its payloads here, so each is about 600 KB.
FILL = """
for i = 1, tonumber(ARGV[1]) do
  local text = string.rep('x', 100) .. i
  redis.call('RPUSH', 'list', text)
  redis.call('SADD', 'set', text)
  redis.call('HSET', 'hash', i, text)
  redis.call('ZADD', 'zset', i, text)
  redis.call('XADD', 'stream', i .. '-1', 'field', text)
end
"""
SIZES = "return {redis.call('SCARD', KEYS[1]), redis.call('SCARD', KEYS[2])}"
RENAME_AND_BACK = "redis.call('RENAME', KEYS[1], KEYS[2]) redis.call('RENAME', KEYS[2], KEYS[1])"


class LargeKeys(ReplicationCase):
    def setUp(self):
        self.source = self.start("redis-server", options=[("rdbcompression", "no")])
        with self.source.connect() as connection:
            connection.call("EVAL", FILL, 0, ELEMENTS)
            connection.call("EXPIRE", "hash", 10_000)
            connection.call("XGROUP", "CREATE", "stream", "group", 0)
            connection.call("XREADGROUP", "GROUP", "group", "ann", "COUNT", 5000, "STREAMS", "stream", ">")

    def run_tool(self, *arguments):
        command = [compat_case.binary(), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def assert_has_all(self, server):
        self.assertEqual(call(server, "DBSIZE"), len(KEYS))
        self.run_tool("--compare", url(self.source), url(server))

    def follow(self, replica, master):
        with replica.connect() as connection:
            connection.call("REPLICAOF", "127.0.0.1", master.port)
            wait_until("linked", lambda: info(connection).get("master_link_status") == "up")

    def test_a_cluster_follows_saves_loads_and_is_followed(self):
        nodes = self.cluster().nodes
        call(self.source, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
        self.follow(nodes[0], self.source)
        self.assert_has_all(nodes[1])
        call(nodes[0], "REPLICAOF", "NO", "ONE")
        wait_until("promoted", lambda: call(nodes[2], "ROLE")[0] == b"master")
        self.assertEqual(call(nodes[2], "SAVE"), b"OK")
        self.assertEqual(call(nodes[2], "DEL", "list"), 1)
        self.assertEqual(call(nodes[2], "DYN.LOAD", "dump.rdb"), b"OK")
        replica = self.start("redis-server")
        self.follow(replica, nodes[2])
        self.assert_has_all(replica)
        self.assertEqual(nodes[2].info("stats")["sync_full"], "1")

    def assert_a_replica_gets_whole_values(self, master):
        """At any moment the replica could be promoted, so it must have the old or the new value."""
        members = 40_000
        replica = self.start("redis-server")
        with master.connect() as connection, replica.connect() as reader:
            fill = "for i = 1, ARGV[1] do redis.call('SADD', KEYS[1], ('x'):rep(250) .. i) end"
            connection.call("EVAL", fill, 1, "next", members)
            connection.call("SADD", "live", "old")
            self.follow(replica, master)
            connection.send("RENAME", "next", "live")
            seen = set()

            def has_renamed():
                sizes = tuple(reader.call("EVAL", SIZES, 2, "next", "live"))
                seen.add(sizes)
                return sizes == (0, members)

            wait_until("renamed", has_renamed)
            self.assertEqual(connection.read(), b"OK")
            self.assertLessEqual(seen, {(members, 1), (members, members), (0, members)})
            self.assertEqual(reader.call("KEYS", "*"), [b"live"])

    def test_a_replica_of_a_node_gets_whole_values(self):
        self.assert_a_replica_gets_whole_values(self.node(threads=1))

    def test_a_replica_of_a_cluster_gets_whole_values(self):
        self.assert_a_replica_gets_whole_values(self.cluster(threads=1).nodes[2])

    def assert_busy_queues_reach_a_replica(self, master):
        """The replica refuses any argument above 1 MB, and each queue has 3 MB."""
        with master.connect() as connection:
            for number in range(1, 301):
                connection.call("RPUSH", "list", f"{number:010000}")
                connection.call("XADD", "stream", "*", "field", f"{number:010000}")
            connection.call("XGROUP", "CREATE", "stream", "group", 0)

        def work(client):
            client.connection.call("LMOVE", "list", "list", "LEFT", "RIGHT")
            client.connection.call("XREADGROUP", "GROUP", "group", "ann", "COUNT", 1, "STREAMS", "stream", ">")
            client.connection.call("XADD", "stream", "MAXLEN", 300, "*", "field", "y" * 10_000)

        def calls(command):
            stats = replica.info("commandstats").get(f"cmdstat_{command}", "calls=0,")
            return int(stats.split(",")[0].removeprefix("calls="))

        def contents(server):
            reads = (("DBSIZE",), ("LRANGE", "list", 0, -1), ("XRANGE", "stream", "-", "+"))
            return [call(server, *read) for read in (*reads, ("XPENDING", "stream", "group"))]

        replica = self.start("redis-server", options=[("proto-max-bulk-len", "1mb")])
        with LoadGenerator([master], work):
            self.follow(replica, master)
            # A queue that did not change during the copy is sent again because it is renamed.
            for key in ("list", "stream"):
                call(master, "EVAL", RENAME_AND_BACK, 2, key, f"{{{key}}}aside")
            wait_until("both queues are replaced", lambda: calls("rename") >= 2)
        wait_until("equal", lambda: contents(replica) == contents(master))
        self.assertEqual(calls("restore"), 0)
        self.assertEqual(replica.info("errorstats"), {})
        self.assertEqual(master.info("stats")["sync_full"], "1")

    def test_busy_queues_reach_a_replica_of_a_node(self):
        self.assert_busy_queues_reach_a_replica(self.node(threads=2))

    def test_busy_queues_reach_a_replica_of_a_cluster(self):
        self.assert_busy_queues_reach_a_replica(self.cluster().nodes[0])

    def test_renamed_keys_reach_a_replica(self):
        """The keys "t" and "stream" are on different threads, so the stream gets its head before its entries."""
        node = self.node(threads=2)
        replica = self.start("redis-server")
        self.follow(replica, node)
        old_names = dict(zip(KEYS, "pqrst"))
        for key, old_name in old_names.items():
            expiry_ms = max(call(self.source, "PEXPIRETIME", key), 0)
            call(node, "RESTORE", old_name, expiry_ms, call(self.source, "DUMP", key), "ABSTTL")
        for key, old_name in old_names.items():
            call(node, "RENAME", old_name, key)

        def has_all():
            if sorted(call(replica, "KEYS", "*")) != sorted(key.encode() for key in KEYS):
                return False
            groups = call(replica, "XINFO", "GROUPS", "stream")
            return bool(groups) and call(replica, "XPENDING", "stream", "group")[0] == 5000

        wait_until("replicated", has_all)
        self.assertEqual(replica.info("errorstats"), {})  # The comparison asks for search indexes, which it lacks.
        self.assert_has_all(replica)

    def test_pieces_wait_for_a_replica_that_does_not_read(self):
        def offset():
            return int(info(connection)["master_repl_offset"])

        node = self.node()
        with node.connect() as connection, node.connect() as reader:
            for _ in range(48):
                connection.call("RPUSH", "list", *["y" * 100_000] * 10)
            replica = self.start("redis-server")
            self.follow(replica, node)
            reader.send("SYNC")
            wait_until("copied", lambda: "wait_bgsave" not in info(connection).get("slave1", "wait_bgsave"))
            begin = offset()
            connection.call("RENAME", "list", "moved")
            # Each of these is another batch, which would otherwise carry one of the 240 pieces.
            for number in range(300):
                before = offset()
                connection.call("SET", "mark", number)
                wait_until("sent", lambda before=before: offset() > before)
            self.assertLess(offset() - begin, 32 << 20)
            self.assertEqual(call(replica, "EXISTS", "moved", "mark"), 0)
        wait_until("complete", lambda: call(replica, "LLEN", "moved") == 480)

    def test_restore_through_any_node(self):
        nodes = self.cluster().nodes
        for number, key in enumerate(KEYS):
            expiry_ms = max(call(self.source, "PEXPIRETIME", key), 0)
            payload = call(self.source, "DUMP", key)
            self.assertEqual(call(nodes[number % 3], "RESTORE", key, expiry_ms, payload, "ABSTTL"), b"OK")
        self.assert_has_all(nodes[0])
        self.assertTrue(any("cmdstat_dyn.restore" in node.info("commandstats") for node in nodes))

    def test_a_large_restore_in_the_stream_of_a_master(self):
        call(self.source, "CONFIG", "SET", "repl-diskless-sync-delay", 0)
        node = self.node()
        self.follow(node, self.source)
        call(self.source, "RESTORE", "set", 0, call(self.source, "DUMP", "list"), "REPLACE")
        wait_until("replicated", lambda: call(node, "TYPE", "set") == b"list")
        self.assert_has_all(node)

    def test_the_coordinator_removes_the_pieces_of_a_node_that_fails(self):
        nodes = self.cluster().nodes
        key = "key"
        slot = call(nodes[0], "CLUSTER", "KEYSLOT", key)
        port = next(of[2][1] for of in call(nodes[0], "CLUSTER", "SLOTS") if of[0] <= slot <= of[1])
        nodes = sorted(nodes, key=lambda node: node.port == port)  # The last one coordinates.
        call(self.source, "RPUSH", "short", "a")
        piece = call(self.source, "DUMP", "short")
        with nodes[0].connect() as connection:
            self.assertEqual(connection.call("DYN.RESTORE", key, 0, piece, "FIRST"), b"OK")
            nodes[0].kill()
        wait_until("unlocked", lambda: isinstance(call(nodes[1], "LLEN", key), int))
        self.assertEqual(call(nodes[2], "LLEN", key), 0)

    def kill_between_pieces(self, node, replica):
        """The key "whole" gets all its pieces, and "key" does not."""
        call(self.source, "RPUSH", "short", "a")
        piece = call(self.source, "DUMP", "short")
        with node.connect() as connection:
            for key, position in (("whole", "FIRST"), ("whole", "LAST"), ("key", "FIRST"), ("key", "NEXT")):
                self.assertEqual(connection.call("DYN.RESTORE", key, 0, piece, position), b"OK")
                if position == "LAST":
                    wait_until("replicated", lambda: call(replica, "EXISTS", "whole") == 1)
            time.sleep(0.2)
            self.assertEqual(call(replica, "EXISTS", "key"), 0)
            node.kill()

    def assert_has_no_part(self, node):
        wait_until("served", lambda: isinstance(call(node, "LLEN", "key"), int))
        self.assertEqual([call(node, "LLEN", key) for key in ("key", "whole")], [0, 2])
        wait_until("counted", lambda: call(node, "DBSIZE") == 1)

    def test_a_successor_removes_the_pieces_of_a_coordinator_that_fails(self):
        nodes = self.cluster(threads=1).nodes
        coordinator_id = call(nodes[0], "DYN.PREFLIST", "key")[3]
        *others, coordinator = sorted(nodes, key=lambda node: call(node, "CLUSTER", "MYID") == coordinator_id)
        replica = self.start("redis-server")
        self.follow(replica, others[0])
        self.kill_between_pieces(coordinator, replica)
        for node in (*others, coordinator.start()):
            self.assert_has_no_part(node)

    def test_a_lone_node_removes_the_pieces_after_a_crash(self):
        node, replica = self.node(threads=1), self.start("redis-server")
        self.follow(replica, node)
        self.kill_between_pieces(node, replica)
        self.assert_has_no_part(node.start())

    def test_import_copies_what_no_request_could_hold(self):
        target = self.node(threads=2, options=[("proto-max-bulk-len", "1mb")])
        call(self.source, "RPUSH", "list", *["y" * 1000] * 1000)
        self.run_tool("--import", url(self.source), url(target))
        self.assert_has_all(target)

    def test_import_sends_whole_values_to_a_redis(self):
        target = self.start("redis-server")
        self.run_tool("--import", url(self.source), url(target))
        self.assert_has_all(target)


if __name__ == "__main__":
    compat_case.main()
