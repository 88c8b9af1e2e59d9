#!/usr/bin/env python3
"""How a server starts: what clients, a shell and systemd see of it. Needs redis-server."""

import contextlib
import os
import pathlib
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, wire
from harness import server as server_module
from harness.waiting import wait_until

KEYS = 300_000
WITHIN_S = 30
# Asked while keys are loaded. Redis refuses some that need no data, and serves some that name keys.
REQUESTS = (
    ("PING",),
    ("GET", "k"),
    ("SET", "k", "v"),
    ("DBSIZE",),
    ("ECHO", "x"),
    ("SELECT", "1"),
    ("WATCH", "k"),
    ("UNWATCH",),
    ("MULTI",),
    ("DISCARD",),
    ("CONFIG", "GET", "maxmemory"),
    ("CLIENT", "GETNAME"),
    ("COMMAND", "COUNT", "x"),
    ("PUBLISH", "channel", "x"),
    ("SCRIPT", "LOAD", "return 1"),
    ("EVAL", "return 1", "0"),
    ("FUNCTION", "LIST"),
    ("SAVE",),
    ("BGSAVE",),
    ("FLUSHALL",),
    ("WAIT", "0", "0"),
    ("SLOWLOG", "LEN"),
    ("LATENCY", "LATEST"),
    ("MEMORY", "DOCTOR"),
    ("CLUSTER", "MEET", "127.0.0.1", "1"),
    ("REPLICAOF", "NO", "ONE"),
)
PROGRESS = (
    "loading",
    "async_loading",
    "loading_start_time",
    "loading_total_bytes",
    "loading_rdb_used_mem",
    "loading_loaded_bytes",
    "loading_loaded_perc",
    "loading_eta_seconds",
)


def when_it_answers(port):
    """A connection, as soon as there can be one."""

    def connect():
        with contextlib.suppress(ConnectionRefusedError):
            return wire.Connection(port)

    return wait_until("a connection", connect, WITHIN_S, pause_s=0)


def ask(connection, requests):
    """The replies to a pipeline, which no state of the server comes between."""
    connection.send_raw(b"".join(wire.encode(*words) for words in requests))
    return [connection.read() for _ in requests]


def fields(info):
    return dict(line.split(":", 1) for line in info.decode().splitlines() if ":" in line)


