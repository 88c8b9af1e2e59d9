#!/usr/bin/env python3
"""Colocation rules on real servers: the command and its directives, a move under load with a Redis replica and a
backup, and unmodified job queues while a cluster grows."""

import json
import pathlib
import re
import shlex
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup, BackupCase
from benchmarks import application_loads
from harness import compat_case, starvation, wire
from harness.load_generator import LoadGenerator
from harness.replication_case import call, url
from harness.waiting import wait_until

RULE = "app:*:"
ENQUEUE = ("EVAL", application_loads.ENQUEUE, 3, "app:q:id", "app:q:wait", "app:q:events", "app:q:job:", "data")


def run_tool(*arguments):
    return subprocess.run([compat_case.binary(), *arguments], capture_output=True, text=True, timeout=600, check=False)


def spanning_writes(nodes):
    return sum(int(node.info("stats")["spanning_writes"]) for node in nodes)


def suggested_command(node):
    found = wait_until("a remedy", lambda: re.search(r"DYN\.COLOCATE ADD .*", run_tool("--status", url(node)).stdout))
    return shlex.split(found[0])


def rule_in_manual(application):
    manual = (pathlib.Path(__file__).resolve().parents[2] / "docs/using/colocation.md").read_text()
    return re.search(rf"^\| {application} \| `(.*?)`", manual, re.MULTILINE)[1]


def check_wait(verdict, wait_s, limit_s, probe):
    delays = [f"a client has waited {wait_s:.2f} s"] if wait_s > limit_s else []
    verdict.record(wrong_data=[], errors_and_delays=delays, stall=probe.longest_stall())


class Requests(LoadGenerator):
    """One client for each node repeats the pipeline that `pipeline` returns for a random number."""

    def __init__(self, nodes, pipeline, pause_s=0.002):
        super().__init__(nodes, self._send, pause_s)
        self.errors, self.numbers, self._pipeline = [], [], pipeline

    def _send(self, client):
        number = client.random.randrange(10**9)
        replies = client.connection.pipeline(self._pipeline(number))
        self.errors += [reply for reply in replies if isinstance(reply, wire.ReplyError)]
        self.numbers.append(number)


class Rules(BackupCase):
    def test_the_directive_moves_keys_and_its_rules_outlive_it(self):
        node = self.node(threads=2)
        call(node, "MSET", "app:q:1", 1, "queues", 2)
        node.stop()
        node.options = [("colocate", RULE), ("colocate", "jobs=queue:,queues")]
        node.start()
        wait_until("the rules", lambda: node.info("stats")["colocation_rules"] == "2")
        node.kill()
        node.options = []
        node.start()
        self.assertEqual(call(node, "DYN.COLOCATE", "LIST"), [b"app:*:", b"jobs=queue:,queues"])
        self.assertEqual(call(node, "MGET", "app:q:1", "queues"), [b"1", b"2"])
        self.assertEqual(call(node, "MSET", "queue:a", 1, "queues", 3), b"OK")
        self.assertEqual(spanning_writes([node]), 0)

    def test_refusals(self):
        node = self.node(options=[("enable-debug-command", "no")])
        for words in (("ADD",), ("ADD", "a*"), ("ADD", "a\r\nb"), ("REMOVE", "a"), ("LIST", "a"), ("MOVE", "a")):
            self.assertRegex(call(node, "DYN.COLOCATE", *words), "^ERR", words)
        step = ("DYN.RELOCATE", "k", 0, "replace", "")
        self.assertRegex(call(node, *step), "^ERR DYN.RELOCATE command not allowed")
        self.assertEqual(call(node, "DYN.EXEC", 1, "k", 0, 1, 3, "SET", "k", "v"), [b"OK"])
        self.assertRegex(call(node, "DYN.EXEC", 1, "k", 0, 1, len(step), *step), "^ERR")
        node = self.node(options=[("cluster-enabled", "yes")])
        self.assertRegex(call(node, "DYN.COLOCATE", "ADD", RULE), "cluster-enabled")

    def test_the_held_format_has_rules(self):
        node = self.node(options=[("hold-data-format", "yes")])
        call(node, "DYN.COLOCATE", "ADD", RULE)
        self.assertEqual(call(node, "DYN.COLOCATE", "LIST"), [RULE.encode()])

    def test_automatic_rules_can_be_turned_off(self):
        node = self.node(threads=2, options=[("auto-colocate", "no")])
        with Requests([node], lambda _: [ENQUEUE]) as load:
            load.wait_for_writes(1000)
            self.assertEqual(call(node, "DYN.COLOCATE", "LIST"), [])
            call(node, "CONFIG", "SET", "auto-colocate", "yes")
            wait_until("the rule", lambda: "Added the colocation rules 'app:q:'" in node.log())
        self.assertEqual((load.errors, call(node, "LLEN", "app:q:wait")), ([], len(load.numbers)))

    def test_the_log_of_a_join_and_the_status_name_the_remedy(self):
        cluster = self.cluster()
        node = cluster.nodes[0]
        slot = call(node, "CLUSTER", "KEYSLOT", "app:1:a")
        with Requests([node], lambda n: [("MULTI",), *(("INCR", f"app:{n}:{k}") for k in "ab"), ("EXEC",)]) as load:
            self.assertEqual(suggested_command(node), ["DYN.COLOCATE", "ADD", RULE])
            cluster.join()
            wait_until("a warning", lambda: f"DYN.COLOCATE ADD '{RULE}'" in node.log())
            wait_until("the rule", lambda: call(node, "DYN.COLOCATE", "ADD", RULE) == b"OK", 60, 0.5)
            before = spanning_writes(cluster.nodes)
            load.wait_for_writes()
        self.assertEqual((load.errors, spanning_writes(cluster.nodes)), ([], before))
        self.assertEqual(call(node, "CLUSTER", "KEYSLOT", "app:1:a"), slot)


