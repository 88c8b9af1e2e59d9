#!/usr/bin/env python3
"""Random faults on a cluster under load: no acknowledged write is lost or undone, and the copies of
each key end up equal.

One node at a time is killed, stopped (SIGSTOP), cut off, loses its link to one other node, is not
heard by any, has a full disk, loses its disk and is replaced, or, if there are more than three, gets another weight,
or leaves the cluster, and a new one joins. Sometimes a link fails as well. Then the cluster may recover.

Meanwhile clients write strings, hashes, sorted sets, sets, lists and pairs of counters, and read
them through changing nodes. Each key has one client, which so knows what must be there. A write
that was answered -UNCERTAIN, or not at all, may take effect at any later time. In the end every
key is read through every node, and then from the copies of each node alone, while that is cut off.

With --serializable the clients also share the keys of applications.py, whose invariants need
elections, and the clients of listeners.py run as well.

The nodes are hosts of a network of this test's own (network.py): it exits with 77, skipped, where
that is not allowed. --seed repeats the choice of faults; the timing differs.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import shutil
import signal
import sys
import threading
import time
import types

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from history import applications as applications_module
from harness import cluster as cluster_module
from history import full_disk_test
from history import join_test
from history import leave_test
from history import listeners as listeners_module
from harness import network as network_module
from history import partition_test
from harness import server as server_module
from harness import wire
from harness.seeds import FIRST_SEED

CLIENTS = 12
KEYS = 10  # of each kind and client
ELEMENTS = 20  # of each hash, sorted set and set
STEP_S = 0.005  # between two commands of a client
READS = 0.3  # share of all commands
SHARED = 0.5  # share of the commands in database 0 that --serializable gives to applications.py
REMOVALS = 0.4  # share of the writes that can be one
MOVES = 0.05  # how often a client goes to another node though its own answers
CONNECTED_WITHIN_S = 1
ANSWERED_WITHIN_S = 6  # the servers try operations over several keys for 5 s
SHORTEST_S, LONGEST_S = 0.1, 20  # of a fault
SETTLED_AFTER_S = 2
MOVES_WITHIN_S = 45
FULL_WITHIN_S = 30
DISK = "size=1g"
RECOVERED_WITHIN_S = 12
AFTERWARDS_S = 3
READ_WITHIN_S = EQUAL_WITHIN_S = 30
SLOTS = 16384
SHOWN = 20
NOT_DONE = ("NOQUORUM", "CLUSTERDOWN", "TRYAGAIN", "LOADING", "EXECABORT")

# How an element of a key gets a number, how it is removed (a counter is not), and how the key is
# read; | stands between the requests of a transaction.
Kind = collections.namedtuple("Kind", "write remove read")
RANKS = "ZRANGE {key} 0 -1 WITHSCORES"
KINDS = {
    "string": Kind("SET {key} {number}", "DEL {key}", "GET {key}"),
    "count": Kind("INCRBY {key} {number}", None, "GET {key}"),
    "hash": Kind("HSET {key} {element} {number}", "HDEL {key} {element}", "HGETALL {key}"),
    "hashcount": Kind("HINCRBY {key} {element} {number}", None, "HGETALL {key}"),
    "ranks": Kind("ZADD {key} {number} {element}", "ZREM {key} {element}", RANKS),
    "rankscount": Kind("ZINCRBY {key} {number} {element}", None, RANKS),
    "set": Kind("SADD {key} {element}", "SREM {key} {element}", "SMEMBERS {key}"),
    "list": Kind("RPUSH {key} {element}", "LREM {key} 1 {element}", "LRANGE {key} 0 -1"),
    "pair": Kind(
        "MULTI|DECRBY {key}a {number}|INCRBY {key}b {number}|EXEC",
        None,
        "MULTI|GET {key}a|GET {key}b|EXEC",
    ),
}


class Element:
    """A number, 0 if the key does not have the element: what was acknowledged, and what may be."""

    def __init__(self, adds):
        self._adds = adds
        self.known = 0
        self.uncertain = []

    def write(self, number, certain):
        if not certain:
            self.uncertain.append(number)
        else:
            self.known = self.known + number if self._adds else number

    def may_be(self, found):
        if not self._adds:
            return found == self.known or found in self.uncertain
        least = self.known + sum(number for number in self.uncertain if number < 0)
        return least <= found <= least + sum(map(abs, self.uncertain))


class Key:
    """A key, and what its client knows of it."""

    def __init__(self, kind, name, whole):
        self.kind, self.name = kind, name
        self._whole = whole  # a transaction on it takes effect wholly or not at all
        adds = KINDS[kind].remove is None
        self._elements = collections.defaultdict(lambda: Element(adds))
        self._history = collections.deque(maxlen=12)
        self._described = False

    def _requests(self, text, **words):
        return [request.format(key=self.name, **words).split() for request in text.split("|")]

    def reading(self):
        return self._requests(KINDS[self.kind].read)

    def choose_write(self, choices, number):
        """The requests, and what they write to each element. `number` is greater each time."""
        kind = KINDS[self.kind]
        removes = kind.remove is not None and choices.random() < REMOVALS
        element = str(choices.randrange(ELEMENTS))
        if self.kind == "list":
            present = [name for name, of in self._elements.items() if of.known]
            removes = removes and bool(present)
            element = choices.choice(present) if removes else str(number)
        text = kind.remove if removes else kind.write
        requests = self._requests(text, element=element, number=number)
        if self.kind == "pair":
            return requests, {"a": -number, "b": number}
        if self.kind in ("string", "count"):
            element = ""
        written = 1 if self.kind in ("set", "list") else number
        return requests, {element: 0 if removes else written}

    def note(self, written, outcome, port):
        self._history.append(f"{time.strftime('%X')} {port} {outcome} {written}")
        for element, number in written.items() if outcome != "refused" else ():
            self._elements[element].write(number, outcome == "done")

    def _found(self, reply):
        """[(element, number)]"""
        if self.kind in ("string", "count"):
            reply = [b"", reply]
        elif self.kind == "pair":
            reply = [b"a", reply[0], b"b", reply[1]]
        elif self.kind in ("set", "list"):
            reply = [part for element in reply for part in (element, 1)]
        names = [name.decode(errors="backslashreplace") for name in reply[::2]]
        return list(zip(names, (int(number or 0) for number in reply[1::2])))

    def judge(self, reply, where):
        """Descriptions of what is wrong with what was read."""
        elements = self._found(reply)
        found = dict(elements)
        wrong = [
            f"element '{name}' is {found.get(name, 0)}, not {self._elements[name].known}"
            for name in {*found, *self._elements}
            if not self._elements[name].may_be(found.get(name, 0))
        ]
        if len(elements) != len(found):
            wrong.append("elements are there twice")
        if self.kind == "list" and not wrong:
            certain = [int(name) for name in found if not self._elements[name].uncertain]
            wrong += ["the order has changed"] if certain != sorted(certain) else []
        if self._whole and sum(found.values()) != 0:
            wrong.append(f"half a transaction: {found}")
        return self.describe(wrong, where)

    def describe(self, wrong, where):
        """For the first time that anything is wrong with the key."""
        if not wrong or self._described:
            return []
        self._described = True
        text = "\n    ".join([*wrong, "its last writes:", *self._history])
        return [f"{time.strftime('%X')} {self.name} {where}:\n    {text}"]


class Client:
    """Writes and reads its keys through one node after the other."""

    def __init__(self, number, nodes, faults, seed, applications):
        self._nodes = nodes
        self._faults = faults
        self._applications = applications if number % 2 == 0 else None
        self._choices = random.Random(f"{seed}:{number}")
        self._connection = self._port = None
        self.database = number % 2  # all keys of database 1 are in one slot
        self.keys = []
        for kind, i in itertools.product(KINDS, range(KEYS)):
            tagged = i % 2 == 0  # both keys of a pair are in one slot
            name = f"{{{kind}:{number}:{i}}}" if tagged else f"{kind}:{number}:{i}:"
            self.keys.append(Key(kind, name, kind == "pair" and (tagged or self.database == 1)))
        self.wrong = []
        self.outcomes = collections.Counter()  # by (fault, outcome)
        self.slowest = collections.Counter()  # seconds, by fault
        self.longest_gap = collections.Counter()  # seconds between successful answers, by fault

    def run(self):
        answered = time.monotonic()
        for number in itertools.count(1):
            if self._faults.over.wait(STEP_S):
                return
            fault, began = self._faults.now, time.monotonic()
            outcome = self._step(self._choices.choice(self.keys), number, fault)
            self.outcomes[fault, outcome] += 1
            if outcome == "done":
                now = time.monotonic()
                self.slowest[fault] = max(self.slowest[fault], now - began)
                self.longest_gap[fault] = max(self.longest_gap[fault], now - answered)
                answered = now
            if outcome != "done" or self._choices.random() < MOVES:
                self._connection = None

    def _step(self, key, number, fault):
        if self._applications and self._choices.random() < SHARED:
            outcome, wrong = self._applications.step(self.ask, self._choices)
            self.wrong += [f"{time.strftime('%X')} during {fault}: {text}" for text in wrong]
            return outcome
        if self._choices.random() < READS:
            outcome, reply = self.ask(key.reading())
            if outcome == "done":
                self.wrong += key.judge(reply, f"at {self._port} during {fault}")
        else:
            requests, written = key.choose_write(self._choices, number)
            outcome, reply = self.ask(requests)
            key.note(written, outcome, self._port)
        if isinstance(reply, wire.ReplyError) and not reply.startswith((*NOT_DONE, "UNCERTAIN")):
            self.wrong += key.describe([reply], f"at {self._port} during {fault}")
        return outcome

    def ask(self, requests):
        """(done | refused | uncertain, the last reply)."""
        unanswered = "refused"
        try:
            if self._connection is None:
                node = self._choices.choice(self._nodes)
                self._port = node.port
                self._connection = open_database(node, self.database, CONNECTED_WITHIN_S)
                self._connection.socket.settimeout(ANSWERED_WITHIN_S)
            unanswered = "uncertain"
            reply = self._connection.pipeline(requests)[-1]
        except (OSError, wire.ProtocolBroken):
            return unanswered, None
        if not isinstance(reply, wire.ReplyError):
            return "done", reply
        return "uncertain" if reply.startswith("UNCERTAIN") else "refused", reply


def open_database(node, database, timeout_s=ANSWERED_WITHIN_S):
    connection = node.connect(timeout_s=timeout_s)
    if (reply := connection.call("SELECT", database)) != b"OK":
        raise wire.ProtocolBroken(f"SELECT: {reply!r}")
    return connection


class Faults:
    """Strikes one node after the other; `now` says how, for the clients' figures."""

    def __init__(self, servers, network, seed):
        self._nodes = servers.nodes
        self._servers = servers
        self._network = network
        self._choices = random.Random(seed)
        self.now = "none"
        self.over = threading.Event()
        self.wrong = []
        ports = [dict(node.options)["cluster-port"] for node in self._nodes]
        seeds = [f"{node.host}:{node.port}@{port}" for node, port in zip(self._nodes, ports)]
        for node in self._nodes:  # for one that starts with an empty disk
            node.options += [("cluster-seeds", seed) for seed in seeds]

    def strike(self):
        links = [self.cut_off, self.broken_link, self.unheard]
        processes = [self.killed, self.paused]
        others = [self.replaced, self.full]
        if len(self._nodes) > 3:
            others += [self.left, self.moved]
        chosen = [self._choices.choice(links + processes + others)]
        if self._choices.random() < 0.25:
            chosen = [self._choices.choice(links), self._choices.choice(processes)]
            self._choices.shuffle(chosen)
        victim = self._choices.choice(self._nodes)
        self.now = "+".join(fault.__name__ for fault in chosen)
        print(f"{time.strftime('%X')} {victim.port} {self.now}", end="", flush=True)
        began = time.monotonic()
        with contextlib.ExitStack() as stack:
            for fault in chosen:
                stack.enter_context(fault(victim))
                self._hold()
        healed = time.monotonic()
        self._recover()
        recovered = time.monotonic() - healed
        print(f" for {healed - began:.1f} s, recovered after {recovered:.1f} s", flush=True)
        if recovered > RECOVERED_WITHIN_S:
            self.wrong.append(f"the cluster recovered only {recovered:.1f} s after {self.now}")
        self.now = "none"
        time.sleep(self._choices.uniform(0, 4))

    def _hold(self):
        time.sleep(SHORTEST_S * (LONGEST_S / SHORTEST_S) ** self._choices.random())

    def _recover(self):
        self._servers.wait_until_agreed()
        leave_test.wait_until_joined(self._nodes[0], len(self._nodes))
        partition_test.eventually(
            lambda: all(self._sees_all(node) for node in self._nodes), "all nodes see each other"
        )
        time.sleep(SETTLED_AFTER_S)

    def _sees_all(self, node):
        with node.connect(timeout_s=5) as connection:
            return all(full_disk_test.liveness(connection, of) == b"alive" for of in self._nodes)

    def _others(self, victim):
        return [node for node in self._nodes if node is not victim]

    @contextlib.contextmanager
    def killed(self, victim):
        victim.kill()
        yield
        victim.start()

    @contextlib.contextmanager
    def paused(self, victim):
        victim.process.send_signal(signal.SIGSTOP)
        yield
        victim.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def cut_off(self, victim):
        self._network.part([self._nodes.index(victim)])
        yield
        self._network.heal()

    @contextlib.contextmanager
    def broken_link(self, victim):
        other = self._choices.choice(self._others(victim))
        ends = self._nodes.index(victim), self._nodes.index(other)
        self._network.cut(*ends)
        yield
        self._network.cut(*ends, works=True)

    @contextlib.contextmanager
    def unheard(self, victim):
        """What it sends to other nodes is lost; it gets what they send."""
        host = self._nodes.index(victim)
        change = (*self._network.wrapper(host), "ip", "neigh")
        peers = [(node.host, "dev", f"inner{host}") for node in self._others(victim)]
        nobody = ("lladdr", "02:00:00:00:00:01", "nud", "permanent")
        for peer in peers:
            network_module.run(*change, "replace", *peer, *nobody)
        yield
        for peer in peers:
            network_module.run(*change, "del", *peer)

    @contextlib.contextmanager
    def full(self, victim):
        """Its disk, a small one from now on."""
        if not os.path.ismount(victim.directory):
            victim.stop()
            kept = shutil.move(victim.directory, victim.directory + ".kept")
            os.mkdir(victim.directory)
            network_module.run("mount", "-t", "tmpfs", "-o", DISK, "none", victim.directory)
            shutil.copytree(kept, victim.directory, dirs_exist_ok=True)
            shutil.rmtree(kept)
            victim.start()
        ballast = pathlib.Path(victim.directory, "ballast")
        with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as file:
            while file.write(bytes(1 << 16)):
                pass
        # Until its journals are, too.
        junk = [("SET", f"junk:{i}", bytes(1 << 17)) for i in range(100)]
        deadline = time.monotonic() + FULL_WITHIN_S
        with self._others(victim)[0].connect() as connection:
            while full_disk_test.liveness(connection, victim) != b"impaired":
                if time.monotonic() > deadline:
                    self.wrong.append("a disk does not become full")
                    break
                connection.pipeline(junk)
        yield
        ballast.unlink()

    @contextlib.contextmanager
    def replaced(self, victim):
        """Killed for good; a new node comes to its address, and the old one is forgotten."""

        def join():
            self._hold()
            return start_empty(victim)

        joining = types.SimpleNamespace(join=join)
        self.wrong += leave_test.replace_dead(joining, victim, self._others(victim))
        yield

    @contextlib.contextmanager
    def left(self, victim):
        with victim.connect() as connection:
            reply = connection.call("DYN.LEAVE")
        if reply != b"OK" or not leave_test.wait_until_ended(victim):
            self.wrong.append(f"DYN.LEAVE: {reply!r}\n{victim.log_tail()}")
        yield
        start_empty(victim)

    @contextlib.contextmanager
    def moved(self, victim):
        """With another weight it hands over its slots and takes others. Meanwhile something else
        strikes it or another one."""
        with victim.connect() as connection:
            (weight,) = connection.call("CONFIG", "GET", "weight")[1::2]
        victim.stop()
        victim.options.append(("weight", int(weight) % 4 + 1))
        victim.start()
        deadline = time.monotonic() + MOVES_WITHIN_S
        while set(join_test.statuses(victim)) == {"normal"}:
            if time.monotonic() > deadline:
                self.wrong.append("a node with another weight does not move")
                break
            time.sleep(0.02)
        strike = self._choices.choice([self.killed, self.paused, self.cut_off, self.unheard])
        with strike(self._choices.choice(self._nodes)):
            yield


