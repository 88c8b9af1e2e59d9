"""Regions of real servers on loopback, for tests and benchmarks.

Each region is behind a `Balancer`, a proxy that stands for its load balancer and for the network that leads to it.
"""

import asyncio
import itertools
import subprocess
import threading
import time
from typing import Any

from harness import cluster
from harness import server as server_module
from harness.replication_case import as_map
from harness.waiting import wait_until

PIECE_BYTES = 1 << 18


class Balancer:
    """Passes connections to the ports in turn. The attributes may be changed at any time."""

    def __init__(self, ports: list[int]) -> None:
        self.port: int = server_module.free_port()
        self.ports = ports
        self.round_trip_s = 0.0
        self.bytes_per_s = 0  # of each connection and direction; 0 is unlimited
        self.bytes = 0
        self._is_cut = False
        self._turns = itertools.count()
        self._writers: set[asyncio.StreamWriter] = set()
        self._loop = asyncio.new_event_loop()
        self._listener = self._loop.run_until_complete(asyncio.start_server(self._serve, "127.0.0.1", self.port))
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def cut(self) -> None:
        async def abort() -> None:
            self._is_cut = True
            for writer in self._writers:
                writer.transport.abort()

        asyncio.run_coroutine_threadsafe(abort(), self._loop).result(10)

    def heal(self) -> None:
        self._is_cut = False

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._listener.close)
        self.cut()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers = {writer}
        try:
            if not self._is_cut:
                port = self.ports[next(self._turns) % len(self.ports)]
                replies, onward = await asyncio.open_connection("127.0.0.1", port)
                writers.add(onward)
                self._writers |= writers
                await asyncio.gather(self._carry(reader, onward), self._carry(replies, writer), return_exceptions=True)
        except OSError:
            pass
        self._writers -= writers
        for each in writers:
            each.close()

    async def _carry(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        def deliver(piece: bytes) -> None:
            if not writer.is_closing():
                writer.write(piece)

        due = 0.0
        try:
            while (piece := await reader.read(PIECE_BYTES)) and not self._is_cut:
                self.bytes += len(piece)
                due = max(due + 1e-6, self._loop.time() + self.round_trip_s / 2)
                self._loop.call_at(due, deliver, piece)
                if self.bytes_per_s:
                    await asyncio.sleep(len(piece) / self.bytes_per_s)
            await asyncio.sleep(due + 1e-3 - self._loop.time())
        finally:
            writer.close()


class Region:
    """A running cluster or lone node. Further arguments are those of `server.Server`."""

    def __init__(self, binary: str, name: str, nodes: int = 1, **arguments: Any) -> None:
        self.name = name
        self.cluster = cluster.Cluster(binary, nodes=nodes, **arguments).__enter__()
        self.nodes: list[Any] = self.cluster.nodes
        self.balancer = Balancer([node.port for node in self.nodes])

    def close(self) -> None:
        self.balancer.close()
        self.cluster.close()

    def node(self) -> Any:
        return next(node for node in self.nodes if node.running())

    def connect(self) -> Any:
        for node in self.nodes:
            if node.running():
                return node.connect()
        raise ConnectionRefusedError(f"no node of {self.name} runs")

    def call(self, *words: Any) -> Any:
        with self.connect() as connection:
            return connection.call(*words)

    def link_to(self, other: "Region", prefix: str = "redis://") -> None:
        """Sets the directives by CONFIG SET, and for later starts."""
        options = [("region", self.name), ("region-link", f"{other.name} {prefix}127.0.0.1:{other.balancer.port}")]
        for node in self.nodes:
            node.options = [option for option in node.options if not option[0].startswith("region")] + options
        reply = self.call("CONFIG", "SET", *itertools.chain(*options))
        assert reply == b"OK", reply

    def link(self) -> dict[str, Any]:
        """What DYN.REGIONS says about the only link."""
        return as_map(as_map(self.call("DYN.REGIONS"))["links"][0])

    def cpu_s(self) -> float:
        return float(sum(node.cpu_s() for node in self.nodes))


def wait_until_in_sync(*regions: Region, within_s: float = 60) -> None:
    def in_sync() -> bool:
        links = (region.link() for region in regions)
        return all(of["state"] == "up" and of["queued-bytes"] == 0 for of in links)

    time.sleep(0.01)  # Changes are collected before they are queued.
    wait_until("the regions are in sync", in_sync, within_s,
               details=lambda: "\n".join(f"{region.link()}\n{region.cluster.log_tail(8)}" for region in regions))


def link(one: Region, other: Region, round_trip_s: float = 0, within_s: float = 60) -> None:
    for source, target in ((one, other), (other, one)):
        target.balancer.round_trip_s = round_trip_s
        source.link_to(target)
    wait_until_in_sync(one, other, within_s=within_s)


def cut(*regions: Region) -> None:
    for region in regions:
        region.balancer.cut()
    wait_until("the links are down", lambda: all(region.link()["state"] == "down" for region in regions))


def heal(*regions: Region, within_s: float = 60) -> None:
    for region in regions:
        region.balancer.heal()
    wait_until_in_sync(*regions, within_s=within_s)


def differences(one: Any, other: Any) -> str:
    """Compares all keys of two servers, of which the first is a Quorate. The result is empty if they are equal."""
    command = [one.binary, "--compare", f"redis://127.0.0.1:{other.port}", "--port", str(one.port)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    return "" if done.returncode == 0 else done.stdout + done.stderr
