#!/usr/bin/env python3
"""A cluster of a released Quorate becomes one of this server, node by node, while clients work.

Between the restarts old and new nodes serve together. Every client has keys of its own, which lie on
all nodes, so it knows each reply and what its keys hold: no acknowledged change may be lost, and what
is refused must work within moments. A command whose connection ends, or that is answered with
-UNCERTAIN, may have taken effect or not; its keys are then left alone until the end.

The released server is built from the history of this repository (--commit), unless --old names one.
With --take-back the nodes first upgrade under `hold-data-format`, and return to the released server,
which must be 0.14.0. They then upgrade under that directive again, and CONFIG SET lifts it.
With --full-stop all nodes stop before the first one upgrades, as releases before 0.14.0 require. Clients
then work before the stop, and others after the start. With --refuses, a node first refuses to upgrade alone.
More than three nodes must keep their keys in the upgrade. With --many-tokens they then restart with `reduce-tokens`.
"""

import argparse
import contextlib
import itertools
import os
import pathlib
import random
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster, wire
from harness import server as server_module
from harness.load_generator import LoadGenerator
from harness.waiting import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]
CLIENTS = 6
PASSWORD = "of the clients"
PATIENCE_S = 10  # for a command that is refused
REFUSALS = ("TRYAGAIN", "NOQUORUM", "CLUSTERDOWN", "LOADING", "EXECABORT")
LIST_LENGTH = 20
COPY_AND_COUNT = """
redis.call('SET', KEYS[2], redis.call('GET', KEYS[1]) or 0)
return redis.call('INCR', KEYS[1])
"""


class InDoubt(Exception):
    """It is not known whether a command has taken effect."""


class Client:
    """Changes its keys, and compares each reply with what they held."""

    def __init__(self, number, nodes):
        self._name = f"client{number}"
        self._random = random.Random(number)
        self._nodes = itertools.islice(itertools.cycle(nodes), number, None)
        self._connection = None
        self._sets_of_keys = itertools.count()
        self.possible = []  # (key, what it may hold)
        self._held = {}
        self.begin_anew()
        self.commands = self.doubts = 0
        self.failures = []

    def run_step(self, load_client):
        commands, replies, after = self._step()
        try:
            found = self._call(commands)
            if found != replies:
                self.failures.append(f"{commands}: {found!r} instead of {replies!r}")
                load_client.stop()
            self._held |= after
            self.commands += len(commands)
        except InDoubt:
            self.doubts += 1
            self.begin_anew(after)

    def begin_anew(self, after=()):
        """Other keys from now on. Those of `after` may hold what that says, too."""
        for key, held in self._held.items():
            self.possible.append((key, [held, after[key]] if key in after else [held]))
        name = f"{self._name}:{next(self._sets_of_keys)}"
        self._numbers = [f"{name}:number{i}" for i in range(4)]
        self._lists = [f"{name}:list{i}" for i in range(3)]
        self._held = {}  # key -> number, or elements of a list

    def _step(self):
        """A command or transaction, its replies, and what the keys hold then."""
        held = self._held
        one, other = self._random.sample(self._numbers, 2)
        source, target = self._random.sample(self._lists, 2)
        number = self._random.randrange(10**9)
        kind = self._random.randrange(7)
        if not held:
            after = dict.fromkeys(self._numbers, 0)
            held |= dict.fromkeys(self._lists, ())
            return [("MSET", *itertools.chain(*after.items()))], [b"OK"], after
        if kind == 0:
            return [("INCR", one)], [held[one] + 1], {one: held[one] + 1}
        if kind == 1:
            return [("SET", one, number)], [b"OK"], {one: number}
        if kind == 2:
            return [("MGET", one, other)], [[b"%d" % held[one], b"%d" % held[other]]], {}
        if kind == 3 and len(held[source]) < LIST_LENGTH:
            after = (b"%d" % number, *held[source])
            return [("LPUSH", source, number)], [len(after)], {source: after}
        if kind == 4 and held[source]:
            first, *rest = held[source]
            after = {source: tuple(rest), target: (*held[target], first)}
            return [("LMOVE", source, target, "LEFT", "RIGHT")], [first], after
        if kind == 5:
            after = {one: held[one] + 1, other: held[one]}
            return [("EVAL", COPY_AND_COUNT, 2, one, other)], [held[one] + 1], after
        after = {one: held[one] - 7, other: held[other] + 7}
        commands = [("MULTI",), ("DECRBY", one, 7), ("INCRBY", other, 7), ("EXEC",)]
        return commands, [b"OK", b"QUEUED", b"QUEUED", list(after.values())], after

    def _call(self, commands):
        """The replies. What was refused is sent again."""
        give_up = time.monotonic() + PATIENCE_S
        while True:
            try:
                if self._connection is None:
                    self._connection = next(self._nodes).connect()
            except OSError:
                continue  # this node is down
            try:
                replies = self._connection.pipeline(commands)
            except TimeoutError:
                return ["no reply"]
            except OSError as error:
                self._connection = None
                raise InDoubt from error
            refusal = replies[-1] if isinstance(replies[-1], wire.ReplyError) else ""
            if refusal.startswith("UNCERTAIN"):
                raise InDoubt
            if not refusal.startswith(REFUSALS) or time.monotonic() > give_up:
                return replies
            time.sleep(0.01)

    def check(self, connection):
        """What of its keys is not as it must be."""
        for key, allowed in self.possible:
            if isinstance(allowed[0], tuple):
                found = tuple(connection.call("LRANGE", key, 0, -1))
            else:
                found = int(connection.call("GET", key) or 0)
            if found not in allowed:
                yield f"{key}: {found!r}, not one of {allowed!r}"


