"""An application that uses a cache: it GETs a key, and SETs the key if that was a miss.

Keys are chosen by random()**4, so a tenth of the keys gets 56 % of the lookups. Values are random bytes,
which no server can compress.
"""

import contextlib
import dataclasses
import functools
import random
import time

from harness import load, wire
from harness.deployment import Deployment

VALUE_BYTES = 3000
PIPELINE = 16
POOL_BYTES = 32 << 20
HIT = b"$%d\r\n" % VALUE_BYTES
MISS = b"$-1\r\n"


@functools.cache
def _pool() -> bytes:
    return random.Random(1).randbytes(POOL_BYTES)


def random_value(number: int, size: int = VALUE_BYTES) -> bytes:
    """Incompressible bytes for the key with this number."""
    start = number * 7_368_787 % (POOL_BYTES - size)
    return _pool()[start : start + size]


@dataclasses.dataclass
class Run:
    """What a number of lookups came to."""

    lookups: int = 0
    misses: int = 0
    seconds: float = 0

    @property
    def requests(self) -> int:
        return self.lookups + self.misses


def run(deployment: Deployment, keys: int, lookups: int, clients: int, seed: int, rate: float | None = None) -> Run:
    """Makes at least `lookups` lookups, `rate` a second or as fast as possible. The connections are spread
    over all nodes that accept writes, and each has up to PIPELINE requests in flight."""
    chance = random.Random(seed)
    nodes = deployment.writable_nodes()
    result = Run()
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(nodes[number % len(nodes)].connect()) for number in range(clients)]
        began = time.monotonic()
        while result.lookups < lookups:
            batches = [[int(chance.random() ** 4 * keys) for _ in range(PIPELINE)] for _ in connections]
            for connection, batch in zip(connections, batches):
                connection.send_raw(b"".join(map(load.get_request, batch)))
            misses = [_set_misses(connection, batch) for connection, batch in zip(connections, batches)]
            for connection, count in zip(connections, misses):
                load.expect_ok(connection, count)
            result.lookups += PIPELINE * clients
            result.misses += sum(misses)
            if rate:
                time.sleep(max(0, began + result.lookups / rate - time.monotonic()))
        result.seconds = time.monotonic() - began
    return result


def _set_misses(connection: wire.Connection, batch: list[int]) -> int:
    """Reads the replies to the GETs of `batch`, and sends a SET for each miss. Returns the number of SETs."""
    sets = []
    for number in batch:
        line = connection.read_line()
        if line == HIT:
            connection.read_exactly(VALUE_BYTES + 2)
        elif line == MISS:
            sets.append(load.set_request(load.key_name(number), random_value(number)))
        else:
            raise wire.ProtocolBroken(f"GET answered {line!r}")
    if sets:
        connection.send_raw(b"".join(sets))
    return len(sets)