class Loading(unittest.TestCase):
    """Clients that come while the keys are loaded are answered as by Redis."""

    @classmethod
    def setUpClass(cls):
        cls.directory = cls.enterClassContext(tempfile.TemporaryDirectory())
        with server_module.Server("redis-server") as redis, redis.connect() as there:
            there.call("DEBUG", "POPULATE", KEYS)
            there.call("SAVE")
            cls.dump = pathlib.Path(redis.directory, "dump.rdb").read_bytes()

    def setUp(self):
        self.started = []  # processes and their directories

    def start(self, binary, *options, **environment):
        """The process, and what it answered first."""
        port = server_module.free_port()
        directory = self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(directory, "dump.rdb").write_bytes(self.dump)
        command = [binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory, *options]
        process = subprocess.Popen(
            command, env={**os.environ, **environment}, stdout=subprocess.DEVNULL
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.started.append((process, directory))
        with when_it_answers(port) as connection:
            *replies, info = ask(connection, (*REQUESTS, ("INFO", "persistence")))
        return port, replies, fields(info)

    def test_the_answers_are_those_of_redis(self):
        _, there, info_there = self.start(
            "redis-server",
            *("--key-load-delay", "100"),
            *("--loading-process-events-interval-bytes", "1024"),
        )
        port, here, info_here = self.start(compat_case.binary())
        self.assertEqual(info_there["loading"], "1")
        for request, theirs, ours in zip(REQUESTS, there, here):
            with self.subTest(request=request):
                self.assertEqual(ours, theirs)
        self.assertEqual(info_here["loading"], "1")
        self.assertLessEqual(set(PROGRESS), set(info_there))
        self.assertLessEqual(set(PROGRESS), set(info_here))
        with wire.Connection(port) as connection:
            wait_until("loaded", lambda: not str(connection.call("PING")).startswith("LOADING"))
            self.assertEqual(connection.call("DBSIZE"), KEYS)
            info = fields(connection.call("INFO", "persistence"))
            self.assertEqual(info["loading"], "0")
            self.assertNotIn("loading_eta_seconds", info)

    def test_systemd_is_told_when_all_keys_are_there(self):
        path = os.path.join(self.directory, "notify")
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
            supervisor.bind(path)
            supervisor.settimeout(WITHIN_S)
            port, replies, _ = self.start(compat_case.binary(), NOTIFY_SOCKET=path)
            self.assertTrue(replies[0].startswith("LOADING"))
            self.assertEqual(supervisor.recv(100), b"READY=1")
        with wire.Connection(port) as connection:
            self.assertEqual(connection.call("DBSIZE"), KEYS)

    def test_a_stop_meanwhile_leaves_the_file(self):
        for stop in ("SIGTERM", "SHUTDOWN SAVE"):
            port, replies, _ = self.start(compat_case.binary(), "--save", "3600 1")
            self.assertTrue(replies[0].startswith("LOADING"))
            process, directory = self.started[-1]
            if stop == "SIGTERM":
                process.terminate()
            else:
                with wire.Connection(port) as connection:
                    connection.send_raw(wire.encode(*stop.split()))
                    process.wait(WITHIN_S)
            self.assertEqual(process.wait(WITHIN_S), 0)
            self.assertEqual(pathlib.Path(directory, "dump.rdb").read_bytes(), self.dump)

    def test_recovery_is_loading_too(self):
        with server_module.Server(
            compat_case.binary(), options=[("auto-aof-rewrite-percentage", "0")]
        ) as server:
            with server.connect() as connection:
                for first in range(0, KEYS, 1000):
                    keys = [f"key:{i}" for i in range(first, first + 1000)]
                    connection.call("MSET", *(word for key in keys for word in (key, "x" * 100)))
            server.kill()
            with server.launch() as connection:
                reply, info = ask(connection, (("PING",), ("INFO", "persistence")))
                self.assertEqual(reply, "LOADING Redis is loading the dataset in memory")
                self.assertEqual(fields(info)["loading"], "1")
                wait_until("loaded", lambda: not str(connection.call("PING")).startswith("LOADING"))
                self.assertEqual(connection.call("DBSIZE"), KEYS)


class Daemon(unittest.TestCase):
    """daemonize yes: the shell has its prompt back when clients can connect."""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.port = server_module.free_port()

    def run_server(self):
        options = {
            "port": self.port,
            "bind": "127.0.0.1",
            "dir": self.directory,
            "daemonize": "yes",
            "pidfile": self.directory / "pid",
            "logfile": self.directory / "log",
        }
        words = [str(word) for name, value in options.items() for word in (f"--{name}", value)]
        command = [compat_case.binary(), *words]
        return subprocess.run(
            command, capture_output=True, text=True, timeout=WITHIN_S, check=False
        )

    def test_it_goes_on_behind_the_shell(self):
        self.assertEqual(self.run_server().returncode, 0)
        process_id = int((self.directory / "pid").read_text())
        self.addCleanup(self.end, process_id)
        with wire.Connection(self.port) as connection:
            wait_until("loaded", lambda: not str(connection.call("PING")).startswith("LOADING"))
            self.assertIn(b"process_id:%d\r\n" % process_id, connection.call("INFO", "server"))
        self.assertEqual(os.getsid(process_id), process_id)
        self.assertIn("Ready to accept connections", (self.directory / "log").read_text())
        self.end(process_id)
        self.assertFalse((self.directory / "pid").exists())

    def end(self, process_id):
        with contextlib.suppress(ProcessLookupError):
            os.kill(process_id, signal.SIGTERM)
            for _ in range(WITHIN_S * 100):
                os.kill(process_id, 0)
                time.sleep(0.01)

    def test_a_failed_start_is_said_in_the_shell(self):
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", self.port))
            taken.listen()
            ended = self.run_server()
        self.assertNotEqual(ended.returncode, 0)
        self.assertIn("Address already in use", ended.stderr)


class Descriptors(unittest.TestCase):
    """More clients than a process may have open files."""

    LIMIT = 200

    def start(self, binary):
        def limit():
            resource.setrlimit(resource.RLIMIT_NOFILE, (self.LIMIT, self.LIMIT))

        port = server_module.free_port()
        directory = self.enterContext(tempfile.TemporaryDirectory())
        process = subprocess.Popen(
            [binary, "--port", str(port), "--bind", "127.0.0.1", "--dir", directory],
            preexec_fn=limit,
            stdout=subprocess.DEVNULL,
        )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        with when_it_answers(port) as connection:
            wait_until("PONG", lambda: connection.call("PING") == b"PONG")
            refusal = connection.call("CONFIG", "SET", "maxclients", self.LIMIT)
            return process, port, (int(connection.call("CONFIG", "GET", "maxclients")[1]), refusal)

    def ask(self, port, clients):
        """What so many clients are answered, all connected at a time."""
        replies = []
        for _ in range(clients):
            client = self.clients.enter_context(wire.Connection(port, timeout_s=WITHIN_S))
            try:
                replies.append(client.call("PING"))
            except OSError:
                replies.append("closed")
        return replies

    def setUp(self):
        self.clients = self.enterContext(contextlib.ExitStack())

    def check_it_rests(self, process):
        before = self.cpu_s(process)
        time.sleep(1)
        self.assertLess(self.cpu_s(process) - before, 0.2)

    def test_clients_beyond_the_limit_are_refused(self):
        *_, theirs = self.start("redis-server")
        process, port, ours = self.start(compat_case.binary())
        self.assertEqual(ours, theirs)
        replies = self.ask(port, 2 * self.LIMIT)
        self.check_it_rests(process)
        self.assertEqual(replies.count(b"PONG"), ours[0])
        refused = replies.count("ERR max number of clients reached")
        self.assertEqual(refused, 2 * self.LIMIT - ours[0])

    def test_nobody_waits_when_there_is_no_descriptor_at_all(self):
        process, port, _ = self.start(compat_case.binary())
        resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (40, 40))
        replies = self.ask(port, 100)
        self.check_it_rests(process)
        self.assertEqual(set(replies), {b"PONG", "closed"})

    @staticmethod
    def cpu_s(process):
        fields_of = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields_of[11]) + int(fields_of[12])) / server_module.TICKS_PER_SECOND


