#!/usr/bin/env python3
"""Every node of a cluster answers reads from its own memory, and never with a stale value."""

import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, replication_case
from harness.waiting import wait_until

SLOTS = 16384
KEYS = [f"key:{number}" for number in range(60)]


def counter(connection, name, section="quorum"):
    return int(replication_case.info(connection, section)[name])


def remote_reads(connection):
    return counter(connection, "quorum_reads") + counter(connection, "peer_commands", "stats")


class ReadLeases(replication_case.ReplicationCase):
    def connect_all(self, threads):
        cluster = self.cluster(size=3, threads=threads)
        connections = [self.enterContext(node.connect()) for node in cluster.nodes]
        connections[0].pipeline([("HSET", key, "field", 0) for key in KEYS])
        for connection in connections:
            self.await_leases(connection)
        return cluster, connections

    def read_all(self, connection):
        return {int(value) for value in connection.pipeline([("HGET", key, "field") for key in KEYS])}

    def await_leases(self, connection):
        def holds_all():
            self.read_all(connection)
            return counter(connection, "read_lease_slots") + counter(connection, "coordinated_slots") == SLOTS

        wait_until("leases on all slots", holds_all)

    def test_reads_are_local_and_current(self):
        for threads in (1, 2):
            _, connections = self.connect_all(threads)
            for value in range(1, 31):
                connections[value % 3].pipeline([("HSET", key, "field", value) for key in KEYS])
                for connection in connections:
                    self.assertEqual(self.read_all(connection), {value})

            def all_reads_are_local():
                before = sum(map(remote_reads, connections))
                for connection in connections:
                    self.read_all(connection)
                return sum(map(remote_reads, connections)) == before

            wait_until("reads that need no other node", all_reads_are_local)

    def test_a_holder_that_was_stopped_or_killed_returns_nothing_stale(self):
        cluster, (writer, _, holder) = self.connect_all(threads=1)

        def write(value):
            replies = writer.pipeline([("HSET", key, "field", value) for key in KEYS])
            return all(reply == 0 for reply in replies)

        node = cluster.nodes[2]
        node.process.send_signal(signal.SIGSTOP)
        try:
            wait_until("writes without the holder", lambda: write(1))
            for key in KEYS:
                holder.send("HGET", key, "field")
        finally:
            node.process.send_signal(signal.SIGCONT)
        self.assertEqual({holder.read() for _ in KEYS}, {b"1"})
        self.await_leases(holder)

        node.kill()
        wait_until("writes without the holder", lambda: write(2))
        node.start()
        with node.connect() as restarted:
            self.await_leases(restarted)
            self.assertEqual(self.read_all(restarted), {2})

    def test_the_directive_turns_them_off_and_on(self):
        _, (connection, *_) = self.connect_all(threads=1)
        self.assertTrue(connection.call("CONFIG", "SET", "read-leases", "perhaps").startswith("ERR"))
        self.assertEqual(connection.call("CONFIG", "SET", "read-leases", "no"), b"OK")
        self.assertEqual(self.read_all(connection), {0})
        self.assertEqual(counter(connection, "read_lease_slots"), 0)
        self.assertEqual(connection.call("CONFIG", "SET", "read-leases", "yes"), b"OK")
        self.await_leases(connection)


if __name__ == "__main__":
    compat_case.main()