def start_empty(node):
    for entry in pathlib.Path(node.directory).iterdir():
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    return node.start()


def read_back(node, clients, alone=False):
    """What is wrong with the keys, read through the node, or from its own copies if it is alone."""
    wrong = []
    where = f"{node.port} alone" if alone else f"{node.port}"
    deadline = time.monotonic() + READ_WITHIN_S
    for client in clients:
        with open_database(node, client.database) as connection:
            keys = client.keys
            if alone:
                connection.call("DYN.QUORUM", "R", 1)
                keys = [key for key in keys if is_here(node, connection, key)]
            for key in keys:
                while isinstance(reply := connection.pipeline(key.reading())[-1], wire.ReplyError):
                    if time.monotonic() > deadline:
                        return [*wrong, f"{key.name} cannot be read at {where}: {reply}"]
                    time.sleep(0.05)
                wrong += key.judge(reply, f"in the end at {where}")
    return wrong


def is_here(node, connection, key):
    """Whether the node can read the key alone; transactions need others."""
    return key.kind != "pair" and node.host in str(connection.call("DYN.PREFLIST", key.name))


def compare_replicas(node):
    """What is wrong if some slot is not the same on all its replicas."""
    deadline = time.monotonic() + EQUAL_WITHIN_S
    while True:
        with node.connect(protocol=3) as connection:
            found = connection.call("DYN.REPAIR")
        if any(each[b"differing"] for each in found):
            return [f"replicas differ: {found}"]
        if sum(each[b"slots"] for each in found) == SLOTS:
            return []
        if time.monotonic() > deadline:
            return [f"replicas do not come to be equal: {found}"]
        time.sleep(1)