def build(commit):
    """The server of that commit, built once."""
    source = ROOT / "build" / "released" / commit
    binary = source / "build" / "release" / "quorate-server"
    if not binary.exists():
        source.mkdir(parents=True, exist_ok=True)
        files = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=True)
        for command, given in (
            (["tar", "-x"], files.stdout),
            (["scripts/setup", "--run"], None),  # it may need other packages
            (["cmake", "--preset", "release", "-DQUORATE_TESTS=OFF"], None),
            (["cmake", "--build", "--preset", "release", "--target", "quorate-server"], None),
        ):
            # Those releases were written for Debian's compiler, which their setup installs.
            subprocess.run(command, cwd=source, input=given, check=True, env={**os.environ, "CXX": "g++-12"})
    return binary


@contextlib.contextmanager
def working(nodes, clients):
    """Adds CLIENTS clients to the list, which work until the block ends."""
    added = [Client(len(clients) + number, nodes.nodes) for number in range(CLIENTS)]
    clients += added
    with LoadGenerator(added, lambda load_client: load_client.target.run_step(load_client)):
        yield
    for client in added:
        client.begin_anew()


def check_save(node):
    """A new node can save the cluster's keys, whichever releases the others run."""
    with node.connect() as connection:
        wait_until("a save", lambda: connection.call("SAVE") == b"OK", PATIENCE_S, details=node.log_tail)
    dump = pathlib.Path(node.directory, "dump.rdb").read_bytes()
    for client, number in itertools.product(range(CLIENTS), range(4)):
        assert f"client{client}:0:number{number}".encode() in dump


def upgrade(nodes, binary, options, clients, seconds):
    for node in nodes.nodes:
        time.sleep(seconds)
        node.stop()
        node.binary = str(binary)
        node.options += options
        node.start()
        nodes.wait_until_agreed()
        check_save(node)
        commands = sum(client.commands for client in clients)
        print(f"{commands} commands; the node at {node.port} is a new one", flush=True)
    time.sleep(seconds)


def check_refusal(nodes, binary, options):
    """A node does not upgrade while the others run with an older format, and can go on with its release."""
    node = nodes.nodes[0]
    node.stop()
    files = [path for path in pathlib.Path(node.directory).rglob("*") if path.is_file()]
    before = [path.read_bytes() for path in files]
    released, its_options = node.binary, node.options
    node.binary, node.options = str(binary), its_options + options
    with contextlib.suppress(server_module.ServerFailed):
        node.start()
    assert "No file was changed" in node.log() and "by stopping all nodes" in node.log(), node.log()
    assert files and before == [path.read_bytes() for path in files]
    node.binary, node.options = released, its_options
    node.start()
    nodes.wait_until_agreed()
    print("a node has refused to upgrade alone", flush=True)


def upgrade_with_full_stop(nodes, binary, options):
    nodes.stop()
    for node in nodes.nodes:
        node.binary = str(binary)
        node.options += options
    nodes.start()
    for node in nodes.nodes:
        check_save(node)
    print("all nodes are new ones", flush=True)


def take_back(nodes, binary, options, clients, seconds):
    """Upgrades all nodes under `hold-data-format`, and then returns them to their former server."""
    before = [(node.binary, list(node.options)) for node in nodes.nodes]
    upgrade(nodes, binary, [*options, ("hold-data-format", "yes")], clients, seconds)
    assert 0 not in terms(nodes)
    with nodes.connect() as connection:
        for move in ("CONFIG SET replicas 2", "CONFIG SET coordinators spread", "DYN.LEAVE"):
            assert "cannot change until all nodes run 0.15.0" in str(connection.call(*move.split())), move
    for node, (released, its_options) in zip(nodes.nodes, before):
        node.stop()
        node.binary, node.options = released, its_options
        node.start()
        nodes.wait_until_agreed()
        print(f"the node at {node.port} runs the released server again", flush=True)
        time.sleep(seconds)


