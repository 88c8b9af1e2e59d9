#!/usr/bin/env python3
"""The cluster's event log, the history of its figures, and the memory by prefix."""

import collections
import json
import pathlib
import random
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, wire
from harness.load_generator import LoadGenerator
from harness.replication_case import ReplicationCase, call, url
from harness.waiting import wait_until
from operations.watching_test import get, lone_node, three_nodes

SECRET = "hunter2"


def as_map(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2])}


def address(node):
    return f"{node.host}:{node.port}"


def events_of(node, count=2000):
    """Oldest first."""
    return [{name: value.decode() if isinstance(value, bytes) else value for name, value in as_map(each).items()}
            for each in call(node, "DYN.EVENTS", count)][::-1]


def wait_for_event(node, *texts, since_s=0):
    def find():
        return next((event for event in events_of(node)
                     if event["time-ms"] >= since_s * 1000 and all(text in event["text"] for text in texts)), None)

    wait_until(f"an event with {texts}", find, 60, details=lambda: "\n".join(map(str, events_of(node))))
    return find()


def coordinator_of(nodes):
    return max(nodes, key=lambda node: int(node.info("all")["coordinated_slots"]))


def writing(node):
    def write(client):
        client.connection.pipeline([("INCR", f"count:{client.rounds % 500}"), ("GET", "count:1")])

    return LoadGenerator([node], write, pause_s=0.005)


class Events(ReplicationCase):
    def test_a_failover_is_the_same_through_every_node_and_survives_restarts(self):
        cluster = self.enterContext(three_nodes())
        failing = coordinator_of(cluster.nodes)
        others = [node for node in cluster.nodes if node is not failing]
        with writing(others[0]) as writers:
            writers.wait_for_writes(20)
            killed_s = time.time()
            failing.kill()
            election = wait_for_event(others[1], f"in place of node {address(failing)}, which has stopped responding")
        failure = wait_for_event(others[1], f"Node {address(failing)} has stopped responding")
        self.assertIn("16,384 of the 16,384 slots", election["text"])
        self.assertLessEqual(killed_s, failure["time-ms"] / 1000 + 0.01)
        self.assertAlmostEqual((election["time-ms"] - election["outage-ms"]) / 1000, killed_s, delta=2)
        started_s = time.time()
        failing.start()
        self.assertEqual(wait_for_event(others[0], "crashed or was killed")["node"], address(failing))
        back = wait_for_event(others[0], f"Node {address(failing)} responds again")
        self.assertGreaterEqual(back["time-ms"] / 1000, started_s)
        self.assertEqual(back["time-ms"] - back["outage-ms"], failure["time-ms"])
        wait_until("all logs are equal", lambda: all(events_of(node) == events_of(failing) for node in others))
        known = events_of(failing)
        screen = subprocess.run([compat_case.binary(), "--status", url(failing)], capture_output=True, text=True).stdout
        self.assertRegex(screen, r"(?s)LAST EVENTS\n.*responds again")

        wait_until("each node has sent a sample", lambda: {address(node) for node in cluster.nodes} <= {
            sample["node"] for sample in json.loads(get(failing, "/api/history")[1])})
        cluster.kill()
        failing.start()
        self.assertEqual([event for event in events_of(failing) if event in known], known)

    def test_a_node_without_a_majority_reports_its_refusals(self):
        cluster = self.cluster()
        first, *others = cluster.nodes
        for node in others:
            node.process.send_signal(signal.SIGSTOP)
            self.addCleanup(node.process.send_signal, signal.SIGCONT)
        wait_until("a refusal", lambda: "NOQUORUM" in str(call(first, "SET", "k", 1)))
        wait_for_event(first, "Requests fail with NOQUORUM")
        counted = first.info("errorstats")["errorstat_NOQUORUM"]
        refused = [("SET", "k", 1), ("GET", "k"), ("MSET", "a", 1, "b", 2), ("DBSIZE",), ("PUBLISH", "a", "b")]
        for command in refused:
            self.assertIn("NOQUORUM", str(call(first, *command)))
        self.assertEqual(first.info("errorstats")["errorstat_NOQUORUM"],
                         f"count={int(counted.removeprefix('count=')) + len(refused)}")
        for node in others:
            node.process.send_signal(signal.SIGCONT)
        self.assertEqual(wait_for_event(others[0], "The NOQUORUM errors have ended")["node"], address(first))

    def test_changes_are_recorded_without_their_secrets(self):
        node = self.node()
        backup = Backup(self, node)
        second = backup.next_second()
        with node.connect() as connection:
            replies = connection.pipeline([line.split() for line in f"""CLIENT SETNAME deploy; DYN.COLOCATE ADD job:;
                ACL SETUSER app on >{SECRET} ~*; ACL DELUSER app; CONFIG SET maxmemory 1gb masterauth {SECRET}; SAVE;
                FLUSHALL""".split(";")])
        self.assertEqual([reply for reply in replies if isinstance(reply, wire.ReplyError)], [])
        self.assertEqual(backup.restore(node, "--until", second)[0], 0)
        backup.stop()
        for texts in (('user "app" was created or changed', 'name="deploy"'), ('user "app" was deleted',),
                      ('rules "job:" were added',), ("changed maxmemory to 1073741824",), ("changed masterauth.",),
                      ("Saved all keys",), ("FLUSHALL at", 'name="deploy"'), ("backup has connected",),
                      ("backup has disconnected",), ("A load has replaced all keys",)):
            wait_for_event(node, *texts)
        node.stop()
        node.start()
        wait_for_event(node, "after a clean shutdown")
        wait_for_event(node, "shuts down")
        self.assertNotRegex(str(events_of(node)), f"{SECRET}|[0-9a-f]{{64}}")
        for count in (0, "x"):
            self.assertIsInstance(call(node, "DYN.EVENTS", count), wire.ReplyError)

    def test_a_damaged_file_loses_only_its_end(self):
        node = self.node()
        first = wait_for_event(node, "has started")
        node.stop()
        with open(f"{node.directory}/events", "r+b") as file:
            file.seek(-9, 2)
            file.write(b"\xff" * 20)
        for starts in (2, 3):
            node.start()
            wait_until("the start is recorded",
                       lambda starts=starts: str(events_of(node)).count("has started") == starts)
            self.assertEqual(events_of(node)[0], first)
            node.stop()