def judge(faults, clients, servers, network):
    wrong = faults.wrong + [text for client in clients for text in client.wrong]
    wrong += compare_replicas(servers.nodes[0])
    for node in servers.nodes:
        wrong += read_back(node, clients)
    for host, node in enumerate(servers.nodes):
        network.part([host])
        wrong += read_back(node, clients, alone=True)
    network.heal()
    outcomes = sum((client.outcomes for client in clients), collections.Counter())
    for fault in sorted({fault for fault, _ in outcomes}):
        done, refused, uncertain = (outcomes[fault, of] for of in ("done", "refused", "uncertain"))
        slowest = max(client.slowest[fault] for client in clients)
        gap = max(client.longest_gap[fault] for client in clients)
        print(
            f"{fault}: {done} commands done, {refused} refused, {uncertain} uncertain, the slowest "
            f"{slowest:.1f} s, a client without success for {gap:.1f} s"
        )
        if fault == "afterwards" and refused + uncertain > 0:
            wrong.append("commands fail after the last fault")
    return wrong


def run(arguments, servers, network):
    """Returns descriptions of what went wrong."""
    faults = Faults(servers, network, arguments.seed)
    applications = applications_module.Applications() if arguments.serializable else None
    if applications:
        with open_database(servers.nodes[0], 0) as connection:
            connection.pipeline(applications.initial_requests())
    clients = [
        Client(i, servers.nodes, faults, arguments.seed, applications) for i in range(CLIENTS)
    ]
    listeners = listeners_module.Listeners(servers.nodes, "listeners") if applications else None
    with listeners or contextlib.nullcontext(), concurrent.futures.ThreadPoolExecutor(CLIENTS) as pool:
        running = [pool.submit(client.run) for client in clients]
        try:
            end = time.monotonic() + arguments.seconds
            while time.monotonic() < end:
                faults.strike()
            faults.now = "afterwards"
            time.sleep(AFTERWARDS_S)
        except (partition_test.Failed, server_module.ServerFailed, RuntimeError) as failure:
            faults.wrong.append(f"the cluster does not recover: {failure}")
        finally:
            faults.over.set()
    for client in running:
        client.result()
    if not all(node.running() for node in servers.nodes):
        return [*faults.wrong, "a node is not running"]
    if applications:
        faults.wrong += applications.check_final_state(clients[0].ask) + listeners.wrong
    return judge(faults, clients, servers, network)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cluster_module.add_cluster_arguments(parser)
    parser.set_defaults(nodes=3)
    parser.add_argument("--seconds", type=float, default=60, help="of faults")
    parser.add_argument("--seed", type=int, default=FIRST_SEED)
    parser.add_argument("--serializable", action="store_true", help="add applications.py")
    arguments = parser.parse_args()
    if not network_module.enter():
        return network_module.SKIPPED
    print(f"--seed {arguments.seed}", flush=True)
    network = network_module.Network(arguments.nodes)
    with cluster_module.start_server(arguments, network=network) as servers:
        wrong = run(arguments, servers, network)
        if wrong:
            wrong = [*wrong[:SHOWN], servers.log_tail()]
    for text in wrong:
        print("FAILED:", text)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
