#!/usr/bin/env python3
"""A node that has filled its disk starts again and again, serves reads, and accepts writes once there is space.

The disk is a small tmpfs in the test's own mount namespace. The test is skipped without the right to create one.
"""

import errno
import itertools
import os
import pathlib
import random
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case, namespaces, skips
from harness.operating_case import OperatingCase
from harness.replication_case import call
from harness.server import ServerFailed
from harness.waiting import wait_until

INSIDE = "QUORATE_FULL_DISK_INSIDE"
NOISE = random.Random(1).randbytes(1 << 20)


class FullDisk(OperatingCase):
    def setUp(self):
        self.disk = self.folder()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40m", "tmpfs", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.disk], check=True)
        self.full = self.node(directory=str(self.disk / "data"))
        self.values = {}
        with self.full.connect() as connection:
            for number in itertools.count():
                value = NOISE[number : number + 40_000]
                reply = connection.call("SET", f"k{number}", value)
                if reply != b"OK":
                    break
                self.values[f"k{number}"] = value
        self.assertRegex(reply, "^MISCONF ")

    def take_the_free_space(self):
        """Fills whatever is free, as another process on the same disk may."""
        with open(self.disk / "ballast", "ab", buffering=0) as ballast, self.assertRaises(OSError) as raised:
            while True:
                ballast.write(bytes(4096))
        self.assertEqual(raised.exception.errno, errno.ENOSPC)

    def start_and_read(self):
        self.full.start()
        self.assert_values([self.full], self.values)
        self.assertEqual(call(self.full, "DBSIZE"), len(self.values))

    def assert_writes_resume(self):
        subprocess.run(["mount", "-o", "remount,size=200m", self.disk], check=True)
        wait_until("a write", lambda: call(self.full, "SET", "later", "v") == b"OK", 60, 0.1, self.full.log_tail)
        self.values["later"] = b"v"
        self.full.kill()
        self.start_and_read()
        self.assertTrue(pathlib.Path(self.full.directory, "reserve").exists())

    def test_starts_several_times_in_a_row(self):
        for _ in range(5):
            self.full.kill()
            self.start_and_read()
        self.assert_writes_resume()

    def lose_the_reserve_and_start(self):
        self.full.kill()
        pathlib.Path(self.full.directory, "reserve").unlink(missing_ok=True)
        self.take_the_free_space()
        self.start_and_read()

    def test_starts_several_times_after_the_file_reserve_was_missing(self):
        self.lose_the_reserve_and_start()
        for _ in range(3):
            self.full.kill()
            self.start_and_read()
        self.assert_writes_resume()

    def test_without_any_space_or_reserve_the_start_fails_and_loses_nothing(self):
        self.lose_the_reserve_and_start()
        with self.assertRaisesRegex(ServerFailed, "No space left on device"):
            for _ in range(3):
                self.lose_the_reserve_and_start()
        os.truncate(self.disk / "ballast", 0)
        self.start_and_read()
        self.assert_writes_resume()


def main():
    if INSIDE not in os.environ:
        unshare = namespaces.unshare()
        if unshare is None:
            print(f"SKIPPED: {namespaces.NOT_PERMITTED}")
            sys.exit(skips.SKIPPED)
        os.environ[INSIDE] = "1"
        os.execvp(unshare[0], [*unshare, sys.executable, *sys.argv])
    compat_case.main()


if __name__ == "__main__":
    main()
