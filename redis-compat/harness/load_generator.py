"""LoadGenerator runs clients in the background of a test or benchmark, each in its own thread.

    with LoadGenerator(nodes, lambda client: client.connection.call("INCR", f"n{client.number}")) as load:
        load.wait_for_writes()
        ...

An exception in a client is raised again by the next wait, and at the end of the block.
"""

import enum
import random
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any, Self

from harness.waiting import wait_until

RECONNECT_AFTER_S = 0.05


class OnDisconnect(enum.Enum):
    """What a client does after an OSError, such as a refused or closed connection or a timeout."""

    FAIL = enum.auto()
    STOP = enum.auto()
    RECONNECT = enum.auto()


class LoadClient:
    """The state of one client. `rounds` counts the steps that have returned."""

    def __init__(self, number: int, target: Any, seed: float) -> None:
        self.number = number
        self.target = target
        self.random = random.Random(seed + number)
        self.rounds = 0
        self.longest_round_s = 0.0
        self.has_stopped = False
        self._connection: Any = None

    @property
    def connection(self) -> Any:
        """The result of the target's connect(), which is called at the first use and after disconnect()."""
        if self._connection is None:
            self._connection = self.target.connect()
        return self._connection

    def disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def stop(self) -> None:
        """Makes the current step this client's last one."""
        self.has_stopped = True


class LoadGenerator:
    """Has one client for each target, which is usually a server. Each repeats `step` until the `with` block ends,
    and pauses for `pause_s` before each round."""

    def __init__(
        self,
        targets: Iterable[Any],
        step: Callable[[LoadClient], object],
        pause_s: float = 0,
        on_disconnect: OnDisconnect = OnDisconnect.FAIL,
        seed: float = 0,
    ) -> None:
        self.clients = [LoadClient(number, target, seed) for number, target in enumerate(targets)]
        self._step = step
        self._pause_s = pause_s
        self._on_disconnect = on_disconnect
        self._exceptions: list[Exception] = []
        self._ended = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=[client], daemon=True) for client in self.clients]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        for thread in self._threads:
            thread.join()
        self._raise_first_exception()

    @property
    def rounds(self) -> int:
        return sum(client.rounds for client in self.clients)

    @property
    def longest_round_s(self) -> float:
        return max((client.longest_round_s for client in self.clients), default=0)

    def wait_until(self, what: str, condition: Callable[[], object], within_s: float = 30, **arguments: Any) -> None:
        """Like waiting.wait_until(), but fails as soon as a client has."""

        def holds() -> object:
            self._raise_first_exception()
            return condition()

        wait_until(what, holds, within_s, **arguments)

    def wait_for_writes(self, rounds: int = 100, within_s: float = 60) -> None:
        """Waits until the clients together have completed that many more rounds."""
        wanted = self.rounds + rounds
        self.wait_until("more writes", lambda: self.rounds >= wanted, within_s)

    def wait_until_stopped(self) -> None:
        self.wait_until("the clients stop", lambda: all(client.has_stopped for client in self.clients))

    def _raise_first_exception(self) -> None:
        if self._exceptions:
            raise self._exceptions[0]

    def _run(self, client: LoadClient) -> None:
        try:
            while not client.has_stopped and not self._ended.wait(self._pause_s):
                self._run_round(client)
        except Exception as error:
            error.add_note(f"in client {client.number} of the load generator")
            self._exceptions.append(error)
        finally:
            client.disconnect()

    def _run_round(self, client: LoadClient) -> None:
        began = time.monotonic()
        try:
            self._step(client)
        except OSError:
            if self._on_disconnect is OnDisconnect.FAIL:
                raise
            client.disconnect()
            if self._on_disconnect is OnDisconnect.STOP:
                client.stop()
            else:
                self._ended.wait(RECONNECT_AFTER_S)
        else:
            client.longest_round_s = max(client.longest_round_s, time.monotonic() - began)
            client.rounds += 1