def lift_hold(nodes):
    """Each node begins to write the new format while it runs, and keeps to it although its options still hold."""
    for node in nodes.nodes:
        with node.connect() as connection:
            assert connection.call("CONFIG", "SET", "hold-data-format", "no") == b"OK"
            assert isinstance(connection.call("CONFIG", "SET", "hold-data-format", "yes"), wire.ReplyError)
    for node in nodes.nodes:
        wait_until("the new format", lambda: node.info("quorum")["data_format"] == "13", PATIENCE_S)
    node.stop()
    node.start()
    nodes.wait_until_agreed()
    assert "hold-data-format has no effect" in node.log()


def check_automatic_colocation(nodes, is_off):
    """A cluster from before 0.14.0 with more nodes than replicas moves no key unless it is asked to."""
    expected = [b"auto-colocate", b"no" if is_off else b"yes"]
    for node in nodes.nodes:
        with node.connect() as connection:
            wait_until(str(expected), lambda: connection.call("CONFIG", "GET", "auto-colocate") == expected, PATIENCE_S)
            assert connection.call("DYN.COLOCATE", "LIST") == []


def placement(nodes):
    """The replicas of each range of slots."""
    with nodes.connect() as connection:
        ring = connection.call("DYN.RING")
    return [(first, last, sorted(replicas)) for first, last, replicas in ring[ring.index(b"ranges") + 1]]


def reduce_tokens(nodes):
    """Restarts one node after the other with `reduce-tokens`, and waits for its keys to move."""
    for node in nodes.nodes:
        before = placement(nodes)
        node.stop()
        node.options.append(("reduce-tokens", "yes"))
        node.start()
        wait_until("other tokens", lambda: placement(nodes) != before, 120, 0.2, node.log_tail)
        nodes.wait_until_up()
        print(f"the node at {node.port} has fewer tokens: {len(before)} ranges are now {len(placement(nodes))}")
    # Each node has four tokens, and the bounds on the loads split some of their ranges.
    assert len(placement(nodes)) <= 8 * len(nodes.nodes)


def terms(nodes):
    return {int(node.info("quorum").get("election_term", 0)) for node in nodes.nodes}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", maxsplit=1)[0])
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--commit", default="6c17db86", help="of the released server")
    parser.add_argument("--old", help="the binary of that commit, if it is built already")
    parser.add_argument("--seconds", type=float, default=3, help="between two restarts")
    parser.add_argument("--new-option", action="append", default=[], metavar="NAME=VALUE", help="of upgraded nodes")
    way = parser.add_mutually_exclusive_group()
    way.add_argument("--take-back", action="store_true", help="return once before the upgrade")
    way.add_argument("--full-stop", action="store_true", help="stop all nodes, and start all as new ones")
    parser.add_argument("--refuses", action="store_true", help="with --full-stop, try to upgrade one node first")
    parser.add_argument("--many-tokens", action="store_true", help="the release has 32 tokens for each node")
    parser.set_defaults(nodes=3)
    arguments = parser.parse_args()
    binary = arguments.server
    arguments.server = arguments.old or build(arguments.commit)
    with cluster.start_server(arguments, password=PASSWORD) as nodes:
        options = server_module.parse_options(arguments.new_option)
        clients, placed = [], placement(nodes)
        if arguments.full_stop:
            with working(nodes, clients):
                time.sleep(arguments.seconds)
            if arguments.refuses:
                check_refusal(nodes, binary, options)
            upgrade_with_full_stop(nodes, binary, options)
        with working(nodes, clients):
            if arguments.take_back:
                take_back(nodes, binary, options, clients, arguments.seconds)
                options.append(("hold-data-format", "yes"))
            if arguments.full_stop:
                time.sleep(arguments.seconds)
            else:
                upgrade(nodes, binary, options, clients, arguments.seconds)
            if arguments.take_back:
                lift_hold(nodes)
            if ("coordinators", "spread") not in options:
                wait_until("an election", lambda: 0 not in terms(nodes), PATIENCE_S, details=nodes.log_tail)
            if arguments.nodes > 3:
                assert placement(nodes) == placed, "the upgrade has moved keys"
            if arguments.many_tokens:
                reduce_tokens(nodes)
        check_automatic_colocation(nodes, is_off=arguments.many_tokens)
        failures = [failure for client in clients for failure in client.failures]
        for node in nodes.nodes:
            with node.connect() as connection:
                failures += [wrong for client in clients for wrong in client.check(connection)]
        doubts = sum(client.doubts for client in clients)
        restarts = len(nodes.nodes) * ((3 if arguments.take_back else 1) + arguments.many_tokens)
        if doubts > 2 * CLIENTS * restarts:  # each has one command under way at a time
            failures.append(f"{doubts} commands were in doubt")
        commands = sum(client.commands for client in clients)
        print(f"{commands} commands, {doubts} in doubt, {len(failures)} failures")
        print("\n".join(failures[:20]))
        if failures:
            print(nodes.log_tail())
        nodes.stop()
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
