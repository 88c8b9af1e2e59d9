#!/usr/bin/env python3
"""A cluster is operated as one server: CLIENT PAUSE, CONFIG SET, CLIENT LIST and KILL, PUBLISH, SCRIPT KILL and INFO
apply to all nodes, whichever node receives them. Needs redis-server."""

import contextlib
import os
import pathlib
import re
import select
import signal
import stat
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, compat_case, wire
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.replication_case import ReplicationCase, call, info
from harness.waiting import wait_until

SECRET = "a secret of the master"
LOOP = "while true do end"


def setting(node, name):
    return call(node, "CONFIG", "GET", name)[1].decode()


def wait_for_blocked(node, clients=1):
    wait_until("blocked clients", lambda: node.info("clients")["blocked_clients"] == str(clients))


def replicas_of(node):
    """Returns the offset of INFO, and the distance of each online replica from it, by port."""
    fields = node.info("replication")
    lines = [fields[f"slave{i}"] for i in range(int(fields["connected_slaves"]))]
    found = [re.search(r"port=(\d+),state=online,offset=(-?\d+)", line) for line in lines]
    return {int(each[1]): int(fields["master_repl_offset"]) - int(each[2]) for each in found if each}


class Writers(LoadGenerator):
    """One client for each node, which pipelines writes of several kinds until its connection is closed."""

    def __init__(self, nodes):
        super().__init__(nodes, self._write, on_disconnect=OnDisconnect.STOP)
        self.acknowledged = {}  # the last reply for each counter

    def _write(self, client):
        connection = client.connection
        plain = [f"count:{client.number}:{i}" for i in range(20)]
        first, second, scripted = (f"{name}:{client.number}" for name in ("first", "second", "scripted"))
        connection.send_raw(b"".join(wire.encode("INCR", key) for key in plain))
        for key in plain:
            self._note(key, connection.read())
        both = connection.pipeline([("MULTI",), ("INCR", first), ("INCR", second), ("EXEC",)])[-1]
        for key, reply in zip((first, second), both if isinstance(both, list) else ()):
            self._note(key, reply)
        self._note(scripted, connection.call("EVAL", "return redis.call('INCR', KEYS[1])", 1, scripted))

    def _note(self, key, reply):
        if isinstance(reply, int):
            self.acknowledged[key] = reply

    def wait_for_progress(self):
        def rounds():
            return [self.acknowledged.get(f"scripted:{client.number}", 0) for client in self.clients]
        before = rounds()
        self.wait_until("more writes", lambda: all(now > then + 1 for now, then in zip(rounds(), before)))


