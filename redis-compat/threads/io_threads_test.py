#!/usr/bin/env python3
"""I/O threads: when connections move to them, and that a client cannot tell where its connection is."""

import contextlib
import os
import pathlib
import random
import socket
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, compat_case, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.waiting import wait_until

RELAYED = [("io-threads", 3), ("io-threads-always-active", "yes")]
MIB = 1 << 20


def clients_by_thread(node):
    fields = node.info("threads")
    return {name.removeprefix("thread_"): int(value.split(",")[0].removeprefix("clients="))
            for name, value in fields.items() if name.startswith("thread_")}


def relayed_clients(node):
    return sum(clients for name, clients in clients_by_thread(node).items() if name.startswith("io-"))


class Counters(LoadGenerator):
    """Each client increments a key of its own until its connection is closed, and keeps the last reply."""

    def __init__(self, servers):
        super().__init__(servers, self._increment, on_disconnect=OnDisconnect.STOP)
        self.acknowledged = [0] * len(servers)

    def _increment(self, client):
        self.acknowledged[client.number] = client.connection.call("INCR", f"n{client.number}")


class IoThreadsCase(unittest.TestCase):
    def start(self, *options, **arguments):
        return self.enterContext(server_module.Server(compat_case.binary(), options=options, **arguments))

    @contextlib.contextmanager
    def saturating(self, node, clients):
        """The script keeps the shard busy, however slow the client is."""
        command = ["redis-benchmark", "-p", str(node.port), "-c", str(clients), "-l", "-q",
                   "EVAL", "for i = 1, 100000 do end", "0"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as load:
            try:
                yield
            finally:
                load.kill()


class Automatic(IoThreadsCase):
    def start(self, *options, **arguments):
        return super().start(("io-threads", 0), ("io-threads-always-active", "no"), *options, **arguments)

    def test_the_number_follows_the_cores_and_the_directive(self):
        node = self.start(("usable-cores", 8))
        self.assertEqual(list(clients_by_thread(node)), ["shard-0", *(f"io-{number}" for number in range(1, 7))])
        with node.connect() as connection:
            for directive, running in ((1, "0"), (9, "8"), (0, "6")):
                self.assertEqual(connection.call("CONFIG", "SET", "io-threads", directive), b"OK")
                self.assertEqual(node.info("threads")["running_io_threads"], running)
        pinned = self.start(core=min(os.sched_getaffinity(0))).info("threads")
        self.assertEqual((pinned["usable_cores"], pinned["running_io_threads"]), ("1", "0"))

    def test_connections_move_under_saturation_and_return_afterwards(self):
        node = self.start(("usable-cores", 4))
        with node.connect() as idle, node.connect() as active:
            self.assertEqual(idle.call("PING"), b"PONG")
            with self.saturating(node, 20):
                wait_until("they have moved", lambda: active.call("PING") and relayed_clients(node) >= 21)
                self.assertEqual(node.info("server")["io_threads_active"], "1")
                self.assertGreaterEqual(min(clients_by_thread(node)[name] for name in ("io-1", "io-2")), 10)
                wait_until("the diagnosis", lambda: "A shard thread of" in str(active.call("DYN.STATUS", 300)))
            wait_until("they have returned", lambda: relayed_clients(node) == 0)
            self.assertEqual([idle.call("PING"), active.call("PING")], [b"PONG"] * 2)

    def test_one_busy_client_stays_on_the_shard(self):
        node = self.start(("usable-cores", 8))
        with self.saturating(node, 1), node.connect() as connection:
            def busy_us():
                return int(connection.call("INFO", "threads").split(b"busy_usec=")[1].split(b",")[0])

            wait_until("a second of work", lambda: busy_us() > 1_000_000)
        self.assertEqual(node.info("threads")["connection_moves"], "0")

    def test_a_node_without_spare_descriptors_starts_fewer_threads(self):
        node = self.start(wrapper=["prlimit", "--nofile=150"])
        with node.connect() as connection:
            self.assertEqual(connection.call("CONFIG", "SET", "io-threads", 128), b"OK")
            self.assertIn(int(node.info("threads")["running_io_threads"]), range(1, 30))
        self.assertIn("of 127 I/O threads could be started", node.log())

    def test_a_member_keeps_its_number_of_shards_when_the_cores_change(self):
        with cluster.Cluster(compat_case.binary(), 2, [("usable-cores", 4)], threads=0) as nodes:
            node = nodes.nodes[0]
            node.stop()
            node.options.append(("usable-cores", 2))
            node.start()
            self.assertEqual((node.info("server")["threads"], node.info("threads")["usable_cores"]), ("2", "2"))
            nodes.wait_until_agreed()


class MoreShards(unittest.TestCase):
    def test_a_live_cluster_moves_to_one_with_more_shard_threads(self):
        """These are the steps of docs/operating/sizing.md."""
        old, new = (self.enterContext(cluster.Cluster(compat_case.binary(), threads=threads)) for threads in (1, 2))

        def has_caught_up():
            stream = old.nodes[0].info("replication")
            return f"state=online,offset={stream['master_repl_offset']}," in stream["slave0"]

        with Counters([old]) as load, old.nodes[0].connect() as source, new.connect() as target:
            source.pipeline([("HSET", f"key:{number}", "field", number) for number in range(5000)])
            self.assertEqual(target.call("REPLICAOF", old.nodes[0].host, old.port), b"OK")
            wait_until("the link", lambda: new.nodes[0].info("replication").get("master_link_status") == "up")
            self.assertEqual(source.call("CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
            wait_until("the last writes", has_caught_up)
            self.assertEqual(target.call("REPLICAOF", "NO", "ONE"), b"OK")
            source.call("CLIENT", "KILL", "TYPE", "normal", "NODES", "ALL")
            load.wait_until_stopped()
            self.assertEqual(target.pipeline([("INCR", "n0"), ("DBSIZE",)]), [load.acknowledged[0] + 1, 5001])


class Relayed(IoThreadsCase):
    def stall(self, node, count, *last):
        """Returns a connection that has requested `count` values of 16 KiB, and reads none of them."""
        connection = self.enterContext(node.connect())
        self.assertEqual(connection.call("SET", "value", "v" * 16384), b"OK")
        connection.send_raw(wire.encode("GET", "value") * count + b"".join(wire.encode(*of) for of in last))
        return connection

    def test_large_values_and_deep_pipelines_arrive_whole(self):
        node = self.start(*RELAYED)
        value = random.randbytes(20 * MIB)
        with node.connect() as connection:
            self.assertEqual(connection.pipeline([("SET", "key", value), ("GET", "key")]), [b"OK", value])
            self.assertEqual(connection.pipeline([("INCR", "n")] * 50_000), list(range(1, 50_001)))
        self.assertGreater(int(node.info("stats")["io_threaded_reads_processed"]), 300)

    def test_a_client_that_does_not_read_reaches_its_output_limit(self):
        node = self.start(*RELAYED, ("client-output-buffer-limit", "pubsub 4mb 0 0"))
        with node.connect() as subscriber, node.connect() as publisher:
            subscriber.call("SUBSCRIBE", "news")
            messages = next(sent for sent in range(1000) if publisher.call("PUBLISH", "news", "m" * 100_000) == 0)
        self.assertLess(messages, 200)
        self.assertEqual(node.info("stats")["client_output_buffer_limit_disconnections"], "1")

    def test_the_input_of_a_blocked_client_stays_in_its_socket(self):
        node = self.start(*RELAYED)
        with node.connect(timeout_s=1) as connection:
            connection.send("BLPOP", "list", 0)
            before = node.anonymous_bytes()
            with self.assertRaises(TimeoutError):
                connection.send_raw(wire.encode("ECHO", "e" * 1000) * 100_000)
            self.assertLess(node.anonymous_bytes() - before, 16 * MIB)
            with node.connect() as other:
                other.call("RPUSH", "list", "job")
            connection.socket.settimeout(30)
            self.assertEqual(connection.read(), [b"list", b"job"])
            self.assertEqual({connection.read() for _ in range(2000)}, {b"e" * 1000})

    def test_all_replies_precede_the_close(self):
        node = self.start(*RELAYED)
        quitting, half_closed = self.stall(node, 1000, ("QUIT",)), self.stall(node, 1000)
        half_closed.socket.shutdown(socket.SHUT_WR)
        replies = (b"$16384\r\n" + b"v" * 16384 + b"\r\n") * 1000
        self.assertTrue(quitting.read_to_end(30) == (replies + b"+OK\r\n", True))
        self.assertTrue(half_closed.read_to_end(30) == (replies, True))

    def test_a_stalled_client_is_killed_at_once(self):
        node = self.start(*RELAYED)
        self.stall(node, 1000)
        with node.connect() as connection:
            wait_until("it stalls", lambda: b"cmd=get" in connection.call("CLIENT", "LIST"))
            self.assertEqual(connection.call("CLIENT", "KILL", "TYPE", "normal"), 1)
        wait_until("only this client is left", lambda: node.info("clients")["connected_clients"] == "1", 5)

    def test_a_stalled_client_outlasts_its_thread(self):
        node = self.start(*RELAYED)
        stalled = self.stall(node, 1000)
        with node.connect() as connection:
            wait_until("it stalls", lambda: b"cmd=get" in connection.call("CLIENT", "LIST"))
            self.assertEqual(connection.call("CONFIG", "SET", "io-threads", 1), b"OK")
        self.assertEqual({stalled.read() for _ in range(1000)}, {b"v" * 16384})
        wait_until("it has returned", lambda: stalled.call("PING") and clients_by_thread(node) == {"shard-0": 2})

    def test_idle_connections_leave_a_retired_thread(self):
        node = self.start(*RELAYED)
        connections = [self.enterContext(node.connect()) for _ in range(700)]
        self.assertEqual({connection.call("PING") for connection in connections}, {b"PONG"})
        self.assertEqual(connections[0].call("CONFIG", "SET", "io-threads", 2), b"OK")
        wait_until("all are on the other one", lambda: clients_by_thread(node)["io-1"] == 701)

    def test_redirected_tracking_and_replicas_stay_on_the_shard(self):
        node = self.start(*RELAYED, threads=2)
        with node.connect() as reader, node.connect(protocol=3) as target, node.connect() as replica:
            self.assertEqual(reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", target.call("CLIENT", "ID")), b"OK")
            replica.send("PSYNC", "?", -1)
            self.assertIn(b"FULLRESYNC", next(line for line in iter(replica.read_line, b"") if line.strip()))
            self.assertEqual(reader.pipeline([("GET", "key"), ("SET", "key", 1)]), [None, b"OK"])
            self.assertEqual(target.read(), [b"invalidate", [b"key"]])

            def shard_and_io_clients():
                clients = clients_by_thread(node)
                on_shards = clients["shard-0"] + clients["shard-1"]
                return on_shards, sum(clients.values()) - on_shards

            # The server may still count the closed connection of an earlier INFO.
            wait_until("only the client of INFO is relayed", lambda: shard_and_io_clients() == (3, 1),
                       details=shard_and_io_clients)

    def test_a_shutdown_sends_the_reply_of_every_write_that_it_keeps(self):
        node = self.start(*RELAYED)
        with Counters([node] * 8) as load:
            load.wait_until("all count", lambda: min(load.acknowledged) > 100)
            node.stop()
        with node.start().connect() as connection:
            self.assertEqual([int(connection.call("GET", f"n{number}")) for number in range(8)], load.acknowledged)


if __name__ == "__main__":
    compat_case.main()
