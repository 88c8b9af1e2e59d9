"""Links between nodes that take their time: a proxy before each node's cluster port.

Each node announces its proxy's port, so that everything other nodes send it, and what it answers,
goes through there. Every piece of bytes is held for a random time up to `delay_s`, or without
`jitter` for just that time, in both directions, and pieces stay in order, as on a real link. All
runs on one thread of its own.
"""

import asyncio
import random
import selectors
import threading

PIECE_BYTES = 1 << 16


class SlowLinks:
    """Proxies; add() one for each node before the nodes start."""

    def __init__(self, delay_s, seed=1, jitter=True):
        self._delay_s = delay_s
        self._random = random.Random(seed)
        self._jitter = jitter
        self._slow_ports, self._extra_s = set(), 0
        self._is_whole = asyncio.Event()
        self._is_whole.set()
        # The default selector, epoll, rounds every timeout up to a millisecond.
        self._loop = asyncio.SelectorEventLoop(None if jitter else selectors.SelectSelector())
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self.pieces = 0

    def add(self, port):
        """Returns the port of a proxy before `port`."""
        future = asyncio.run_coroutine_threadsafe(self._listen(port), self._loop)
        return future.result(timeout=10)

    def slow_down(self, ports, extra_s):
        """Adds `extra_s`, in each direction, on connections from or to one of `ports`. Replaces the
        previous call's choice."""
        self._slow_ports, self._extra_s = ports, extra_s

    def cut(self):
        """Holds back all bytes until heal(), as a partition does."""
        self._loop.call_soon_threadsafe(self._is_whole.clear)

    def heal(self):
        self._loop.call_soon_threadsafe(self._is_whole.set)

    def close(self):
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(timeout=10)

    async def _listen(self, port):
        async def connected(reader, writer):
            try:
                further, back = await asyncio.open_connection("127.0.0.1", port)
            except OSError:
                writer.close()
                return
            ends = {port, writer.get_extra_info("peername")[1]}
            await asyncio.gather(self._carry(reader, back, ends), self._carry(further, writer, ends))

        server = await asyncio.start_server(connected, "127.0.0.1", 0)
        return server.sockets[0].getsockname()[1]

    def _next_delay_s(self, ends):
        delay_s = self._random.uniform(0, self._delay_s) if self._jitter else self._delay_s
        return delay_s + (self._extra_s if ends & self._slow_ports else 0)

    async def _carry(self, reader, writer, ends):
        """One direction of a connection: pieces wait side by side and leave in order."""
        queue = asyncio.Queue(maxsize=4096)
        sender = asyncio.ensure_future(self._deliver(queue, writer))
        try:
            while piece := await reader.read(PIECE_BYTES):
                self.pieces += 1
                due = self._loop.time() + self._next_delay_s(ends)
                await queue.put((due, piece))
        except OSError:
            pass
        await queue.put((0, b""))
        await sender

    async def _deliver(self, queue, writer):
        try:
            while True:
                due, piece = await queue.get()
                if not piece:
                    break
                if (wait_s := due - self._loop.time()) > 0:
                    await asyncio.sleep(wait_s)
                await self._is_whole.wait()
                writer.write(piece)
                await writer.drain()
        except OSError:
            while (await queue.get())[1]:
                pass
        writer.close()