class Move(BackupCase):
    KEYS = 20_000

    def load(self, number):
        return [("HINCRBY", f"app:q:{number % self.KEYS}", "uses", 1), ENQUEUE, ("BRPOP", "app:q:wait", 0),
                ("SET", f"app:q:brief:{number % 100}", 1), ("DEL", f"app:q:brief:{number % 99}")]

    def test_all_copies_are_equal_after_a_move_under_load(self):
        nodes = self.cluster(4, options=[("auto-colocate", "no")]).nodes
        admin = self.enterContext(nodes[0].connect(timeout_s=1800))
        admin.call("FT.CREATE", "all", "SCHEMA", "n", "NUMERIC")
        for first in range(0, self.KEYS, 5000):
            admin.pipeline([("HSET", f"app:q:{i}", "n", i) for i in range(first, first + 5000)])
        replica, backup = self.start("redis-server"), Backup(self, nodes[2])
        call(replica, "REPLICAOF", "127.0.0.1", nodes[1].port)
        wait_until("the replica's copy", lambda: call(replica, "DBSIZE") == self.KEYS, 300, 0.2)
        wait_until("the backup's base", backup.seconds, 300)
        # All nodes pack the loaded hashes in the same second, which takes a core for each of them.
        for node in nodes:
            wait_until("packed hashes", lambda at=node: at.info("memory")["compression_waiting_values"] == "0", 60, 0.2)
        blocked = self.enterContext(nodes[3].connect())
        blocked.send_raw(wire.encode("BLPOP", "app:q:idle", 0))
        verdict = starvation.Verdict()
        for action in ("ADD", "REMOVE"):
            with starvation.Probe() as probe, Requests(nodes, self.load) as load:
                load.wait_for_writes()
                began = time.monotonic()
                self.assertEqual(admin.call("DYN.COLOCATE", action, RULE), b"OK")
                print(f"{action} took {time.monotonic() - began:.1f} s, longest wait {load.longest_round_s:.2f} s")
                load.wait_for_writes()
            self.assertEqual(load.errors, [])
            check_wait(verdict, load.longest_round_s, 1, probe)
            uses = admin.pipeline([("HGETDEL", f"app:q:{n % self.KEYS}", "FIELDS", 1, "uses") for n in load.numbers])
            self.assertEqual(sum(int(use or 0) for use, in uses), len(load.numbers))
            self.assertEqual(admin.call("FT.SEARCH", "all", "@n:[0 inf]", "LIMIT", 0, 0), [self.KEYS])
            wait_until("an equal replica", lambda: self.is_equal(nodes[0], replica, "--match", "*"), 120, 1,
                       lambda: self.difference)  # This Redis has no search, so only the keys are compared.
        restored = self.node()
        self.assert_restored(backup.restore(restored, "--until", backup.next_second()))
        self.assertTrue(self.is_equal(nodes[0], restored), self.difference)
        admin.call("LPUSH", "app:q:idle", "job")
        self.assertEqual(blocked.read(), [b"app:q:idle", b"job"])
        verdict.end_case()

    def is_equal(self, one, other, *options):
        compared = run_tool("--compare", url(one), url(other), *options)
        self.difference = compared.stdout + compared.stderr
        return compared.returncode == 0


class MoveOfAMillion(Move):
    KEYS = 1_000_000


class Queues(BackupCase):
    def run_jobs(self, program, nodes):
        command = [*program, "steady", *(f"{node.host}:{node.port}" for node in nodes)]
        jobs = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(jobs.kill)
        jobs.stdout.readline()
        return jobs

    def grow_and_shrink(self, cluster):
        cluster.grow_to(5)
        wait_until("a rule", lambda: cluster.nodes[0].info("stats")["colocation_rules"] == "1", 60)
        before = spanning_writes(cluster.nodes)
        time.sleep(3)
        self.assertLess(spanning_writes(cluster.nodes) - before, 10)
        for node in cluster.nodes[3:]:
            call(node, "DYN.LEAVE")
            node.process.wait(120)

    def check_jobs(self, cluster, jobs):
        with starvation.Probe() as probe:
            self.grow_and_shrink(cluster)
            result = json.loads(jobs.communicate(timeout=120)[0])
        print(result)
        self.assertEqual((result["lost"], result["repeated"], result["errors"]), (0, 0, []))
        verdict = starvation.Verdict()
        check_wait(verdict, result["longest_wait_s"], 1.5, probe)
        verdict.end_case()

    def test_bullmq_needs_no_setting(self):
        cluster = self.cluster()
        self.check_jobs(cluster, self.run_jobs(application_loads.BULLMQ, cluster.nodes))

    def test_sidekiq_with_the_manuals_rule(self):
        cluster = self.cluster()
        jobs = self.run_jobs(application_loads.SIDEKIQ, cluster.nodes)
        self.assertEqual(call(cluster.nodes[0], "DYN.COLOCATE", "ADD", rule_in_manual("Sidekiq")), b"OK")
        self.check_jobs(cluster, jobs)

    def test_the_manuals_rules_for_celery_and_rq(self):
        from clients.python_frameworks_test import Frameworks

        Frameworks.server = cluster = self.cluster(4)
        # A Celery worker deletes its control queues, which are named after its host, when it stops.
        for name, expected in (("RQ", 0), ("Celery", 1)):
            self.assertEqual(call(cluster.nodes[0], "DYN.COLOCATE", "ADD", rule_in_manual(name)), b"OK")
            Frameworks(f"test_{name.lower()}").debug()
            self.assertEqual(spanning_writes(cluster.nodes), expected, name)


if __name__ == "__main__":
    compat_case.main()
