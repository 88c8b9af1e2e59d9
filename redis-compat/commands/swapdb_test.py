#!/usr/bin/env python3
"""SWAPDB under load: every client sees both databases swapped or neither, no write gets into the
other database, and a server that is killed has swapped what it said it has."""

import pathlib
import shutil
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster as cluster_module
from harness import compat_case
from harness import server as server_module
from harness import waiting

KEYS = [f"key{i}" for i in range(20)]  # on all threads
CLIENTS, SWAPS = 4, 300
DUMPED_KEYS = 20000


class Counter(threading.Thread):
    """Counts, for each of the two databases, how often it has met that one as number 0."""

    def __init__(self, number, server):
        super().__init__()
        self.key = f"counter{number}"
        self._connection = server.connect()
        self.met = {b"A": 0, b"B": 0}
        self.mixed = []

    def run(self):
        try:
            while True:
                values = self._connection.call("MGET", *KEYS)
                if len(set(values)) != 1:
                    self.mixed.append(values)
                for command in (("MULTI",), ("GET", KEYS[0]), ("INCR", self.key)):
                    self._connection.call(*command)
                name, count = self._connection.call("EXEC")
                self.met[name] += 1
                if count != self.met[name]:
                    self.mixed.append((name, count))
        except OSError:
            self._connection.close()  # the server was killed


class SwapDb(unittest.TestCase):
    def databases(self, connection):
        """The numbers under which A and B are shown."""
        numbers = {}
        for number in (0, 1):
            connection.call("SELECT", number)
            values = set(connection.call("MGET", *KEYS))
            self.assertEqual(len(values), 1)
            numbers[values.pop()] = number
        return numbers

    def fill(self, connection):
        for number, name in enumerate(("A", "B")):
            connection.call("SELECT", number)
            connection.call("MSET", *(word for key in KEYS for word in (key, name)))

    def test_clients_see_both_or_neither_and_it_outlives_a_kill(self):
        for threads in (1, 2):
            with self.subTest(threads=threads):
                server = self.enterContext(server_module.Server(compat_case.binary(), threads=threads))
                with server.connect() as connection:
                    self.fill(connection)
                    clients = [Counter(number, server) for number in range(CLIENTS)]
                    for client in clients:
                        client.start()
                    for _ in range(SWAPS + 1):
                        self.assertEqual(connection.call("SWAPDB", 0, 1), b"OK")
                server.kill()
                for client in clients:
                    client.join()
                server.start()
                with server.connect() as connection:
                    self.assertEqual(self.databases(connection), {b"A": 1, b"B": 0})
                    for client in clients:
                        self.assertEqual(client.mixed, [])
                        self.check_counts(connection, client)

    def check_counts(self, connection, client):
        """The last one may have been on its way when the server was killed."""
        lost = 0
        for name, number in self.databases(connection).items():
            connection.call("SELECT", number)
            count = int(connection.call("GET", client.key) or 0)
            self.assertGreaterEqual(count, client.met[name])
            lost += count - client.met[name]
        self.assertLessEqual(lost, 1)

    def test_a_kill_undoes_it_with_its_script(self):
        script = "redis.call('SET', KEYS[1], 'C') redis.call('SWAPDB', 0, 1) while true do end"
        for threads in (1, 2):
            with self.subTest(threads=threads):
                options = [("busy-reply-threshold", "200")]
                server = self.enterContext(server_module.Server(compat_case.binary(), threads=threads, options=options))
                with server.connect() as connection, server.connect() as other:
                    self.fill(connection)
                    connection.send("EVAL", script, 1, KEYS[0])
                    waiting.wait_until("busy", lambda other=other: "BUSY" in str(other.call("PING")))
                    time.sleep(0.2)
                    server.kill()
                for swaps in (0, 1):
                    server.start()
                    with server.connect() as connection:
                        self.assertEqual(self.databases(connection), {b"A": swaps, b"B": 1 - swaps})
                        self.assertEqual(connection.call("SWAPDB", 0, 1), b"OK")
                    server.kill()

    def test_a_save_has_both_whole(self):
        server = self.enterContext(server_module.Server(compat_case.binary(), threads=2))
        with server.connect() as connection:
            self.fill(connection)
            connection.call("SWAPDB", 0, 1)
            for number in (0, 1):
                connection.call("SELECT", number)
                for i in range(DUMPED_KEYS):
                    connection.send("SET", f"more{i}", number)
                for _ in range(DUMPED_KEYS):
                    connection.read()
            connection.call("SELECT", 2)
            self.assertIn(b"started", connection.call("BGSAVE"))
            while b"rdb_bgsave_in_progress:1" in connection.call("INFO", "persistence"):
                for command in (("MULTI",), ("SWAPDB", 0, 1), ("INCR", "swaps")):
                    connection.call(*command)
                self.assertEqual(connection.call("EXEC")[0], b"OK")
                time.sleep(0.01)
        loaded = server_module.Server(compat_case.binary())
        self.addCleanup(loaded.close)
        shutil.copy(f"{server.directory}/dump.rdb", loaded.directory)
        loaded.start()
        with loaded.connect() as connection:
            while str(connection.call("GET", KEYS[0])).startswith("LOADING"):
                time.sleep(0.05)
            connection.call("SELECT", 2)
            self.assertIsNone(connection.call("GET", "swaps"))
            self.assertEqual(self.databases(connection), {b"A": 1, b"B": 0})
            for number in (0, 1):
                connection.call("SELECT", number)
                self.assertEqual(connection.call("DBSIZE"), len(KEYS) + DUMPED_KEYS)
                self.assertEqual(connection.call("GET", "more1"), str(number).encode())

    def test_nodes_that_join_show_them_as_the_first_one_does(self):
        cluster = self.enterContext(cluster_module.Cluster(compat_case.binary(), nodes=1))
        with cluster.connect() as connection:
            self.fill(connection)
            self.assertEqual(connection.call("SWAPDB", 0, 1), b"OK")
        joined = cluster.join()
        cluster.wait_until_agreed()
        with joined.connect() as connection:
            self.assertEqual(self.databases(connection), {b"A": 1, b"B": 0})
            refusal = "ERR SWAPDB is not allowed in cluster mode"
            self.assertEqual(str(connection.call("SWAPDB", 0, 1)), refusal)


if __name__ == "__main__":
    compat_case.main()
