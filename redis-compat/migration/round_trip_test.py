#!/usr/bin/env python3
"""An application moves from a Redis Cluster with a million keys to three nodes and back, by the steps of the manual.
It writes 5,000 times a second throughout, and loses no acknowledged write."""

import collections
import contextlib
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness.load_generator import LoadGenerator
from harness.redis_cluster import fill
from harness.replication_case import call, url
from harness.waiting import wait_until
from migration.copying_test import CopyingCase
from migration.follow_cluster_test import LOADS, SourceCase
from migration.moving_back_test import FOLLOWING, Follower

KEYS, COUNTERS = 1_000_000, 5_000
WRITES_PER_SECOND, PIPELINE = 5_000, 50


class Application(LoadGenerator):
    """Increments counters at `servers`, follows redirections, and records each counter's acknowledged replies."""

    def __init__(self, servers):
        super().__init__([servers], self._increment)
        self.servers = servers
        self.replies = collections.defaultdict(list)
        self.longest_wait_s = 0
        self._last_reply = self._due = time.monotonic()
        self._connections = {}

    def __exit__(self, *failure):
        super().__exit__(*failure)
        for connection in self._connections.values():
            connection.close()

    def _increment(self, client):
        time.sleep(max(0, self._due - time.monotonic()))
        self._due += PIPELINE / WRITES_PER_SECOND
        port = client.random.choice(self.servers).port
        self._send(port, [f"count:{i}" for i in client.random.sample(range(COUNTERS), PIPELINE)])

    def _send(self, port, keys, asking=False, hops=4):
        redirected = collections.defaultdict(list)
        if port not in self._connections:
            self._connections[port] = wire.Connection(port)
        connection = self._connections[port]
        try:
            connection.send_raw(b"".join(wire.encode("ASKING") * asking + wire.encode("INCR", key) for key in keys))
            for key in keys:
                reply = [connection.read() for _ in range(1 + asking)][-1]
                if isinstance(reply, int):
                    self.replies[key].append(reply)
                    self.longest_wait_s = max(self.longest_wait_s, time.monotonic() - self._last_reply)
                    self._last_reply = time.monotonic()
                elif reply.startswith(("MOVED", "ASK")) and hops > 0:
                    redirected[int(reply.rsplit(":", 1)[1]), reply.startswith("ASK")].append(key)
        except (OSError, EOFError):
            self._connections.pop(port).close()
        for (other, asks), theirs in redirected.items():
            self._send(other, theirs, asks, hops - 1)

    @contextlib.contextmanager
    def timing(self, name):
        self.longest_wait_s = 0
        yield
        self.wait_for_writes()
        print(f"{name}: the longest wait was {self.longest_wait_s:.2f} s", flush=True)


class RoundTrip(SourceCase, CopyingCase):
    def disturb(self, source, spare):
        first, second, third, _ = source.nodes
        names = [call(node, "CLUSTER", "MYID") for node in (second, third)]
        reshard = ["--cluster-from", names[0], "--cluster-to", names[1], "--cluster-slots", "500", "--cluster-yes"]
        subprocess.run(["redis-cli", "--cluster", "reshard", f"127.0.0.1:{first.port}", *reshard],
                       capture_output=True, check=True)
        self.assertEqual(call(spare, "CLUSTER", "FAILOVER"), b"OK")
        wait_until("the failover", lambda: spare in source.masters() and first not in source.masters())

    def move_in(self, application, source, nodes):
        masters = source.masters()
        for master in masters:
            self.assertEqual(call(master, "CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
        self.wait_until_level(source, nodes)
        self.assertEqual(call(nodes, "REPLICAOF", "NO", "ONE"), b"OK")
        application.servers = nodes.nodes
        for master in masters:
            call(master, "CLIENT", "KILL", "TYPE", "normal")

    def test_in_through_a_resharding_and_a_failover_and_back(self):
        source, nodes = self.source(), self.cluster()
        spare = source.add_replica(source.nodes[0])
        fill(source, KEYS)
        both = url(nodes), url(spare), "--rate", 1_000_000
        began = time.monotonic()
        with Application(source.nodes[1:3]) as application:
            self.follow(nodes, source)
            self.wait_for_link(nodes)
            self.disturb(source, spare)
            self.wait_for_link(nodes)
            self.assert_succeeds("--compare", both[1], both[0], *both[2:])
            with application.timing("moving in"):
                self.move_in(application, source, nodes)
            self.assertEqual(self.logs(nodes).count(LOADS), 1)

            for master in source.masters():
                call(master, "CLIENT", "UNPAUSE")
            follower = Follower(self, *map(str, both))
            follower.wait_for(FOLLOWING)
            self.assert_succeeds("--compare", *both)
            with application.timing("moving back"):
                self.assertEqual(call(nodes.nodes[1], "CLIENT", "PAUSE", 60_000, "WRITE"), b"OK")
                self.assertEqual(follower.stop(), 0, follower.log())
                application.servers = source.masters()
                call(nodes.nodes[2], "CLIENT", "KILL", "TYPE", "normal", "NODES", "ALL")
            application.wait_for_writes(1500)  # This reads every counter again, almost certainly.
        writes = sum(map(len, application.replies.values()))
        print(f"{writes} acknowledged writes, {writes / (time.monotonic() - began):.0f} a second")
        for key, replies in application.replies.items():
            self.assertEqual(replies, list(range(1, len(replies) + 1)), key)
        self.assertEqual(sum(call(master, "DBSIZE") for master in source.masters()), KEYS + len(application.replies))


if __name__ == "__main__":
    compat_case.main()
