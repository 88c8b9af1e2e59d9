#!/usr/bin/env python3
"""quorate-server --status and DYN.STATUS: the worst problem comes first, its command fixes it, and the exit code says
whether the cluster is healthy. Needs redis-server and openssl."""

import concurrent.futures
import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import Backup
from harness import compat_case, wire
from harness import server as server_module
from harness.authority import Authority
from harness.operating_case import status, status_tool
from harness.replication_case import ReplicationCase, call, url
from harness.waiting import wait_until


def problem(node, pattern, window_ms=0):
    """Waits until the worst problem matches the pattern, and returns it."""
    seen = []

    def is_worst():
        seen[:] = status(node, window_ms)["problems"]
        return seen and re.search(pattern, seen[0]["problem"])

    wait_until(pattern, is_worst, 30, details=lambda: str(seen))
    return seen[0]


def wait_until_healthy(node):
    wait_until("healthy", lambda: status(node)["healthy"], 30, details=lambda: str(status(node)))


def fix(found):
    return subprocess.check_output(shlex.split(found["command"]), text=True, timeout=30).strip()


class LoneNode(ReplicationCase):
    def test_shows_one_screen_and_needs_the_password(self):
        node = self.node(password="secret", options=[("zone", "west")])
        call(node, "MSET", "a", 1, "b", 2)
        code, screen = status_tool("--port", str(node.port), "--requirepass", "secret")
        self.assertEqual(code, 0, screen)
        for line in ("The cluster is healthy.", "keys +2", "slots +all 16,384 have 1 copy", "source +none",
                     r"disk +[\d.]+ \w+ free of [\d.]+ \w+", "backup +none seen",
                     f"127.0.0.1:{node.port} +ready +west .*iB"):
            self.assertRegex(screen, f"(?m)^{line}$")
        for arguments, message in (
            ([url(node)], "NOAUTH"),
            ([f"redis://:wrong@127.0.0.1:{node.port}"], "WRONGPASS"),
            ([url(node), "--match", "*"], "not an option of --status"),
            ([url(self.start("redis-server"))], "needs Quorate 0.12.1"),
        ):
            code, said = status_tool(*arguments)
            self.assertEqual(code, 1, said)
            self.assertIn(message, said)
        for arguments in (["x"], [-1], [10_001], [1, 1]):
            self.assertIsInstance(call(node, "DYN.STATUS", *arguments), wire.ReplyError)
        node.stop()
        self.assertEqual(status_tool(url(node))[0], 1)

    def test_follows_the_source(self):
        master, node = self.start("redis-server", options=[("repl-diskless-sync-delay", 0)]), self.node()
        call(node, "REPLICAOF", master.host, master.port)
        wait_until("linked", lambda: status(node)["source"] == f"{master.host}:{master.port}, link up, lag 0 B")
        wait_until_healthy(node)
        master.kill()
        self.assertEqual(fix(problem(node, f"link to {master.host}:{master.port} is down")), "OK")
        wait_until_healthy(node)
        self.assertEqual(status(node)["source"], "none")

    def test_warns_of_a_backup_that_has_stopped_until_that_is_accepted(self):
        node = self.node()
        with node.connect() as backup:
            backup.send("PSYNC", "?", -1)
            wait_until("a replica is online", lambda: "online" in node.info("replication").get("slave0", ""))
            backup.send("REPLCONF", "BACKUP", 0, int(time.time() - 3 * 3600) * 1000)
            self.assertEqual(problem(node, "last restore point is 3 h old")["command"], "")
        wait_until("it has left", lambda: status(node)["backup"] == "not connected, last restore point 3 h ago")
        self.assertEqual(status(node)["problems"][0]["command"], f"quorate-server --backup {url(node)} FOLDER")
        call(node, "CONFIG", "RESETSTAT")
        self.assertEqual((status(node)["healthy"], status(node)["backup"]), (1, "none seen"))

    def test_a_restore_point_that_is_forgotten_while_it_is_saved_does_not_return(self):
        node = self.node()
        with node.connect() as backup, node.connect() as client:
            backup.send("PSYNC", "?", -1)
            wait_until("a replica is online", lambda: "online" in node.info("replication").get("slave0", ""))
            backup.send("REPLCONF", "BACKUP", 0, int(time.time() - 3600) * 1000)
            deadline = time.monotonic() + 10
            while b"backup_last_time:0" in client.call("INFO", "persistence"):  # A pause would miss the save.
                self.assertLess(time.monotonic(), deadline)
            client.call("CONFIG", "RESETSTAT")
            for _ in range(100):
                self.assertIn(b"backup_last_time:0", client.call("INFO", "persistence"))

    def test_notices_what_happens_during_the_window(self):
        node = self.node()
        slow = f"The command eval delays others on 127.0.0.1:{node.port}."
        with concurrent.futures.ThreadPoolExecutor() as pool, node.connect() as client:
            observed = pool.submit(status, node, 500)
            while not observed.done():
                client.call("EVAL", "for i = 1, 2e6 do end", 0)
        self.assertEqual(observed.result()["healthy"], 1)
        self.assertIn(slow, [of["problem"] for of in observed.result()["problems"]])
        self.assertNotIn(slow, [of["problem"] for of in status(node, 100)["problems"]])

    def test_a_pause_is_critical_until_it_is_ended(self):
        node = self.node()
        self.assertEqual(call(node, "CLIENT", "PAUSE", 3_600_000, "WRITE"), b"OK")
        paused = problem(node, "(?i)pause")
        self.assertEqual((paused["severity"], status(node)["healthy"]), ("critical", 0))
        self.assertEqual(fix(paused), "OK")
        self.assertEqual(call(node, "SET", "k", 1), b"OK")
        wait_until_healthy(node)

    def test_a_certificate_that_expires_soon_is_a_warning_until_it_is_renewed(self):
        authority = Authority(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), "ca")
        node = self.node(options=[("tls-port", server_module.free_port()), *authority.directives("old", days=13)])
        self.assertEqual(problem(node, "certificate .*expires")["severity"], "warning")
        renewed = [word for directive in authority.directives("new", days=15) for word in directive]
        self.assertEqual(call(node, "CONFIG", "SET", *renewed), b"OK")
        wait_until_healthy(node)

    def test_several_urls_get_a_screen_each_and_all_must_be_healthy(self):
        nodes = [self.node(), self.node()]
        code, screens = status_tool(*map(url, nodes))
        self.assertEqual((code, screens.count("The cluster is healthy.")), (0, 2), screens)
        self.assertEqual(re.findall(r"(?m)^127.0.0.1:(\d+) +ready", screens), [str(node.port) for node in nodes])
        nodes[0].kill()
        code, screens = status_tool(*map(url, nodes))
        self.assertEqual((code, screens.count("The cluster is healthy.")), (1, 1), screens)