class CleanStop(unittest.TestCase):
    def test_a_long_journal_is_not_replayed(self):
        options = [("auto-aof-rewrite-min-size", "1gb"), ("journal-segment-size", "4mb")]
        server = self.enterContext(server_module.Server(compat_case.binary(), options=options))
        with server.connect() as connection:
            connection.pipeline([("SET", i % 500, b"%100000d" % i) for i in range(1000)])
        server.stop()
        server.start()
        self.assertLess(int(re.findall(r"(\d+) journal records", server.log())[-1]), 100)
        with server.connect() as connection:
            values = connection.pipeline([("GET", i) for i in range(500)])
        self.assertEqual(list(map(int, values)), list(range(500, 1000)))


class JournalSize(unittest.TestCase):
    def assert_is_size_of_files(self, server):
        def sizes():
            reported, on_disk = server.info("persistence"), 0
            for file in pathlib.Path(server.directory).glob("*.qj"):
                with contextlib.suppress(FileNotFoundError):  # A checkpoint may just have removed it.
                    on_disk += file.stat().st_size
            figures = (on_disk, reported["journal_bytes"], reported["aof_current_size"])
            return {round(int(size) / 2**20) for size in figures}  # INFO omits the header of 64 bytes in each file.

        wait_until("the size of the journal", lambda: len(sizes()) == 1, WITHIN_S, 0.01, sizes)

    def test_info_reports_the_files_after_a_checkpoint_and_after_a_restart(self):
        options = [("journal-segment-size", "1mb"), ("threads", "2")]
        server = self.enterContext(server_module.Server(compat_case.binary(), options=options))
        with server.connect() as connection:
            connection.pipeline([("SET", i % 10, b"%100000d" % i) for i in range(100)] + [("BGREWRITEAOF",)])
        wait_until("a checkpoint", server.checkpoints_completed, WITHIN_S)
        self.assert_is_size_of_files(server)
        server.kill()
        server.start()
        self.assert_is_size_of_files(server)


if __name__ == "__main__":
    compat_case.main()