class Case(ReplicationCase):
    def connect(self, node, **arguments):
        connection = node.connect(**arguments)
        self.addCleanup(connection.close)
        return connection

    def replica_of(self, node):
        redis = self.start("redis-server")
        self.assertEqual(call(redis, "REPLICAOF", node.host, node.port), b"OK")
        wait_until("the link", lambda: redis.info("replication")["master_link_status"] == "up")
        return redis

    def move_back(self, nodes):
        """Follows the documented steps under load, through other nodes than the one that the Redis replicates."""
        writers = self.enterContext(Writers(nodes))
        redis = self.replica_of(nodes[0])
        writers.wait_for_progress()
        self.assertEqual(call(nodes[-1], "CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
        offset = int(nodes[0].info("replication")["master_repl_offset"])
        # This does not wait for the replica's acknowledgement, which would hide a stream that is still growing.
        with redis.connect() as connection:
            wait_until("the offset", lambda: int(info(connection)["slave_repl_offset"]) >= offset, pause_s=0)
            self.assertEqual(connection.call("REPLICAOF", "NO", "ONE"), b"OK")
        self.assertGreaterEqual(call(nodes[-1], "CLIENT", "KILL", "TYPE", "normal", "NODES", "ALL"), len(nodes))
        writers.wait_until_stopped()
        counts = writers.acknowledged
        self.assertEqual(dict(zip(counts, map(int, call(redis, "MGET", *counts)))), counts)
        self.assertEqual(dict(zip(counts, map(int, call(nodes[0], "MGET", *counts)))), counts)
        self.assertEqual(call(nodes[0], "CLIENT", "UNPAUSE"), b"OK")


class ThreeNodes(Case):
    """These cases share a cluster, and leave all its nodes running."""

    @classmethod
    def setUpClass(cls):
        cls.servers = cluster.Cluster(compat_case.binary(), 3, threads=2, options=[("busy-reply-threshold", 50)])
        cls.addClassCleanup(cls.servers.close)
        cls.nodes = cls.servers.start().nodes

    def test_the_way_back_loses_no_write(self):
        self.move_back(self.nodes)

    def test_a_pause_holds_writes_on_all_nodes_until_any_node_ends_it(self):
        self.assertEqual(call(self.nodes[0], "CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
        clients = [self.connect(node) for node in self.nodes]
        for node, client in zip(self.nodes, clients):
            client.send("INCR", "paused")
            wait_for_blocked(node)
            self.assertIsNone(call(node, "GET", "paused"))
        self.assertEqual(call(self.nodes[1], "CLIENT", "UNPAUSE"), b"OK")
        self.assertEqual(sorted(client.read() for client in clients), [1, 2, 3])

    def test_scripts_without_writes_run_during_a_pause(self):
        body = "return redis.call('EXISTS', 'nothing')"
        script = f"#!lua flags=no-writes\n{body}"
        library = (f"#!lua name=reads\nredis.register_function('unflagged', function() {body} end)\n"
                   f"redis.register_function{{function_name='flagged', callback=function() {body} end, "
                   "flags={'no-writes'}}")
        self.assertEqual(call(self.nodes[0], "FUNCTION", "LOAD", library), b"reads")
        digest = call(self.nodes[0], "SCRIPT", "LOAD", script)
        self.assertEqual(call(self.nodes[0], "CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
        self.addCleanup(call, self.nodes[0], "CLIENT", "UNPAUSE")
        reads = [("EVAL", script + " ", 1, "nothing"), ("EVALSHA", digest, 0), ("FCALL", "flagged", 0)]
        for node in self.nodes:
            client = self.connect(node, timeout_s=5)
            self.assertEqual(client.pipeline(reads), [0] * 3)
            self.assertEqual(client.pipeline([("MULTI",), *reads, ("EXEC",)])[-1], [0] * 3)
            self.connect(node).send("EVAL", body, 0)
            self.connect(node).send("FCALL", "unflagged", 0)
            client.pipeline([("MULTI",), reads[0], ("SET", "held", 1)])
            client.send("EXEC")
            wait_for_blocked(node, 3)

    def test_a_blocked_pop_takes_nothing_during_a_pause(self):
        consumer = self.connect(self.nodes[1])
        consumer.send("BLPOP", "jobs", 0)
        wait_for_blocked(self.nodes[1])
        replies = self.connect(self.nodes[0]).pipeline(
            [("MULTI",), ("RPUSH", "jobs", "job"), ("CLIENT", "PAUSE", 60_000, "WRITE"), ("EXEC",)])
        self.assertEqual(replies[-1], [1, b"OK"])
        self.assertEqual(select.select([consumer.socket], [], [], 0.2)[0], [])
        self.assertEqual(call(self.nodes[2], "LLEN", "jobs"), 1)
        self.assertEqual(call(self.nodes[2], "CLIENT", "UNPAUSE"), b"OK")
        self.assertEqual(consumer.read(), [b"jobs", b"job"])

    def test_a_pause_follows_the_callers_own_writes_and_ends_by_itself(self):
        commands = [("SET", "own", 1), ("CLIENT", "PAUSE", 50), ("INCR", "own")]
        self.assertEqual(self.connect(self.nodes[0]).pipeline(commands), [b"OK", b"OK", 2])
        self.assertEqual(call(self.nodes[1], "INCR", "own"), 3)
        self.assertIn("must be WRITE or ALL", call(self.nodes[0], "CLIENT", "PAUSE", 1, "ALL", "NOWAIT"))
        # On a shard whose timer is late, the next test's pause would extend this one.
        self.assertEqual(call(self.nodes[0], "CLIENT", "UNPAUSE"), b"OK")

    def test_every_node_shows_the_replicas_of_all_nodes(self):
        ports = {self.replica_of(node).port: 0 for node in self.nodes[:2]}
        self.assertEqual(call(self.nodes[2], "SET", "replicated", 1), b"OK")
        for node in self.nodes:
            wait_until("equal offsets", lambda: replicas_of(node) == ports, details=lambda: replicas_of(node))
            self.assertNotEqual(node.info("replication")["master_repl_offset"], "0")
            self.assertEqual({int(port) for _, port, _ in call(node, "ROLE")[2]}, set(ports))

    def test_keyspace_events_of_all_nodes_follow_one_config_set(self):
        self.addCleanup(call, self.nodes[2], "CONFIG", "SET", "notify-keyspace-events", "")
        self.assertEqual(call(self.nodes[0], "CONFIG", "SET", "Notify-Keyspace-Events", "Eg$x"), b"OK")
        subscriber = self.connect(self.nodes[1])
        subscriber.call("SUBSCRIBE", "__keyevent@0__:set")
        keys = {b"session:%d" % i for i in range(30)}
        self.connect(self.nodes[2]).pipeline([("SET", key, 1) for key in keys])
        self.assertEqual({subscriber.read()[2] for _ in keys}, keys)

    def test_a_refused_config_set_changes_no_node(self):
        for others in (("maxmemory-samples", "many"), ("masterauth", "x" * (1 << 20))):
            reply = call(self.nodes[0], "CONFIG", "SET", "maxmemory-policy", "allkeys-lru", *others)
            self.assertIn("CONFIG SET failed", reply)
        self.assertEqual({setting(node, "maxmemory-policy") for node in self.nodes}, {"noeviction"})

    def test_a_local_directive_is_set_on_all_nodes_on_request(self):
        def limits():
            return [int(setting(node, "max-disk")) >> 30 for node in self.nodes]

        self.addCleanup(call, self.nodes[0], "CONFIG", "SET", "max-disk", 0, "NODES", "ALL")
        self.assertEqual(call(self.nodes[1], "CONFIG", "SET", "max-disk", "2gb", "nodes", "all"), b"OK")
        self.assertEqual(limits(), [2, 2, 2])
        self.assertEqual(call(self.nodes[2], "CONFIG", "SET", "max-disk", "3gb"), b"OK")
        self.assertEqual(limits(), [2, 2, 3])
        for words in (("much", "NODES", "ALL"), ("1gb", "NODES", "SOME")):
            self.assertIsInstance(call(self.nodes[0], "CONFIG", "SET", "max-disk", *words), wire.ReplyError)
        self.assertEqual(limits(), [2, 2, 3])

    def test_clients_of_all_nodes_are_listed_and_killed(self):
        for node in self.nodes:
            self.connect(node).call("SUBSCRIBE", "listed")
        admin = self.connect(self.nodes[0], protocol=3)
        lines = admin.call("CLIENT", "LIST", "TYPE", "pubsub", "NODES", "ALL").splitlines()
        self.assertCountEqual([line.split(b" node=")[1] for line in lines],
                              [call(node, "CLUSTER", "MYID") for node in self.nodes])
        self.assertEqual(len(admin.call("CLIENT", "LIST", "TYPE", "pubsub", "NODES", "LOCAL").splitlines()), 1)
        for command in ("LIST", "KILL"):
            self.assertEqual(admin.call("CLIENT", command, "NODES", "SOME"), "ERR syntax error")
        other = self.connect(self.nodes[1]).call("CLIENT", "ID")
        self.assertEqual(admin.call("CLIENT", "KILL", "ID", other), 1)
        self.assertEqual(admin.call("CLIENT", "KILL", "TYPE", "pubsub", "NODES", "LOCAL"), 1)
        self.assertEqual(admin.call("CLIENT", "KILL", "TYPE", "pubsub"), 2)
        wait_until("no subscribers", lambda: admin.call("CLIENT", "LIST", "TYPE", "pubsub", "NODES", "ALL") == b"txt:")

    def test_concurrent_kills_count_a_client_once(self):
        admins = [self.connect(self.nodes[0]) for _ in range(3)]
        for _ in range(200):
            with self.nodes[0].connect() as client:
                request = wire.encode("CLIENT", "KILL", "ID", client.call("CLIENT", "ID"))
                for admin in admins:
                    admin.send_raw(request)
                self.assertEqual(sum(admin.read() for admin in admins), 1)

    def test_publish_counts_the_subscribers_of_all_nodes(self):
        subscribers = [self.connect(node) for node in self.nodes]
        for subscriber, command in zip(subscribers, ("SSUBSCRIBE", "SUBSCRIBE", "PSUBSCRIBE")):
            subscriber.call(command, "news")
        publisher = self.connect(self.nodes[0])
        commands = [("PUBLISH", "news", i) for i in range(100)]
        writes = int(self.nodes[0].info("stats")["total_writes_processed"])
        replies = publisher.pipeline([("SET", "before", 1), *commands, ("PUBLISH", "other", 1), ("GET", "before")])
        self.assertEqual(replies, [b"OK", *[2] * 100, 0, b"1"])
        writes = int(self.nodes[0].info("stats")["total_writes_processed"]) - writes
        self.assertLess(writes, len(commands), "pipelined messages share their round trips")
        for subscriber in subscribers[1:]:
            self.assertEqual([int(subscriber.read()[-1]) for _ in commands], list(range(100)))
        self.assertEqual(call(self.nodes[1], "SPUBLISH", "news", "x"), 1)
        # A script counts the subscribers of the node that runs it, and the first node has none.
        receivers = 1 if self.nodes[0].info("quorum")["coordinated_slots"] == "0" else 0
        self.assertEqual(call(self.nodes[1], "EVAL", "return redis.call('PUBLISH', 'news', 'x')", 0), receivers)

    def test_a_script_or_function_is_killed_through_another_node(self):
        library = f"#!lua name=loops\nredis.register_function('loop', function() {LOOP} end)"
        self.assertEqual(call(self.nodes[0], "FUNCTION", "LOAD", library), b"loops")
        runner, killer = self.connect(self.nodes[0]), self.connect(self.nodes[1])
        for command, kind, other in ((("EVAL", LOOP), "SCRIPT", "FUNCTION"), (("FCALL", "loop"), "FUNCTION", "SCRIPT")):
            self.assertIn("NOTBUSY", killer.call(kind, "KILL"))
            runner.send(*command, 0)
            wait_until("a busy script", lambda: killer.call(other, "KILL").startswith("BUSY"))
            self.assertEqual(killer.call(kind, "KILL"), b"OK")
            self.assertIn("killed by user", runner.read())


class Restarts(Case):
    def test_no_message_is_lost_while_a_node_loads(self):
        first, _, last = self.cluster().nodes
        for batch in range(20):
            call(first, "MSET", *(word for i in range(10_000) for word in (f"{batch}:{i}", i)))
        last.kill()
        wait_until("the failover", lambda: call(first, "SET", "key", 1) == b"OK")
        other_subscriber = self.connect(first)
        other_subscriber.call("SUBSCRIBE", "other")
        starting = threading.Thread(target=last.start)
        starting.start()
        self.addCleanup(starting.join)

        def connection():
            with contextlib.suppress(OSError):
                return self.connect(last)
            return None

        subscriber = wait_until("the node listens", connection, pause_s=0.001)
        reply = subscriber.call("PUBLISH", "other", "early")
        subscriber.call("SUBSCRIBE", "news")
        call(first, "PUBLISH", "news", "early")
        starting.join()
        call(first, "PUBLISH", "news", "late")
        self.assertEqual(subscriber.read()[2], b"early")
        if not isinstance(reply, wire.ReplyError):
            call(last, "PUBLISH", "other", "late")
            self.assertEqual(other_subscriber.read()[2], b"early")

    def test_shared_directives_reach_nodes_that_return_or_join_and_survive_a_restart(self):
        servers = self.cluster(options=[("maxmemory-policy", "volatile-lru"), ("masteruser", "configured")])
        wanted = {"maxmemory-policy": "allkeys-lfu", "masterauth": SECRET, "masteruser": "", "lua-time-limit": "77"}

        def has_them(node):
            return {name: setting(node, name) for name in wanted} == wanted

        servers.nodes[2].kill()
        self.assertEqual(call(servers.nodes[0], "CONFIG", "SET", *sum(wanted.items(), ())), b"OK")
        self.assertTrue(has_them(servers.nodes[1]))
        servers.nodes[2].start()
        wait_until("the returned node", lambda: has_them(servers.nodes[2]))
        joined = servers.join()
        wait_until("the new node", lambda: has_them(joined))
        servers.kill()
        node = servers.nodes[1].start()
        self.assertTrue(has_them(node))
        self.assertIn("'maxmemory-policy', set with CONFIG SET, overrides the configuration", node.log())
        self.assertNotIn(SECRET, "".join(each.log() for each in servers.nodes))
        self.assertEqual(stat.S_IMODE(os.stat(os.path.join(node.directory, "members")).st_mode), 0o600)

    def test_a_local_directive_for_all_nodes_is_an_error_while_one_is_down(self):
        first, second, last = self.cluster().nodes
        last.kill()
        for gigabytes in (2, 3):  # The second command comes after the failure has been detected.
            reply = call(first, "CONFIG", "SET", "max-disk", f"{gigabytes}gb", "NODES", "ALL")
            self.assertIsInstance(reply, wire.ReplyError)
            self.assertEqual({setting(node, "max-disk") for node in (first, second)}, {str(gigabytes << 30)})
            wait_until("the node is dead", lambda: any(b"dead" in member for member in call(first, "DYN.MEMBERS")), 60)
        self.assertEqual(setting(last.start(), "max-disk"), "0")

    def test_a_lone_node_forgets_a_directive_at_a_restart_but_passes_it_to_a_new_node(self):
        servers = self.cluster(1)
        first = servers.nodes[0]
        self.assertEqual(call(first, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), b"OK")
        first.stop()
        self.assertEqual(setting(first.start(), "maxmemory-policy"), "noeviction")
        self.assertEqual(call(first, "CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"), b"OK")
        joined = servers.join()
        wait_until("the new node", lambda: setting(joined, "maxmemory-policy") == "allkeys-lfu")

    def test_a_node_that_returns_during_a_pause_is_paused(self):
        servers = self.cluster()
        first, _, last = servers.nodes
        last.kill()
        wait_until("a pause without the node", lambda: call(first, "CLIENT", "PAUSE", 60_000, "WRITE") == b"OK")
        self.assert_holds_a_write(last.start())

    def assert_holds_a_write(self, node):
        def holds():
            writer = self.connect(node)
            writer.send("SET", "key", 1)
            if select.select([writer.socket], [], [], 0.2)[0]:
                self.assertIsInstance(writer.read(), wire.ReplyError)
                return False
            return node.info("clients")["blocked_clients"] != "0"

        wait_until("the node is paused", holds)

    def test_a_pause_survives_the_restart_of_all_nodes_and_ends_for_one_that_is_down(self):
        servers = self.cluster()
        first, second, last = servers.nodes
        self.assertEqual(call(first, "CLIENT", "PAUSE", 600_000), b"OK")
        servers.kill()
        for node in servers.nodes:
            node.start()
        servers.wait_until_up()
        self.assert_holds_a_write(first)
        last.kill()
        wait_until("the end of the pause", lambda: call(second, "CLIENT", "UNPAUSE") == b"OK")
        last.start()
        for node in servers.nodes:
            wait_until("a write", lambda of=node: call(of, "SET", "key", 2) == b"OK")


class OtherShapes(Case):
    def test_the_way_back_from_a_lone_node(self):
        self.move_back([self.node(threads=2)])

    def test_the_way_back_from_more_nodes_than_replicas(self):
        self.move_back(self.cluster(4).nodes)

    def test_every_node_shows_the_offset_in_the_masters_stream(self):
        options = [("repl-diskless-sync-delay", 0), ("repl-ping-replica-period", 3600)]
        master, nodes = self.start("redis-server", options=options), self.cluster(threads=2).nodes
        self.assertEqual(call(nodes[0], "REPLICAOF", master.host, master.port), b"OK")
        wait_until("the link", lambda: nodes[0].info("replication")["master_link_status"] == "up")
        call(master, "SET", "key", 1)
        wait_until("equal offsets", lambda: list(replicas_of(master).values()) == [0])
        offset, name = (master.info("replication")[field] for field in ("master_repl_offset", "master_replid"))
        wanted = {"slave_repl_offset": offset, "master_repl_offset": offset, "master_replid": name}
        for node in nodes:
            self.assertEqual({field: node.info("replication")[field] for field in wanted}, wanted)
            self.assertEqual(call(node, "ROLE")[3:], [b"connected", int(offset)])

    def test_a_node_that_hangs_delays_publish_only_until_it_is_suspected(self):
        first, second, last = self.cluster().nodes
        self.connect(second).call("SUBSCRIBE", "news")
        last.process.send_signal(signal.SIGSTOP)
        self.addCleanup(last.process.send_signal, signal.SIGCONT)
        publisher = self.connect(first)
        self.assertEqual([publisher.call("PUBLISH", "news", i) for i in range(200)], [1] * 200)

    def test_watch_is_exact_at_a_coordinator_that_has_restarted(self):
        first, _, last = self.cluster(options=[("coordinators", "spread")]).nodes
        keys = [f"key:{number}" for number in range(40)]
        clients = [self.connect(first) for _ in keys]
        last.kill()
        wait_until("the failover", lambda: call(first, "DEL", *keys) == 0)
        began = time.monotonic()
        for client, key in zip(clients, keys):
            self.assertEqual(client.call("WATCH", key), b"OK")
        for key in keys[20:]:
            self.assertEqual([call(first, "SET", key, 1), call(first, "DEL", key)], [b"OK", 1])
        last.start()
        wait_until("the node coordinates", lambda: last.info("quorum")["settled_slots"] != "0")
        replies = [client.pipeline([("MULTI",), ("INCR", key), ("EXEC",)])[-1] for client, key in zip(clients, keys)]
        self.assertEqual(replies[20:], [None] * 20)
        if time.monotonic() > began + 6:
            self.skipTest("the restart took so long that any WATCH may abort")
        self.assertEqual(replies[:20], [[1]] * 20)

    def test_client_unblock_finds_a_client_of_another_node(self):
        nodes = self.cluster().nodes
        for node, other in zip(nodes, nodes[1:] + nodes[:1]):
            worker = self.connect(node)
            client_id = worker.call("CLIENT", "ID")
            self.assertEqual(call(other, "CLIENT", "UNBLOCK", client_id), 0)
            worker.send("BLPOP", "jobs", 0)
            wait_for_blocked(node)
            self.assertEqual(call(other, "CLIENT", "UNBLOCK", client_id, "ERROR"), 1)
            self.assertRegex(worker.read(), "^UNBLOCKED")

    def test_cluster_enabled_never_hides_the_cluster(self):
        self.assert_standalone(self.cluster(options=[("cluster-enabled", "never")]).nodes)

    def test_a_lone_node_with_data_stays_standalone_when_it_grows(self):
        grown = self.enterContext(cluster.Cluster(compat_case.binary(), nodes=1))
        self.assertEqual(call(grown.nodes[0], "SET", "key", "value"), b"OK")
        grown.join()
        grown.join(seeded=True)
        grown.wait_until_up()
        self.assert_standalone(grown.nodes)
        grown.stop()
        self.assert_standalone(grown.start().nodes)
        self.assertEqual(len(call(grown.nodes[2], "DYN.MEMBERS", "NODES").splitlines()), 3)

    def assert_standalone(self, nodes):
        redis = self.start("redis-server")
        for node in nodes:
            self.assertEqual(node.info("cluster")["cluster_enabled"], "0")
            self.assertEqual(node.info("server")["redis_mode"], "standalone")
            self.assertEqual(call(node, "HELLO", 3)[b"mode"], b"standalone")
            for subcommand in ("INFO", "NODES", "SLOTS", "SHARDS"):
                self.assertEqual(call(node, "CLUSTER", subcommand), call(redis, "CLUSTER", subcommand))

    def test_listed_replicas_are_usable_for_replica_reads(self):
        for enabled, role in (("no", "master"), ("yes", "slave")):
            nodes = self.cluster(options=[("cluster-enabled", enabled)]).nodes
            replicas = [node.info("replication") for node in nodes if b"myself,slave" in call(node, "CLUSTER", "NODES")]
            self.assertEqual([(each["role"], int(each["master_repl_offset"]) > 0) for each in replicas],
                             [(role, True)] * 2)

    def test_nodes_with_cluster_enabled_are_separate_servers(self):
        first, second, _ = self.cluster(options=[("cluster-enabled", "yes")]).nodes
        self.assertEqual(call(first, "CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), b"OK")
        self.assertEqual(setting(second, "maxmemory-policy"), "noeviction")
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 7), b"OK")
        self.assertEqual(setting(second, "hz"), "10")
        self.assertEqual(call(first, "CONFIG", "SET", "hz", 8, "NODES", "ALL"), b"OK")
        self.assertEqual(setting(second, "hz"), "8")
        self.connect(second).call("SUBSCRIBE", "news")
        self.assertEqual(call(first, "PUBLISH", "news", "x"), 0)
        self.assertEqual(call(first, "CLIENT", "KILL", "TYPE", "pubsub"), 0)
        self.assertEqual(call(first, "CLIENT", "PAUSE", 60_000), b"OK")
        self.assertEqual(call(second, "PING"), b"PONG")


if __name__ == "__main__":
    compat_case.main()