class Limits(ReplicationCase):
    def test_writes_that_are_refused_at_max_disk_are_critical(self):
        node = self.node(options=[("max-disk", "8mb")])

        def refusal():
            with node.connect() as connection:
                connection.pipeline([("SET", os.urandom(8), os.urandom(50_000)) for _ in range(20)])
                connection.call("BGREWRITEAOF")
                reply = connection.call("SET", "small", 1)
            return isinstance(reply, wire.ReplyError) and reply

        self.assertRegex(wait_until("a refused write", refusal, 120, 0.2), "^OOM .*max-disk")
        self.assertEqual(problem(node, "max-disk")["severity"], "critical")
        code, screen = status_tool(url(node))
        self.assertEqual(code, 1, screen)
        self.assertRegex(screen.splitlines()[0], "^CRITICAL .*max-disk")
        self.assertEqual(call(node, "CONFIG", "SET", "max-disk", 0), b"OK")
        wait_until("an accepted write", lambda: call(node, "SET", "small", 1) == b"OK")
        wait_until_healthy(node)

    def test_nodes_with_different_maxmemory_get_a_notice(self):
        first, second, _ = self.cluster(maxmemory="1gb").nodes
        call(second, "CONFIG", "SET", "maxmemory", "2gb", "NODES", "LOCAL")
        self.assertEqual(problem(first, "maxmemory")["severity"], "notice")
        wait_until_healthy(first)
        self.assertEqual(call(first, "CONFIG", "SET", "maxmemory", "2gb", "NODES", "ALL"), b"OK")
        wait_until("no notice", lambda: "maxmemory" not in str(status(first)["problems"]))


class ThreeNodes(ReplicationCase):
    def test_names_the_worst_problem_first_with_its_fix(self):
        nodes = self.cluster()
        first, second, third = nodes.nodes
        Backup(self, second).next_second()
        wait_until("the backup is seen", lambda: re.match(r"running, last .* \d+ s ago", status(first)["backup"]))
        wait_until_healthy(first)
        self.assertEqual(status(first)["slots"], "all 16,384 have 3 copies")

        third.kill()
        self.assertEqual(status(first)["healthy"], 0)
        down = problem(first, f"Node {nodes.addresses[2]} is down")
        code, screen = status_tool(url(first))
        self.assertEqual(code, 1, screen)
        self.assertEqual(screen.splitlines()[0], f"CRITICAL  Node {nodes.addresses[2]} is down.")
        self.assertIn(f"  {down['command']}\n", screen)
        self.assertIn("WARNING   16,384 of 16,384 slots lack copies.", screen)
        self.assertEqual(len(re.findall(r"(?m)^127.* ready .*iB$", screen)), 2, screen)

        second.process.send_signal(signal.SIGSTOP)
        self.assertIn(nodes.addresses[1], problem(first, "16,384 of 16,384 slots cannot be written")["advice"])
        second.process.send_signal(signal.SIGCONT)
        self.assertEqual(fix(problem(first, f"Node {nodes.addresses[2]} is down")), "OK")
        problem(first, "Keys have 2 copies instead of 3")
        nodes.remove(third)
        self.addCleanup(third.close)
        wait_until("one problem is left", lambda: len(status(first)["problems"]) == 1, 30)
        self.assertEqual(status(first)["healthy"], 0)


if __name__ == "__main__":
    compat_case.main()
