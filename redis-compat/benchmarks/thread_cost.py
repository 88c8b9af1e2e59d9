"""The group `threads` of peers_bench: the CPU per request of each thread of a saturated server.

A thread that limits a server never sleeps, and finds requests of many clients in each turn. With few cores no thread
gets into that state by itself. So each server is stopped with SIGSTOP while all connections send a request, and then
continued. The row `throughput` measures real rates instead, which needs more cores than there are threads.
"""

import argparse
import contextlib
import dataclasses
import os
import pathlib
import random
import signal
import ssl
import statistics
import tempfile
from collections.abc import Callable

from benchmarks import measure, peer_table
from benchmarks.application_loads import KEYS, VALUE, Command
from harness import authority, deployment, load, wire
from harness import server as server_module
from harness.server import Server

CONNECTIONS = 400
REQUESTS_PER_ROUND = 8000
PEER, ALONE, RELAYED = "peer", "alone", "relayed"
# The job's key is not declared, as in BullMQ's scripts. The queue stays empty.
JOB = """local id = redis.call('incr', KEYS[1])
redis.call('hset', ARGV[1] .. id, 'data', ARGV[2])
redis.call('lpush', KEYS[2], id)
redis.call('del', ARGV[1] .. redis.call('rpop', KEYS[2]))
return id"""


def some_key() -> bytes:
    key: bytes = load.key_name(random.randrange(KEYS))
    return key


@dataclasses.dataclass(frozen=True)
class Row:
    title: str
    request: Callable[[bytes], Command]  # gets the hash of JOB
    depth: int = 1
    has_tls: bool = False
    nodes: int = 1


def get(_: bytes) -> Command:
    return "GET", some_key()


def set_(_: bytes) -> Command:
    return "SET", some_key(), VALUE


SATURATED_ROWS = {
    "get-1": Row("GET `-P 1`", get),
    "set-1": Row("SET `-P 1`", set_),
    "get-16": Row("GET `-P 16`", get, depth=16),
    "mget": Row("MGET of ten keys", lambda _: ("MGET", *(some_key() for _ in range(10)))),
    "job": Row("A job's script", lambda script: ("EVALSHA", script, 2, "q:id", "q:wait", "q:job:", VALUE)),
    "get-tls": Row("GET `-P 1` with TLS", get, has_tls=True),
    "set-tls": Row("SET `-P 1` with TLS", set_, has_tls=True),
    "set-3": Row("SET `-P 1` on the coordinator of three", set_, nodes=3),
}
ROWS = (*SATURATED_ROWS, "throughput")


def cpu_ns(server: Server) -> tuple[int, int]:
    """Returns the CPU time of the thread that runs the commands, and that of all threads."""
    executing = total = 0
    for task in pathlib.Path(f"/proc/{server.process.pid}/task").iterdir():
        used = int((task / "schedstat").read_text().split()[0])
        total += used
        is_main = task.name == str(server.process.pid)
        if is_main if server.redis else (task / "comm").read_text().startswith("shard-"):
            executing += used
    return executing, total


def start_sides(
    stack: contextlib.ExitStack, arguments: argparse.Namespace, nodes: int, always_active: str
) -> dict[str, Server]:
    """Returns the node of each side that runs the writes, with its keys."""
    io_threads = ("io-threads", arguments.io_threads + 1)
    own = server_module.parse_options(arguments.option)
    sides = {
        PEER: (arguments.peer[0][1], [io_threads, *server_module.parse_options(arguments.peer_option)]),
        ALONE: (arguments.server, [("io-threads", 1), *own]),
        RELAYED: (arguments.server, [io_threads, ("io-threads-always-active", always_active), *own]),
    }
    servers = {}
    for name, (binary, options) in sides.items():
        started = deployment.start(stack, binary, nodes, options)
        measure.fill(started, KEYS, len(VALUE))
        measure.settle(started)
        servers[name] = max(started.nodes, key=lambda node: int(node.info("all").get("coordinated_slots", 0)))
    return servers


def connect_all(stack: contextlib.ExitStack, server: Server, has_tls: bool) -> list[wire.Connection]:
    if not has_tls:
        return [stack.enter_context(server.connect()) for _ in range(CONNECTIONS)]
    signer = authority.Authority(pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())), "authority")
    port = server_module.free_port()
    directives = [*signer.directives("server"), ("tls-auth-clients", "no"), ("tls-port", port)]
    with server.connect() as connection:
        if (reply := connection.call("CONFIG", "SET", *(word for pair in directives for word in pair))) != b"OK":
            raise server_module.ServerFailed(f"TLS cannot be switched on: {reply}")
    context = ssl.create_default_context(cafile=str(signer.certificate))
    connections = [stack.enter_context(wire.Connection(port)) for _ in range(CONNECTIONS)]
    for connection in connections:
        connection.socket = context.wrap_socket(connection.socket, server_hostname=server.host)
    return connections


