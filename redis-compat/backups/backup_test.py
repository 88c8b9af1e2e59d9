#!/usr/bin/env python3
"""quorate-server --backup and --restore: a restore has every acknowledged write up to its second and no half of a
transaction, and a backup that cannot give that is refused. Needs redis-server and redis-check-aof."""

import calendar
import collections
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.snapshot_test import ACCOUNTS, JOBS, QUEUES
from harness import compat_case, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.replication_case import ReplicationCase, call, contents_of, info, url
from harness.sample_keys import some_commands
from harness.waiting import wait_until

# The Redis that loads the backup's files. Its redis-check-aof stands beside it.
REDIS = shutil.which(os.environ.get("QUORATE_BACKUP_REDIS", "redis-server"))
BASE, INCREMENTS, INDEX = "appendonly.aof.1.base.rdb", "appendonly.aof.1.incr.aof", "restore-points"


def utc(second):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


class Backup:
    """The folder of a backup, and the process that writes it. `url_of` returns the URL of a node."""

    def __init__(self, case, node, *options, url_of=url):
        self._url_of = url_of
        self.root = pathlib.Path(case.enterContext(tempfile.TemporaryDirectory()))
        self.folder = self.root / "backup"
        self._command = [compat_case.binary(), "--backup", url_of(node), self.folder, *options]
        self.process = None
        self.start()
        case.addCleanup(self.stop, signal.SIGKILL)

    def start(self):
        with open(self.root / "log", "ab") as log:
            self.process = subprocess.Popen(self._command, stdout=log, stderr=log)

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        return self.process.wait(30)

    def log(self):
        return (self.root / "log").read_text()

    def generations(self):
        return sorted(self.folder.glob("*Z"))

    def points(self, generation):
        """The seconds of its restore points, each with the size of the increments up to there."""
        with contextlib.suppress(FileNotFoundError):
            lines = [line.split() for line in (generation / INDEX).read_text().split("\n")[1:-1]]
            return {int(words[0]) // 1000: int(words[1]) for words in lines}
        return {}

    def seconds(self):
        return sorted({second for generation in self.generations() for second in self.points(generation)})

    def next_second(self):
        """Waits for a restore point that is later than this call, and returns its second."""
        now = time.time()
        wait_until("a restore point", lambda: self.process.poll() is not None or max(self.seconds(), default=0) > now,
                   details=self.log)
        assert self.process.poll() is None, self.log()
        return min(second for second in self.seconds() if second > now)

    def restore(self, node, *options, folder=None):
        staging = self.root / "staging"
        staging.mkdir(exist_ok=True)
        command = [compat_case.binary(), "--restore", folder or self.folder, self._url_of(node), *map(str, options)]
        environment = {**os.environ, "TMPDIR": staging}
        run = subprocess.run(command, capture_output=True, text=True, timeout=120, env=environment)
        assert not list(staging.iterdir()), "the staging directory stays"
        return run.returncode, run.stdout + run.stderr


class Transfers(LoadGenerator):
    """Clients that move amounts and jobs. Each numbers its writes, and notes when they were acknowledged."""

    def __init__(self, nodes):
        call(nodes[0], "MSET", *(word for account in ACCOUNTS for word in (account, 0)))
        with nodes[0].connect() as connection:
            connection.pipeline([("RPUSH", QUEUES[job % len(QUEUES)], job) for job in range(JOBS)])
        self.acknowledged = [[] for _ in nodes]
        super().__init__(nodes, self._transfer, on_disconnect=OnDisconnect.STOP)

    def __enter__(self):
        """Returns after the first writes, so that every later restore point must have some."""
        super().__enter__()
        self.wait_until("a write of each client", lambda: all(self.acknowledged))
        return self

    def _transfer(self, client):
        choose, key = client.random, f"write:{client.number}:{client.rounds}".encode()
        amount = choose.randint(1, 99)
        *_, added = client.connection.pipeline([
            ("MULTI",),
            ("DECRBY", choose.choice(ACCOUNTS), amount),
            ("INCRBY", choose.choice(ACCOUNTS), amount),
            ("EXEC",),
            ("LMOVE", *choose.sample(QUEUES, 2), "LEFT", "RIGHT"),
            ("SET", key, 1),
        ])
        if added == b"OK":
            self.acknowledged[client.number].append((time.time(), key))

    def check(self, case, server, second):
        with server.connect() as connection:
            amounts = connection.call("MGET", *ACCOUNTS)
            jobs = collections.Counter(job for queue in QUEUES for job in connection.call("LRANGE", queue, 0, -1))
            found = set(connection.call("KEYS", "write:*"))
        case.assertEqual(sum(int(amount) for amount in amounts), 0)
        case.assertEqual((len(jobs), jobs.total()), (JOBS, JOBS))
        wanted = {key for writes in self.acknowledged for at, key in writes if at < second}
        case.assertGreater(len(wanted), 0)
        case.assertEqual(wanted - found, set())
        # A client's write begins after its previous one was acknowledged.
        pairs = [pair for writes in self.acknowledged for pair in zip(writes, writes[1:])]
        later = {key for (at, _), (_, key) in pairs if at > second + 1}
        case.assertEqual(later & found, set())


class BackupCase(ReplicationCase):
    def assert_restored(self, result):
        self.assertEqual(result[0], 0, result[1])

    def assert_refused(self, result, *texts):
        self.assertEqual(result[0], 1, result[1])
        for text in texts:
            self.assertIn(text, result[1])

    @contextlib.contextmanager
    def redis_at(self, backup, second):
        """A Redis that has loaded the backup up to that second, by the steps of the manual."""
        generation = next(each for each in backup.generations() if second in backup.points(each))
        with tempfile.TemporaryDirectory() as directory:
            copy = pathlib.Path(shutil.copytree(generation, f"{directory}/appendonlydir"))
            truncate = [pathlib.Path(REDIS).with_name("redis-check-aof"), "--truncate-to-timestamp", str(second - 1)]
            subprocess.run([*truncate, copy / "appendonly.aof.manifest"], capture_output=True, check=True)
            with server_module.Server(REDIS, directory=directory) as redis:
                yield redis

    def check_every_second(self, backup, transfers, since):
        seconds = [second for second in backup.seconds() if second > since]
        self.assertGreater(len(seconds), 0)
        for second in seconds:
            with self.subTest(second=second), self.redis_at(backup, second) as redis:
                transfers.check(self, redis, second)


class LoneNode(BackupCase):
    def test_all_types_return_as_they_were_in_that_second(self):
        node = self.node(threads=2, password="secret")
        choose = random.Random(1)
        with node.connect() as connection:
            def change():
                for _ in range(100):
                    for command in some_commands(choose):
                        connection.call(*command)
            change()
            connection.call("FUNCTION", "LOAD", "#!lua name=old\nredis.register_function('old', function() end)")
            backup = Backup(self, node, "--masterauth", "secret")
            backup.next_second()
            # The first deadline of this key has passed by the time of the restore.
            connection.pipeline([("SELECT", 3), ("HSET", "session", *range(100)), ("PEXPIRE", "session", 900)])
            time.sleep(0.05)
            connection.pipeline([("EXPIRE", "session", 3600), ("HSET", "session", "a", 1), ("SELECT", 0)])
            change()
            before = contents_of(connection)
            second = backup.next_second()
            connection.pipeline([("CLIENT", "SETNAME", "app"), ("FLUSHALL",), ("FUNCTION", "FLUSH"), ("SET", "new", 1)])
            self.assertRegex(node.log(), r'FLUSHALL at \S+Z by the client id=\d+ addr=127.* name="app" user="default"')
            self.assertEqual(info(connection, "persistence")["backup_clients"], "1")
            backup.next_second()
            self.assertGreaterEqual(int(info(connection, "persistence")["backup_last_time"]), second)

            self.assert_refused(backup.restore(node, "--until", second), "NOAUTH")
            self.assert_restored(backup.restore(node, "--until", utc(second), "--requirepass", "secret"))
            self.assertEqual(contents_of(connection), before)
            self.assertEqual(connection.pipeline([("SELECT", 3), ("HLEN", "session")])[1], 51)
            self.assertEqual(len(connection.call("FUNCTION", "LIST")), 1)
        self.assertEqual(list(pathlib.Path(node.directory).glob("upload-*")), [])
        self.assertEqual(backup.stop(), 0)
        self.assertNotIn("secret", backup.log())

    def test_damage_is_refused_before_anything_changes(self):
        node = self.node()
        backup = Backup(self, node)
        seconds = []
        for number in range(3):
            call(node, "MSET", "user:1", number, "user:2", number, "other", number)
            seconds.append(backup.next_second())
        rival = subprocess.run([compat_case.binary(), "--backup", url(node), backup.folder], capture_output=True)
        self.assertEqual((rival.returncode, b"Another backup" in rival.stderr), (1, True))
        self.assertEqual(backup.stop(), 0)
        call(node, "MSET", "user:1", "live", "user:3", "live", "other", "live")
        (generation,) = backup.generations()
        damaged_at = backup.points(generation)[seconds[1]] + 5
        last_intact = f"--until {utc(seconds[1])}"

        def flip(at):
            return lambda data: data[:at] + bytes([data[at] ^ 1]) + data[at + 1:]

        for name, change, texts in [
            (INCREMENTS, flip(damaged_at), ["is damaged", last_intact]),
            (INCREMENTS, lambda data: data[:damaged_at], ["incomplete", last_intact]),
            (BASE, flip(12), ["is damaged"]),
            (BASE, None, ["missing"]),
            (INDEX, flip(20), ["cannot be read"]),
            (INDEX, lambda data: flip(len(data) - 3)(data), ["is damaged", "The nearest earlier time"]),
        ]:
            with self.subTest(file=name, texts=texts), tempfile.TemporaryDirectory() as folder:
                file = pathlib.Path(shutil.copytree(generation, f"{folder}/{generation.name}"), name)
                file.write_bytes(change(file.read_bytes())) if change else file.unlink()
                self.assert_refused(backup.restore(node, folder=folder), *texts)
        first = backup.seconds()[0]
        self.assert_refused(backup.restore(node, "--until", first - 100), f"later time: --until {utc(first)}")
        self.assert_refused(backup.restore(node, folder=backup.root), "has no backup")
        keys = ("user:1", "user:2", "user:3", "other")
        self.assertEqual(call(node, "MGET", *keys), [b"live", b"2", b"live", b"live"])

        self.assert_restored(backup.restore(node, "--until", seconds[1], "--match", "user:*"))
        self.assertEqual(call(node, "MGET", *keys), [b"1", b"1", b"live", b"live"])
        self.assert_restored(backup.restore(node, "--match", "user:*", "--delete"))
        self.assertEqual(call(node, "MGET", *keys), [b"2", b"2", None, b"live"])

    def test_new_bases_leave_no_gap_and_old_ones_expire(self):
        node = self.node(threads=2)
        with Transfers([node, node]) as transfers:
            backup = Backup(self, node, "--base-every", "1s", "--keep", "2s")
            backup.next_second()
            first = backup.generations()[0]
            wait_until("the first generation expires", lambda: not first.exists())
            self.assertEqual(backup.stop(), 0)
        self.assertNotIn("gap", backup.log())
        seconds = backup.seconds()
        self.assertGreaterEqual(seconds[-1] - seconds[0], 2)
        for older, newer in zip(backup.generations(), backup.generations()[1:]):
            self.assertIn(min(backup.points(newer)), backup.points(older))
        self.check_every_second(backup, transfers, 0)

    def test_a_server_that_cannot_be_backed_up_ends_the_backup(self):
        for server, reason in [(self.start(REDIS), "needs Quorate"), (self.node(password="secret"), "NOAUTH")]:
            backup = Backup(self, server)
            self.assertEqual(backup.process.wait(30), 1)
            self.assertIn(reason, backup.log())

    def test_an_upload_is_refused_if_it_is_malformed(self):
        with self.node().connect() as connection:
            self.assertEqual(connection.call("DYN.UPLOAD", 1, 0, "REDIS"), b"OK")
            for arguments in [("../x", 0, "a"), (-1, 0, "a"), (1, 6, "a"), (2, 5, "a"), (1, 5, "a" * (2**20 + 1))]:
                self.assertIsInstance(connection.call("DYN.UPLOAD", *arguments), wire.ReplyError)
            self.assertIsInstance(connection.call("DYN.LOAD", "upload-1.rdb"), wire.ReplyError)


class ThreeNodes(BackupCase):
    def test_a_flush_is_undone_after_a_node_and_the_backup_were_killed(self):
        first, second, third = self.cluster(threads=2).nodes
        with Transfers([first, second, third]) as transfers:
            backup = Backup(self, first)
            began = backup.next_second()
            third.kill()
            backup.next_second()
            backup.stop(signal.SIGKILL)
            time.sleep(1)
            backup.start()
            backup.next_second()
            backup.next_second()
            self.assertEqual(call(second, "FLUSHALL"), b"OK")
        backup.next_second()
        self.assertEqual(backup.stop(), 0)
        self.assertIn("without a gap", backup.log())
        flushed = calendar.timegm(time.strptime(re.search(r"FLUSHALL at (\S+)", second.log())[1], "%Y-%m-%dT%H:%M:%SZ"))
        earlier = [each for each in backup.seconds() if began <= each < flushed]
        self.assert_restored(backup.restore(second, "--until", earlier[-1]))
        transfers.check(self, first, earlier[-1])
        for each in earlier:
            with self.subTest(second=each), self.redis_at(backup, each) as redis:
                transfers.check(self, redis, each)


class Failures(BackupCase):
    def test_another_node_takes_over_and_the_gap_is_refused(self):
        first, *others = self.cluster(threads=2).nodes
        with Transfers(others) as transfers:
            backup = Backup(self, first)
            began = backup.next_second()
            backup.stop()
            before = backup.seconds()[-1]
            first.kill()
            time.sleep(2)
            backup.start()
            backup.next_second()
            after = min(second for second in backup.seconds() if second > before)
            backup.next_second()
            backup.stop()
        self.assertIn(f"gap after {utc(before)}", backup.log())
        result = backup.restore(others[0], "--until", before + 1)
        self.assert_refused(result, f"earlier time: --until {utc(before)}", f"later time: --until {utc(after)}")
        self.check_every_second(backup, transfers, began - 1)

    def test_another_node_takes_over_in_a_cluster_that_looks_standalone(self):
        first, *_ = self.cluster(options=[("cluster-enabled", "never")]).nodes
        backup = Backup(self, first)
        backup.next_second()
        first.kill()
        killed = time.time()
        wait_until("a later restore point", lambda: backup.seconds()[-1] > killed + 1, 60, details=backup.log)

    def test_a_restore_after_all_disks_were_lost_is_interrupted_and_repeated(self):
        lost = self.cluster()
        keys = [f"key:{number}" for number in range(100_000)]
        with lost.connect() as connection:
            for first in range(0, len(keys), 1000):
                connection.pipeline([("SET", key, "v") for key in keys[first:first + 1000]])
        backup = Backup(self, lost.nodes[0])
        backup.next_second()
        lost.kill()
        first, second, third = self.cluster().nodes
        with concurrent.futures.ThreadPoolExecutor() as pool:
            interrupted = pool.submit(backup.restore, first)
            with second.connect() as connection:
                wait_until("the load begins", lambda: info(connection, "progress")["readiness"] == "loading", 120)
            first.kill()
            self.assert_refused(interrupted.result(), "repeat the restore")
        first.start()
        wait_until("the load counts as interrupted", lambda: b"load_interrupted" in call(third, "INFO", "progress"))
        self.assertIn("LOADING", call(third, "GET", keys[0]))
        self.assert_restored(backup.restore(third))
        self.assertEqual(call(second, "DBSIZE"), len(keys))

    def test_five_nodes_of_which_none_has_all_keys(self):
        nodes = self.cluster(5).nodes
        with Transfers(nodes[1:]) as transfers:
            backup = Backup(self, nodes[0])
            began = backup.next_second()
            for _ in range(5):
                backup.next_second()
            backup.stop()
        self.check_every_second(backup, transfers, began - 1)

    def test_a_node_that_restarts_again_and_again(self):
        first, second, third = self.cluster(threads=2).nodes
        with Transfers([first, second, second]) as transfers:
            backup = Backup(self, first)
            began = backup.next_second()
            for _ in range(5):
                third.kill()
                backup.next_second()
                third.start()
                backup.next_second()
            backup.stop()
        self.assertEqual(len(backup.generations()), 1)
        self.check_every_second(backup, transfers, began - 1)


if __name__ == "__main__":
    compat_case.main()
