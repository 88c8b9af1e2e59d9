#!/usr/bin/env python3
"""Keys of all types move from a Redis or Valkey to the server under test, or back, while 5,000
commands a second change them. The link is cut ten times; meanwhile the source restarts, and a node
of a cluster is killed. In the end every value, consumer group and time to live must be equal.

--peer names the other server, --back has it replicate the one under test.
"""

import argparse
import contextlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import cluster
from harness import server as server_module
from harness.load_generator import LoadGenerator, OnDisconnect
from harness.replication_case import info
from harness.sample_keys import some_commands
from harness.waiting import wait_until

CUTS = 10
BETWEEN_CUTS_S = 2
WRITERS = 4
COMMANDS_PER_SECOND = 5000
DATABASES = 4
AT_A_TIME = 2000
EXPIRES_SOON_MS = 60_000  # what does is left out: it may go while it is read
WITHIN_S = 120
LAG_MAX_S = 30


def one_key(number):
    """The command that makes it."""
    choices = (
        ("RPUSH", f"list:{number}", 1, 2, number),
        ("SADD", f"set:{number}", 1, 2, f"m{number}"),
        ("HSET", f"hash:{number}", "f", number, "g", 2),
        ("ZADD", f"sorted:{number}", number, "a", 2.5, "b"),
        ("XADD", f"stream:{number}", "*", "f", number),
    )
    return choices[number // 2 % 5] if number % 2 else ("SET", f"string:{number}", "v" * 100)


def change(number):
    """A command that changes what one_key() has made."""
    command, name, *_ = one_key(number)
    return {
        "SET": ("SET", name, number, "EX", 9000),
        "RPUSH": ("LPUSH", name, number),
        "SADD": ("SADD", name, "more"),
        "HSET": ("HINCRBY", name, "f", 1),
        "ZADD": ("ZINCRBY", name, 1, "a"),
        "XADD": ("XADD", name, "*", "more", 1),
    }[command]


def fill(server, keys):
    with server.connect() as connection:
        for begin in range(0, keys, AT_A_TIME):
            connection.pipeline([one_key(i) for i in range(begin, min(keys, begin + AT_A_TIME))])


class Writers(LoadGenerator):
    """Change the source at a steady rate until the end of the block."""

    def __init__(self, nodes, keys):
        targets = [nodes[number % len(nodes)] for number in range(WRITERS)]
        super().__init__(targets, self._write, on_disconnect=OnDisconnect.RECONNECT)
        self.commands = [0] * WRITERS
        self._keys = keys
        self._due = [time.monotonic()] * WRITERS

    def _write(self, client):
        commands = [change(client.random.randrange(self._keys))]
        for _ in range(12):
            commands += some_commands(client.random)
        client.connection.pipeline(commands)
        self.commands[client.number] += len(commands)
        due = max(self._due[client.number] + len(commands) * WRITERS / COMMANDS_PER_SECOND, time.monotonic() - 1)
        self._due[client.number] = due
        time.sleep(max(0, due - time.monotonic()))


def comparable(kind, value):
    """The value of a key in an order that does not depend on the server."""
    if kind == b"set":
        return sorted(value)
    if kind == b"hash":
        return dict(zip(value[::2], value[1::2]))
    if kind == b"zset":
        return list(zip(value[::2], map(float, value[1::2])))
    return value


def groups_of(connection, stream):
    """What a replica of Redis knows of them, too."""
    groups = [dict(zip(of[::2], of[1::2])) for of in connection.call("XINFO", "GROUPS", stream)]
    return [(of[b"name"], of[b"pending"], of[b"last-delivered-id"]) for of in groups]


READS = {
    b"string": ("GET",),
    b"list": ("LRANGE", 0, -1),
    b"set": ("SMEMBERS",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    b"hash": ("HGETALL",),
    b"stream": ("XRANGE", "-", "+"),
    b"none": ("EXISTS",),
}


def contents(server):
    """By database and name: what is there, and the second in which it expires."""
    found = {}
    with server.connect(timeout_s=WITHIN_S) as connection:
        for database in range(DATABASES):
            connection.call("SELECT", database)
            names = connection.call("KEYS", "*")
            for begin in range(0, len(names), AT_A_TIME):
                some = names[begin : begin + AT_A_TIME]
                left_ms = connection.pipeline([("PTTL", name) for name in some])
                now_ms = time.time() * 1000
                kinds = connection.pipeline([("TYPE", name) for name in some])
                values = connection.pipeline(
                    [(READS[kind][0], name, *READS[kind][1:]) for name, kind in zip(some, kinds)]
                )
                for name, kind, value, left in zip(some, kinds, values, left_ms):
                    if left != -1 and left < EXPIRES_SOON_MS:
                        continue
                    groups = groups_of(connection, name) if kind == b"stream" else None
                    expires = -1 if left == -1 else round((now_ms + left) / 1000)
                    found[database, name] = (comparable(kind, value), groups), expires
    return found


def differences(one, other, later_s):
    """`later_s`: by how much the other's keys may outlive those of the one."""
    nothing = (None, -1)
    pairs = {key: (one.get(key, nothing), other.get(key, nothing)) for key in one.keys() | other}
    return {
        key: pair
        for key, pair in pairs.items()
        if pair[0][0] != pair[1][0] or not -1 <= pair[1][1] - pair[0][1] <= later_s
    }


def is_linked(replica):
    with contextlib.suppress(OSError), replica.connect() as connection:
        return info(connection).get("master_link_status") == "up"
    return False


def wait_until_linked(replica):
    """Returns after how many seconds."""
    begin = time.monotonic()
    wait_until("the replica is linked", lambda: is_linked(replica), WITHIN_S, details=replica.log_tail)
    return time.monotonic() - begin


def is_caught_up(source, replica):
    with source.connect() as connection:
        connection.call("SET", "last", time.monotonic())
        wanted = connection.call("GET", "last")
        connection.call("WAIT", 1, 1000)
    with replica.connect() as connection:
        return connection.call("GET", "last") == wanted


def trouble(source, nodes):
    """Cuts the link; in the middle the source restarts, and a node of a cluster dies."""
    for cut in range(CUTS):
        time.sleep(BETWEEN_CUTS_S)
        with contextlib.suppress(OSError), source.connect() as connection:
            connection.call("CLIENT", "KILL", "TYPE", "replica")
        if cut == CUTS // 2:
            source.stop()
            source.start()
        if cut == CUTS // 2 + 2 and len(nodes) > 1:
            nodes[-1].kill()
            time.sleep(BETWEEN_CUTS_S)
            nodes[-1].start()


def migrate(own, peer, arguments):
    """Returns how much differs in the end."""
    nodes = own.nodes if arguments.nodes > 1 else [own]
    source, replica = (nodes[0], peer) if arguments.back else (peer, nodes[-1])
    fill(source, arguments.keys)
    with Writers(nodes[:2] if arguments.back else [peer], arguments.keys) as writers:
        time.sleep(1)
        with replica.connect() as connection:
            connection.call("REPLICAOF", source.host, source.port)
        print(f"all keys came in {wait_until_linked(replica):.1f} s", flush=True)
        trouble(source, nodes)
    wait_until_linked(replica)
    deadline = time.monotonic() + WITHIN_S
    while not is_caught_up(source, replica):
        if time.monotonic() > deadline:
            raise server_module.ServerFailed(f"it did not catch up:\n{replica.log_tail()}")
    # Of a cluster another node than the one that followed at first is asked.
    there, here = contents(source), contents(replica if arguments.back else nodes[0])
    # Redis 6.0 sends times to live as they were given, so they begin when the replica gets them.
    relative = not arguments.back and server_module.redis_version(arguments.peer) < 7
    different = differences(there, here, LAG_MAX_S if relative else 1)
    for key, pair in list(different.items())[:5]:
        print("DIFFERENT:", key, *(str(of)[:300] for of in pair), sep="\n  ")
    print(f"{sum(writers.commands)} commands, {len(there)} keys, {len(different)} different")
    return len(different) if len(there) >= arguments.keys else -1


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cluster.add_cluster_arguments(parser)
    parser.add_argument("--peer", default="redis-server", help="a Redis or Valkey")
    parser.add_argument("--back", action="store_true")
    parser.add_argument("--keys", type=int, default=1_000_000)
    arguments = parser.parse_args()
    arguments.option.append("repl-backlog-size=256mb")
    options = [("repl-backlog-size", "256mb"), ("repl-diskless-sync-delay", 0)]
    with (
        cluster.start_server(arguments) as own,
        server_module.Server(arguments.peer, options=options) as peer,
    ):
        return 1 if migrate(own, peer, arguments) else 0


if __name__ == "__main__":
    sys.exit(main())