class Prefixes(ReplicationCase):
    def shares(self, connection, *arguments):
        sample = as_map(connection.call("DYN.PREFIXES", *arguments))
        return sample, {(row["db"], row["prefix"].decode()): row for row in map(as_map, sample["prefixes"])}

    def fill(self, connection):
        """Returns the exact number of keys and bytes of each prefix."""
        choose, exact = random.Random(1), collections.defaultdict(collections.Counter)
        kinds = [("user:", 70_000, 20, ()), ("page:home:", 20_000, 300, ("EX", 9999)), ("page:news:", 9000, 100, ()),
                 ("video:", 3, 2_000_000, ()), ("", 1000, 10, ())]
        for prefix, keys, size, expiry in kinds:
            for first in range(0, keys, 5000):
                names = [f"{prefix}{n:06}" for n in range(first, min(first + 5000, keys))]
                connection.pipeline([("SET", name, choose.randbytes(size), *expiry) for name in names])
            exact[prefix[:prefix.find(":") + 1]].update(
                keys=keys, bytes=keys * connection.call("MEMORY", "USAGE", f"{prefix}000000"))
        return exact

    def check_shares(self, connection, exact):
        sample, rows = self.shares(connection)
        for field in ("keys", "bytes"):
            for prefix, counts in exact.items():
                self.assertAlmostEqual(rows[0, prefix][field] / sample[field],
                                       counts[field] / sum(of[field] for of in exact.values()), delta=0.03)
        self.assertAlmostEqual(rows[0, "page:"]["keys-without-expiry"] / rows[0, "page:"]["keys"], 9 / 29, delta=0.03)
        return sample

    def test_shares_are_close_to_an_exact_count(self):
        with lone_node() as node, node.connect() as connection:
            exact = self.fill(connection)
            self.check_shares(connection, exact)
            self.assertEqual(list(self.shares(connection, "page:")[1]), [(0, "page:home:"), (0, "page:news:")])
            connection.call("DEL", *(f"video:{n:06}" for n in range(3)))
            del exact["video:"]
            self.assertLess(self.check_shares(connection, exact)["sampled-keys"], 70_000)

            connection.call("ACL", "SETUSER", "pages", "on", ">its", "+@all", "~page:news:*", "%W~user:*")
            served = json.loads(get(node, "/api/prefixes?prefix=", login="pages:its")[1])
            self.assertEqual([(row["prefix"], row["keys"]) for row in served["prefixes"]], [("page:", 9000)])
            self.assertIsInstance(connection.call("DYN.PREFIXES", "x" * 2000), wire.ReplyError)

    def test_each_key_of_a_cluster_counts_once(self):
        cluster = self.cluster(4, threads=2)
        with cluster.connect() as connection:
            connection.pipeline([*(("SET", f"{'ab'[n % 2]}:{n}", n) for n in range(1000)), ("SELECT", 3),
                                 ("SET", "a:1", 1), ("ACL", "SETUSER", "a", "on", "nopass", "+@all", "~a:*")])
            self.assertEqual({prefix: row["keys"] for prefix, row in self.shares(connection)[1].items()},
                             {(0, "a:"): 500, (0, "b:"): 500, (3, "a:"): 1})
            connection.call("AUTH", "a", "any")
            self.assertEqual(self.shares(connection)[0]["keys"], 501)


if __name__ == "__main__":
    compat_case.main()
