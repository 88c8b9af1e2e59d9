"""A wall clock that a test can set, for servers that run under clock_shift.cc."""

import contextlib
import os
import pathlib
import struct
import tempfile


@contextlib.contextmanager
def shifted_clock(binary):
    """Yields a wrapper for servers, and a function that sets how many seconds their clocks are ahead."""
    library = pathlib.Path(binary).resolve().parent / "redis-compat" / "libclock_shift.so"
    with tempfile.NamedTemporaryFile() as file:
        file.truncate(8)
        wrapper = ["env", f"LD_PRELOAD={library}", f"QUORATE_CLOCK_SHIFT={file.name}"]
        yield wrapper, lambda seconds: os.pwrite(file.fileno(), struct.pack("q", seconds), 0)
