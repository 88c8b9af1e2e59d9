"""The group `cpu` of peers_bench: CPU per request and throughput of a lone node, for many commands.

The servers share one core, on which they take turns, and redis-benchmark has the other.
"""

import argparse
import contextlib
from collections.abc import Iterator, Mapping

from benchmarks import measure
from benchmarks.measure import Case
from benchmarks.peer_table import PeerTable, field
from harness import deployment
from harness.server import Server

ROWS = ("strings", "types", "families", "scripts")
DEFAULT_ROWS = ("strings", "types")
DEPTH = 16
KEY = "key:__rand_int__"
# The rows that fill a collection come before those that read or empty it.
FAMILIES: dict[str, str | tuple[str, ...]] = {
    "RPUSH": "rpush",
    "LRANGE of 100": ("LRANGE", "mylist", "0", "99"),
    "LPOP": "lpop",
    "SADD": "sadd",
    "SPOP": "spop",
    "ZPOPMIN": "zpopmin",
    "HGET": ("HGET", "myhash", "element:__rand_int__"),
    "XADD": ("XADD", "mystream", "MAXLEN", "~", "10000", "*", "field", "value"),
    "MSET of ten keys": "mset",
    "MGET of ten keys": ("MGET", *(KEY,) * 10),
}
SCRIPTS = {
    "a script with one GET": "return redis.call('GET', KEYS[1])",
    "a script with ten INCRs": "for i = 1, 10 do redis.call('INCR', KEYS[1]) end",
    "a script with 10,000 additions": "local sum = 0 for i = 1, 10000 do sum = sum + i end return sum",
    "a script that uses cjson": """return cjson.encode(cjson.decode('{"id": 7, "tags": ["a", "b"]}'))""",
}


def load_script(servers: Mapping[str, Server], code: str) -> str:
    for server in servers.values():
        with server.connect() as connection:
            digest: bytes = connection.call("SCRIPT", "LOAD", code)
    return digest.decode()


def cases(servers: Mapping[str, Server], arguments: argparse.Namespace) -> Iterator[Case]:
    if "strings" in arguments.rows:
        yield from (Case(name, depth, name.lower()) for name in ("GET", "SET") for depth in arguments.pipelines)
    if {"types", "families"} & set(arguments.rows):
        yield from (Case(name, DEPTH, name.lower()) for name in ("HSET", "ZADD", "LPUSH", "INCR"))
    if "families" in arguments.rows:
        for name, load in FAMILIES.items():
            yield Case(name, DEPTH, load) if isinstance(load, str) else Case(name, DEPTH, command=load)
    if "scripts" in arguments.rows:
        for name, code in SCRIPTS.items():
            yield Case(name, DEPTH, command=("EVALSHA", load_script(servers, code), "1", "key"))


def run(arguments: argparse.Namespace) -> int:
    """Prints the table. Returns 0, because this group has no limits."""
    table = PeerTable("one node", arguments)
    with contextlib.ExitStack() as stack:
        servers = deployment.lone_servers(stack, arguments, core=measure.SERVER_CORE)
        for server in servers.values():
            measure.fill(server, arguments.keys, arguments.size)
            measure.settle(server)
        for case in cases(servers, arguments):
            samples = measure.in_turns(servers, case, arguments)
            title = f"{case.name} `-P {case.pipeline}`"
            table.compare(f"{title}, µs of CPU", field(samples, "cpu_us"), 2)
            table.compare(f"{title}, requests/s", field(samples, "requests_per_s"), 0)
    return 0
