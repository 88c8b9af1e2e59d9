#!/usr/bin/env python3
"""All nodes of a cluster end at the same moment, in the middle of transactions over several nodes and shards.

After the restart every transaction has taken effect as a whole or not at all, and every acknowledged one has.
"""

import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, replication_case
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.waiting import wait_until

CLIENTS = 9
KEYS = 20
JOBS = list(range(200))
TRANSACTIONS_PER_ROUND = 150


class Outage(replication_case.ReplicationCase):
    def load(self, nodes, seed, acknowledged):
        def work(client):
            source, target = client.random.sample(range(KEYS), 2)
            mark = f"{seed + client.number}.{client.rounds}".encode()
            client.connection.call("LMOVE", f"queue{source}", f"queue{target}", "RIGHT", "LEFT")
            writes = [("SADD", f"marks{key}", mark) for key in (source, target)]
            if client.connection.pipeline([("MULTI",), *writes, ("EXEC",)])[-1] == [1, 1]:
                acknowledged.append(mark)

        return LoadGenerator([nodes[i % 3] for i in range(CLIENTS)], work, on_disconnect=OnDisconnect.STOP, seed=seed)

    def read(self, cluster):
        """The contents of all keys at one moment."""
        reads = [("LRANGE", f"queue{key}", 0, -1) for key in range(KEYS)]
        reads += [("SMEMBERS", f"marks{key}") for key in range(KEYS)]
        replies = []
        with cluster.connect() as connection:

            def succeeds():
                replies[:] = connection.pipeline([("MULTI",), *reads, ("EXEC",)])[-1:]
                return isinstance(replies[0], list)

            wait_until("the keys can be read", succeeds)
        return sum(replies[0][:KEYS], []), sum(replies[0][KEYS:], [])

    def run_rounds(self, signals, **arguments):
        cluster = self.cluster(**arguments)
        with cluster.connect() as connection:
            for job in JOBS:
                connection.call("RPUSH", f"queue{job % KEYS}", job)
        acknowledged = []
        for number, how in enumerate(signals):
            wanted = len(acknowledged) + TRANSACTIONS_PER_ROUND
            with self.load(cluster.nodes, number * CLIENTS, acknowledged) as load:
                load.wait_until("transactions are acknowledged", lambda: len(acknowledged) >= wanted)
                for node in cluster.nodes:
                    node.process.send_signal(how)
                for node in cluster.nodes:
                    node.process.wait(timeout=60)
            cluster.start()
            jobs, marks = self.read(cluster)
            self.assertEqual(sorted(map(int, jobs)), JOBS)
            self.assertEqual(len(marks), 2 * len(set(marks)), "a transaction is half done")
            self.assertLessEqual(set(acknowledged), set(marks))

    def test_one_shard(self):
        self.run_rounds([signal.SIGKILL] * 3, threads=1, appendfsync="always")

    def test_several_shards(self):
        self.run_rounds([signal.SIGKILL, signal.SIGTERM, signal.SIGKILL], threads=2)


if __name__ == "__main__":
    compat_case.main()
