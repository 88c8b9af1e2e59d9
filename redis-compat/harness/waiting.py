"""wait_until(), with which tests wait for a condition instead of sleeping for a fixed time.

A fixed sleep is too long on an idle machine and too short on a busy one. A test sleeps only where
the time itself is its subject: a time to live, a timeout, the length of a load or of an outage, or
the proof that something does not happen.
"""

import time
from collections.abc import Callable
from typing import TypeVar

Result = TypeVar("Result")


def wait_until(
    what: object,
    condition: Callable[[], Result],
    within_s: float = 30,
    pause_s: float = 0.02,
    details: Callable[[], object] | None = None,
) -> Result:
    """Calls `condition` every `pause_s` seconds until it returns a true value, and returns that value.

    After `within_s` seconds it raises an AssertionError that names `what` was awaited, followed by
    the result of `details`, such as the end of a server's log. Exceptions of `condition` pass through.
    """
    deadline = time.monotonic() + within_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {within_s} s: {what}" + (f"\n{details()}" if details else ""))
        time.sleep(pause_s)
    return result
