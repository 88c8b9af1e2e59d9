#!/usr/bin/env python3
"""A fourth node joins three that hold keys, under load by plain and cluster-aware clients: no command fails, nothing acknowledged is
missed, and at the end every node shows every key.

The same again with the joining node killed (SIGKILL) while it takes over its slots, and with one of
those killed that hold them: each is started again, and the join ends. Then only commands that a
killed node had under way may fail. Prints how long it took and the slowest command.

With --grow clusters grow from one node to five instead, one after the other: all have met while
they were empty, or some, or none. No key may be missing at any moment.

Exits with 77 (skipped) if only checks on errors or time fail, and the machine was starved meanwhile
(starvation.py).
"""

import argparse
import contextlib
import itertools
import logging
import pathlib
import random
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from history import failover_test
from harness import server as server_module
from harness import starvation
from harness import wire

CLIENTS = 9
JOINED_WITHIN_S = 120
AFTERWARDS_S = 1.0
GROWN = 5  # nodes
# At how many nodes a growing cluster gets its keys, and whether others are written all the time.
GROWTHS = ((1, True), (GROWN - 1, False), (GROWN - 1, True), (GROWN, False))


class Measuring:
    """A client that also measures."""

    slowest = 0.0

    def _call(self, *command):
        begun = time.monotonic()
        reply = super()._call(*command)
        self.slowest = max(self.slowest, time.monotonic() - begun)
        return reply


class Client(Measuring, failover_test.Client):
    pass


class AwareClient(Measuring, failover_test.AwareClient):
    pass


class CountingClient(failover_test.Client):
    """Counts each of its keys up by INCR or APPEND: no number comes twice, and none is left out."""

    def run(self):
        for i in itertools.count():
            if self._halt.is_set():
                return
            key = self.key(i % failover_test.KEYS)
            got = self._call("APPEND", key, "x") if i % 2 else self._call("INCR", key)
            before, uncertain = self.known.get(key, 0), self.uncertain.get(key, 0)
            if got is None:
                self.uncertain[key] = uncertain + 1
                continue
            if not before < got <= before + 1 + uncertain:
                self.wrong.append(f"{key} came to {got} after {before}")
            self.known[key] = got

    def may_be(self, key, got):
        count = len(got) if got.startswith(b"x") else int(got)
        return 0 <= count - self.known[key] <= self.uncertain.get(key, 0)


class Reader(threading.Thread):
    """Reads preloaded keys, some at a time, through each of the nodes. A read may be refused: before the
    second node is connected, there are not enough to ask."""

    def __init__(self, stop):
        super().__init__()
        self._halt = stop
        self.nodes = []
        self.keys = 0
        self.reads = self.refused = 0
        self.wrong = []

    def run(self):
        while not self._halt.wait(0.001):
            for node in list(self.nodes):
                numbers = [random.randrange(self.keys) for _ in range(50 if self.keys else 0)]
                try:
                    with node.connect(timeout_s=5) as connection:
                        wrong = missing(connection, node, numbers)
                except OSError as error:
                    wrong = [f"reading through {node.port}: {error!r}"]
                refused = any(": NOQUORUM" in text for text in wrong)
                self.refused += refused
                self.wrong += [] if refused else wrong
                self.reads += len(numbers)


def preload(servers, keys):
    value = "x" * 100
    with servers.nodes[0].connect() as connection:
        for first in range(0, keys, 1000):
            pairs = []
            for i in range(first, min(first + 1000, keys)):
                pairs += [f"preloaded:{i}", f"{i}:{value}"]
            reply = connection.call("MSET", *pairs)
            if reply != b"OK":
                raise RuntimeError(f"MSET: {reply!r}")


def wait_for(what, text):
    deadline = time.monotonic() + JOINED_WITHIN_S
    while not what():
        if time.monotonic() > deadline:
            raise RuntimeError(f"not within {JOINED_WITHIN_S} s: {text}")
        time.sleep(0.005)


def has_begun(newcomer):
    """Whether it knows, and so has saved, that it joins others."""
    known = statuses(newcomer)
    return "joining" in known and len(known) > 1


def statuses(node):
    """Of each member, as the node sees it, in any order."""
    with node.connect(timeout_s=5) as connection:
        members = connection.call("DYN.MEMBERS")
    return [member[member.index(b"status") + 1].decode() for member in members]


def joined(servers):
    try:
        return statuses(servers.nodes[0]) == ["normal"] * len(servers.nodes)
    except (OSError, wire.ProtocolBroken):
        return False


def run(arguments, killed, verdict):
    """`killed`: the number of the node that is killed in the middle, or None. Records the failed
    checks in `verdict`."""
    stop = threading.Event()
    with cluster.start_server(arguments) as servers:
        preload(servers, arguments.keys)
        nodes = list(servers.nodes)
        clients = failover_test.make_clients(CLIENTS, nodes, stop, Client, AwareClient)
        with starvation.Probe() as probe, running(clients, stop):
            time.sleep(1)
            took = let_join(servers, killed)
            time.sleep(AFTERWARDS_S)
        servers.wait_until_agreed()
        late = judge(servers, clients, killed, took, arguments.slowest)
        wrong = [text for client in clients for text in client.wrong][:20]
        wrong += failover_test.read_back(clients, servers)
        wrong += read_preloaded(servers, arguments.keys, CLIENTS * failover_test.KEYS)
        verdict.record(wrong_data=wrong, errors_and_delays=late, stall=probe.longest_stall(), details=servers.log_tail)


