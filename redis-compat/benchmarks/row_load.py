"""RowLoad sends the rows of the table of all commands to one deployment, and measures the CPU of its processes."""

import contextlib
import itertools
import re
import time
from collections.abc import Callable, Iterator, Sequence

from benchmarks import application_cost, command_rows
from benchmarks.command_rows import Command, Row
from harness import wire
from harness.deployment import Deployment

INTERFACES = ("plain", "pipelined", "multi", "lua")
CONNECTIONS = 8
DEPTH = 16
ELEMENTS_PER_CONNECTION = 600  # Its keys have about so many together, but it has at most DEPTH keys.
FIRST_UNIQUE_NUMBER = 10_000_000
CATCH_UP_S = 0.02  # for the replicas, after the last reply
NOT_IN_MULTI = {"WATCH", "SSUBSCRIBE", "SUNSUBSCRIBE"}
# Calls the commands in ARGV, each of which follows the number of its words.
CALLER = """local at, reply = 1
while at <= #ARGV do
  local words = tonumber(ARGV[at])
  reply = redis.call(unpack(ARGV, at + 1, at + words))
  at = at + words + 1
end
return reply"""
VARIABLE = re.compile(r"\$(ID|I|M|U|V)\b")


class Refused(Exception):
    """A server has replied with an error."""


def checked(reply: object) -> object:
    for part in reply if isinstance(reply, list) else [reply]:
        if isinstance(part, wire.ReplyError):
            raise Refused(part)
    return reply


class RowLoad:
    """Clients connect to a follower, or to the primary of a Redis. Each has its own keys."""

    def __init__(self, stack: contextlib.ExitStack, servers: Deployment) -> None:
        self._servers = servers
        self._entry = application_cost.entries(servers)[-1]
        self._control = stack.enter_context(self._entry.connect(timeout_s=600))
        self._flags = command_rows.flags_by_command(self._control)
        self._caller = self._call("SCRIPT", "LOAD", CALLER)
        self._constants = {"$SCRIPT": command_rows.SCRIPT, "$SHA": self._call("SCRIPT", "LOAD", command_rows.SCRIPT),
                           "$EMPTY": ""}
        self._call("FUNCTION", "LOAD", command_rows.LIBRARY)
        self._loaded: tuple[str, int] | None = None  # the type and size of the keys, while they are unchanged

    def can_run(self, row: Row, interface: str) -> bool:
        """Whether the server has the row's commands, and allows them through that interface."""
        creates = (str(command[0]) for command in command_rows.value_of(row.kind, "k", 1))
        if not {*row.names, *creates} <= self._flags.keys():
            return False
        flags = set().union(*(self._flags[name] for name in row.names))
        if interface == "multi":
            return "no_multi" not in flags and not NOT_IN_MULTI & set(row.names)
        return interface != "lua" or "noscript" not in flags

    def cpu_us(self, row: Row, elements: int, interface: str, seconds: float) -> float:
        """Sends the row for so many seconds, and at least once. Returns the CPU time for each time."""
        self._load(row.kind, elements)
        if any("write" in self._flags[name] for name in row.names):
            self._loaded = None
        depth = 1 if interface == "plain" else DEPTH
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(self._entry.connect(timeout_s=600)) for _ in range(CONNECTIONS)]
            requests = [self._requests(row, elements, client, interface) for client in range(CONNECTIONS)]
            for connection in connections:
                connection.call("PING")
            before, deadline, sent = self._cpu_s(), time.monotonic() + seconds, 0
            while sent == 0 or time.monotonic() < deadline:
                batches = [list(itertools.chain(*itertools.islice(of, depth))) for of in requests]
                self._exchange(connections, batches, interface)
                sent += CONNECTIONS * depth
            time.sleep(CATCH_UP_S)
            used_s = self._cpu_s() - before
        return used_s / sent * 1e6

    @staticmethod
    def _exchange(connections: Sequence[wire.Connection], batches: list[list[Command]], interface: str) -> None:
        if interface == "multi":
            batches = [[("MULTI",), *batch, ("EXEC",)] for batch in batches]
        step = 1 if interface == "plain" else len(batches[0])
        for first in range(0, len(batches[0]), step):
            for connection, batch in zip(connections, batches):
                connection.send_raw(b"".join(wire.encode(*command) for command in batch[first:first + step]))
            for connection in connections:
                for _ in range(step):
                    checked(connection.read())

    def _requests(self, row: Row, elements: int, client: int, interface: str) -> Iterator[list[Command]]:
        template = [[self._filler(word) for word in words] for words in row.commands]
        for number, key in enumerate(itertools.cycle(self._keys(client, elements))):
            index = number * 7919 % elements
            values = {"I": str(index), "ID": str(index + 1), "M": f"m{index}", "U": str(FIRST_UNIQUE_NUMBER + number),
                      "V": f"{index:020}", "k": key, "new": f"{key}:new"}
            commands: list[Command] = [tuple(fill(values) for fill in words) for words in template]
            if interface == "lua":
                words = (word for command in commands for word in (len(command), *command))
                commands = [("EVALSHA", self._caller, 3, key, values["new"], "source", *words)]
            yield commands

    def _filler(self, word: str) -> Callable[[dict[str, str]], object]:
        if word in ("k", "new"):
            return lambda values: values[word]
        if VARIABLE.search(word):
            return lambda values: VARIABLE.sub(lambda found: values[found[1]], word)
        constant = self._constants.get(word, word)
        return lambda _: constant

    @staticmethod
    def _keys(client: int, elements: int) -> list[str]:
        return [f"key:{client}:{number}" for number in range(min(DEPTH, max(ELEMENTS_PER_CONNECTION // elements, 1)))]

    def _load(self, kind: str, elements: int) -> None:
        if self._loaded == (kind, elements):
            return
        self._call("FLUSHALL")
        for key in ("source", "template"):
            checked(self._control.pipeline(command_rows.value_of(kind, key, elements)))
        payload = self._call("DUMP", "template")
        keys = (key for client in range(CONNECTIONS) for key in self._keys(client, elements))
        checked(self._control.pipeline([("RESTORE", key, 0, payload) for key in keys]))
        self._constants["$S"] = command_rows.text_of(command_rows.BYTES_PER_ELEMENT * elements, 1)
        self._constants["$DUMP"] = self._call("DUMP", "source")
        if scan := {"filter": "BF.SCANDUMP", "cuckoo": "CF.SCANDUMP"}.get(kind):
            self._constants["$HEADER"] = self._control.call(scan, "source", 0)[1]
        self._loaded = kind, elements
        time.sleep(CATCH_UP_S)

    def _call(self, *command: object) -> object:
        return checked(self._control.call(*command))

    def _cpu_s(self) -> float:
        """Reads the CPU clocks of the processes, because /proc counts only hundredths of a second."""
        return sum(time.clock_gettime(~node.process.pid << 3 | 2) for node in self._servers.nodes)
