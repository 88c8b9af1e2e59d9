"""The disk of a server that runs under faulty_disk.cc. It can hang, fail and lose power."""

import contextlib
import enum
import pathlib
import random
import uuid
from collections.abc import Iterator

from harness.server import Server


class Fault(enum.IntEnum):
    NONE = 0
    HANGING_WRITES = 1
    HANGING_SYNCS = 2
    FAILING_SYNCS = 3


class FaultyDisk:
    def __init__(self, node: Server) -> None:
        """The node uses this disk from its next start on."""
        self._data = pathlib.Path(node.directory)
        self._notes = self._data.with_name("disk")
        self._notes.mkdir()
        (self._notes / "fault").write_bytes(bytes([Fault.NONE]))
        self._reboot()
        library = pathlib.Path(node.binary).resolve().parent / "redis-compat" / "libfaulty_disk.so"
        if not library.exists():  # The loader would only warn, and lose_power() would erase synced writes.
            raise FileNotFoundError(library)
        node.wrapper += ["env", f"LD_PRELOAD={library}", f"QUORATE_DISK={self._notes}"]

    def _reboot(self) -> None:
        (self._notes / "boot_id").write_text(f"{uuid.uuid4()}\n")

    def set_fault(self, fault: Fault) -> None:
        with open(self._notes / "fault", "r+b") as file:
            file.write(bytes([fault]))

    @contextlib.contextmanager
    def fault(self, fault: Fault) -> Iterator[None]:
        self.set_fault(fault)
        try:
            yield
        finally:
            self.set_fault(Fault.NONE)

    def lose_power(self, choices: random.Random | None = None) -> None:
        self.detach(choices)
        self._reboot()

    def detach(self, choices: random.Random | None = None) -> None:
        """Erases what the killed server has not synced in its journal. With `choices`, a part of that may survive."""
        journals = list(self._data.rglob("*.qj"))
        last_start = max(map(_start_of, journals))
        for journal in (path for path in journals if _start_of(path) == last_start):
            note = self._notes / journal.name
            kept = int.from_bytes(note.read_bytes(), "little") if note.exists() else 0
            with open(journal, "r+b") as file:
                content = file.read()
                if choices is not None and choices.random() < 0.3:
                    kept = choices.randint(kept, max(kept, len(content.rstrip(b"\0"))))
                file.truncate(kept)
                file.truncate(len(content))


def _start_of(journal: pathlib.Path) -> str:
    return journal.name.split("-")[1]


def flip_bit(path: pathlib.Path, choices: random.Random) -> str:
    """Flips one bit in a part of the file that is in use, and says which."""
    with open(path, "r+b") as file:
        content = file.read().rstrip(b"\0")
        offset, bit = choices.randrange(len(content)), choices.randrange(8)
        file.seek(offset)
        file.write(bytes([content[offset] ^ 1 << bit]))
    return f"bit {bit} of byte {offset} of {len(content)} in {path.name}"