def let_join(servers, killed):
    """How long it took."""
    begun = time.monotonic()
    newcomer = servers.join()
    if killed is not None:
        victim = servers.nodes[killed]
        wait_for(lambda: has_begun(newcomer), "the newcomer joins")
        victim.kill()
        time.sleep(2)
        victim.start()
    wait_for(lambda: joined(servers), "the newcomer is a member like the others")
    return time.monotonic() - begun


def judge(servers, clients, killed, took, slowest_s):
    """Returns the failed checks on errors and time."""
    wrong = []
    failures = [failure for client in clients for failure in client.failures]
    slowest = max(client.slowest for client in clients)
    print(
        f"killed {killed}: joined after {took:.1f} s, {sum(c.commands for c in clients)} commands, "
        f"{len(failures)} failed, the slowest {slowest * 1000:.0f} ms",
        flush=True,
    )
    if killed is None:
        wrong += [f"failed: {text} at {port}" for _, text, port in failures]
        if slowest > slowest_s:
            wrong.append(f"a command took {slowest:.1f} s")
    else:
        allowed = 0 if killed == len(servers.nodes) - 1 else 2 * CLIENTS
        if len(failures) > allowed:
            wrong += [f"failed: {text} at {port}" for _, text, port in failures]
    return wrong[:20]


def read_preloaded(servers, keys, others):
    """`others`: how many further keys there are."""
    wrong = []
    for node in servers.nodes:
        with node.connect() as connection:
            if connection.call("DBSIZE") != keys + others:
                wrong.append(f"DBSIZE at {node.port}: {connection.call('DBSIZE')}")
            for first in range(0, keys, 1000):
                wrong += missing(connection, node, range(first, min(first + 1000, keys)))
    return wrong[:20]


def missing(connection, node, numbers):
    """Of preloaded keys."""
    if not numbers:
        return []
    values = connection.call("MGET", *(f"preloaded:{i}" for i in numbers))
    if isinstance(values, wire.ReplyError):
        return [f"MGET at {node.port}: {values}"]
    return [
        f"preloaded:{i} at {node.port}: {value!r:.80}"
        for i, value in zip(numbers, values)
        if not isinstance(value, bytes) or not value.startswith(b"%d:" % i)
    ]


def grow(arguments, filled_at, loaded, verdict):
    """Records the failed checks in `verdict`."""
    stop = threading.Event()
    reader = Reader(stop)
    begun = time.monotonic()
    options = server_module.parse_options(arguments.option)
    with cluster.Cluster(
        arguments.server, nodes=1, threads=arguments.threads, options=options
    ) as servers:
        clients = [CountingClient(i, servers.nodes[:1], stop) for i in range(CLIENTS * loaded)]
        wrong = []
        with starvation.Probe() as probe, running([reader, *clients], stop):
            while True:
                reader.nodes.append(servers.nodes[-1])
                if len(servers.nodes) == filled_at:
                    preload(servers, arguments.keys)
                    reader.keys = arguments.keys
                if len(servers.nodes) == GROWN:
                    break
                servers.join()
                wait_for(lambda: one_joins(servers, wrong), "the next node is a member")
                servers.wait_until_agreed()
            time.sleep(AFTERWARDS_S)
        failed = [text for client in clients for _, text, _ in client.failures]
        print(
            f"filled at {filled_at} of {GROWN} nodes: grown after {time.monotonic() - begun:.1f} s, "
            f"{sum(client.commands for client in clients)} commands, {len(failed)} failed, "
            f"{reader.reads} keys read, {reader.refused} reads refused",
            flush=True,
        )
        wrong += reader.wrong + [text for client in clients for text in client.wrong]
        wrong = wrong[:20] + failover_test.read_back(clients, servers)
        wrong += read_preloaded(servers, arguments.keys, len(clients) * failover_test.KEYS)
        verdict.record(
            wrong_data=wrong, errors_and_delays=failed[:20], stall=probe.longest_stall(), details=servers.log_tail
        )


@contextlib.contextmanager
def running(threads, stop):
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


def one_joins(servers, wrong):
    """Whether the last node has joined; the others must stay what they are."""
    seen = statuses(servers.nodes[0])
    if len(seen) - seen.count("normal") > 1:
        wrong.append(f"members are {seen}")
    return seen == ["normal"] * len(servers.nodes)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cluster.add_cluster_arguments(parser)
    parser.set_defaults(nodes=3)
    parser.add_argument("--keys", type=int, default=100_000, help="beside those of the load")
    # A command waits for what changes hands; not for the whole transfer.
    parser.add_argument("--slowest", type=float, default=2, help="seconds a command may take")
    parser.add_argument("--grow", type=int, metavar="ROUNDS", help="how often clusters grow")
    arguments = parser.parse_args()
    logging.disable(logging.CRITICAL)  # each retry of redis-py
    verdict = starvation.Verdict()
    if arguments.grow is not None:
        for _ in range(arguments.grow):
            for filled_at, loaded in GROWTHS:
                grow(arguments, filled_at, loaded, verdict)
    else:
        for killed in (None, arguments.nodes, 1):
            run(arguments, killed, verdict)
    return verdict.report()


if __name__ == "__main__":
    sys.exit(main())
