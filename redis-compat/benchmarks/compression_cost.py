"""The group `compression` of peers_bench: what compression saves and costs, for generated sessions and documents."""

import argparse
import base64
import contextlib
import json
import random
import time
from collections.abc import Sequence
from typing import Any

from benchmarks import measure
from benchmarks.memory_cost import PAGES_RETURN_S
from benchmarks.peer_table import PeerTable, field
from harness import deployment, wire
from harness.server import Server, ServerFailed, parse_options

ROWS = ("rest", "cache")
SESSION_BYTES = 423
SESSION_PREFIX = "sess:Qm9vdHN0cmFwcGVkS2V5"  # With twelve digits it is as long as the keys of express.
SESSIONS_PER_CACHE_MB = 6000  # more than fit
PER_PIPELINE = 1000
MIB = 1 << 20
WORDS = """able basic bright cable carbon classic compact cotton daily deluxe desk electric family
    fast flexible frame garden glass green handy home kitchen lamp large leather light linen metal
    mini modern natural office outdoor paper plain portable quiet round silver simple smart soft
    solid sport steel strong table travel warm water white wide wireless wooden""".split()
NAMES = "anna ben carla david elena felix greta hugo ines jonas kim lena marco nina omar".split()


def compact(document: object) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def moment(chance: random.Random) -> str:
    seconds = 1_790_000_000 + chance.randrange(86_400)
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{seconds % 1000:03}Z"


def session(chance: random.Random) -> bytes:
    """Returns a session as express-session writes it, with passport and csurf."""
    name = chance.choice(NAMES)
    cookie = {"originalMaxAge": 86400000, "expires": moment(chance), "secure": True}
    user = {
        "id": f"{chance.getrandbits(96):024x}",
        "email": f"{name}{chance.randrange(10_000)}@example.com",
        "name": name.title(),
        "roles": chance.choice((["customer"], ["customer", "editor"])),
    }
    document: dict[str, Any] = {
        "cookie": cookie | {"httpOnly": True, "path": "/", "sameSite": "lax"},
        "passport": {"user": user},
        "csrfSecret": base64.urlsafe_b64encode(chance.randbytes(18)).decode(),
        "cart": [{"sku": chance.randrange(100_000), "quantity": chance.randrange(1, 4)}],
        "flash": {},
        "returnTo": "/callback?code=",
    }
    missing = max(SESSION_BYTES - len(compact(document)), 0)
    document["returnTo"] += base64.urlsafe_b64encode(chance.randbytes(missing)).decode()[:missing]
    return compact(document)


def product(chance: random.Random) -> bytes:
    def words(count: int) -> str:
        return " ".join(chance.choices(WORDS, k=count))

    variants = [
        {"sku": chance.randrange(10**8), "colour": words(1), "inStock": chance.randrange(500)}
        for _ in range(4)
    ]
    images = [f"https://cdn.example.com/p/{chance.getrandbits(64):016x}.webp" for _ in range(2)]
    return compact(
        {
            "id": f"{chance.getrandbits(96):024x}",
            "title": words(4).title(),
            "description": words(40),
            "price": {"amount": chance.randrange(100_000) / 100, "currency": "EUR"},
            "categories": words(3).split(),
            "variants": variants,
            "images": images,
            "rating": {"average": chance.randrange(10, 50) / 10, "count": chance.randrange(2000)},
            "updatedAt": moment(chance),
        }
    )


def write(server: Server, prefix: str, values: Sequence[bytes], count: int) -> None:
    with server.connect(timeout_s=600) as connection:
        for first in range(0, count, PER_PIPELINE):
            numbers = range(first, min(first + PER_PIPELINE, count))
            commands = (("SET", f"{prefix}{n:012}", values[n % len(values)]) for n in numbers)
            connection.send_raw(b"".join(wire.encode(*command) for command in commands))
            if connection.read_exactly(5 * len(numbers)) != b"+OK\r\n" * len(numbers):
                raise ServerFailed("a SET was refused")


def rest_rows(arguments: argparse.Namespace, sessions: Sequence[bytes], products: Sequence[bytes]) -> None:
    """The subject compresses every idle value, and a further peer is the same server without compression."""
    arguments = argparse.Namespace(**vars(arguments) | {"size": SESSION_BYTES})
    table = PeerTable("with `value-compression yes`", arguments, ["Quorate without"])
    with contextlib.ExitStack() as stack:

        def start(binary: str, options: deployment.Options) -> Server:
            server: Server = stack.enter_context(Server(binary, options=options, core=measure.SERVER_CORE))
            write(server, SESSION_PREFIX, sessions, len(sessions))
            write(server, "product:", products, len(products))
            measure.wait_for_compression(server)
            return server

        servers = {name: start(*side) for name, side in deployment.sides(arguments).items() if name != measure.SUBJECT}
        for name, mode in (("without", "no"), (measure.SUBJECT, "yes")):
            servers[name] = start(arguments.server, [("value-compression", mode), *parse_options(arguments.option)])
        time.sleep(PAGES_RETURN_S)
        table.compare("anonymous memory, MiB", {name: [of.anonymous_bytes() / MIB] for name, of in servers.items()}, 0)
        for depth in (1, 16):
            case = measure.Case("GET", depth, command=("GET", SESSION_PREFIX + "__rand_int__"))
            samples = measure.in_turns(servers, case, arguments)
            table.compare(f"GET `-P {depth}`, µs of CPU", field(samples, "cpu_us"), 2)
            table.compare(f"GET `-P {depth}`, p99 in ms", field(samples, "p99_ms"), 1)


def cache_rows(arguments: argparse.Namespace, sessions: Sequence[bytes]) -> None:
    table = PeerTable(f"a full cache of {arguments.maxmemory_mb} MiB", arguments)
    kept, memory = {}, {}
    with contextlib.ExitStack() as stack:
        for name, server in deployment.lone_servers(stack, arguments, deployment.cache_options(arguments)).items():
            write(server, SESSION_PREFIX, sessions, SESSIONS_PER_CACHE_MB * arguments.maxmemory_mb)
            memory[name] = [server.anonymous_bytes() / MIB]
            with server.connect() as connection:
                kept[name] = [connection.call("DBSIZE")]
    table.compare("sessions kept", kept, 0)
    table.compare("anonymous memory, MiB", memory, 0)


def run(arguments: argparse.Namespace) -> int:
    """Prints the tables. Returns 0, because this group has no limits."""
    chance = random.Random(1)
    sessions = [session(chance) for _ in range(arguments.keys)]
    if "rest" in arguments.rows:
        rest_rows(arguments, sessions, [product(chance) for _ in range(arguments.keys // 10)])
    if "cache" in arguments.rows:
        cache_rows(arguments, sessions)
    return 0