def burst(server: Server, connections: list[wire.Connection], pipelines: list[bytes], depth: int) -> None:
    server.process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, server.process.pid, os.WSTOPPED)
        for connection, pipeline in zip(connections, pipelines):
            connection.send_raw(pipeline)
    finally:
        server.process.send_signal(signal.SIGCONT)
    # The last connection is served last, so this process sleeps instead of competing for a core.
    for connection in reversed(connections):
        for _ in range(depth):
            if isinstance(reply := connection.read(), wire.ReplyError):
                raise server_module.ServerFailed(reply)


def measure_row(servers: dict[str, Server], row: Row, rounds: int) -> None:
    with contextlib.ExitStack() as stack:
        connections = {name: connect_all(stack, server, row.has_tls) for name, server in servers.items()}
        (script,) = {of[0].call("SCRIPT", "LOAD", JOB) for of in connections.values()}

        def run_bursts(count: int) -> None:
            for _ in range(count):
                pipelines = [b"".join(wire.encode(*row.request(script)) for _ in range(row.depth))
                             for _ in range(CONNECTIONS)]
                for name, server in servers.items():
                    burst(server, connections[name], pipelines, row.depth)

        run_bursts(2)
        bursts = max(REQUESTS_PER_ROUND // (CONNECTIONS * row.depth), 4)
        executing: dict[str, list[float]] = {name: [] for name in servers}
        total: dict[str, list[float]] = {name: [] for name in servers}
        for _ in range(rounds):
            before = {name: cpu_ns(server) for name, server in servers.items()}
            run_bursts(bursts)
            for name, server in servers.items():
                for samples, now, then in zip((executing, total), cpu_ns(server), before[name]):
                    samples[name].append((now - then) / 1000 / (bursts * CONNECTIONS * row.depth))
    peer_table.print_row(
        row.title,
        *(f"{statistics.median(samples):.1f}" for samples in executing.values()),
        *(peer_table.spread(peer_table.ratios(executing[RELAYED], executing[other])) for other in (ALONE, PEER)),
        peer_table.spread(peer_table.ratios(total[RELAYED], total[ALONE])),
    )


def measure_throughput(arguments: argparse.Namespace) -> None:
    cores = len(os.sched_getaffinity(0))
    peer_table.print_head(f"requests/s on {cores} cores", arguments.peer[0][0], "no I/O threads", "I/O threads")
    client_threads = ("--threads", str(max(cores - arguments.io_threads - 1, 1)))
    arguments = argparse.Namespace(**vars(arguments) | {"keys": KEYS, "size": len(VALUE), "clients": CONNECTIONS})
    with contextlib.ExitStack() as stack:
        peer, *others = start_sides(stack, arguments, 1, always_active="no").items()
        servers = dict([(measure.YARDSTICK, peer[1]), *others])
        for name, depth in (("GET", 1), ("SET", 1), ("GET", 16)):
            case = measure.Case(name, depth, name.lower(), options=client_threads)
            samples = measure.in_turns(servers, case, arguments, pinned=False)
            rates = (f"{measure.median(of, 'requests_per_s'):,.0f}" for of in samples.values())
            peer_table.print_row(f"{name} `-P {depth}`", *rates)


def run(arguments: argparse.Namespace) -> int:
    """Prints the tables. Returns 0, because this group has no limits."""
    rows = [row for name, row in SATURATED_ROWS.items() if name in arguments.rows]
    if rows:
        peer = arguments.peer[0][0]
        peer_table.print_head("µs of CPU on the thread that runs the commands", peer, "no I/O threads", "I/O threads",
                              "ratio to none", f"ratio to {peer}", "all threads, ratio to none")
    for nodes in sorted({row.nodes for row in rows}):
        with contextlib.ExitStack() as stack:
            servers = start_sides(stack, arguments, nodes, always_active="yes")
            for row in rows:
                if row.nodes == nodes:
                    measure_row(servers, row, arguments.rounds)
    if "throughput" in arguments.rows:
        measure_throughput(arguments)
    return 0
