#!/usr/bin/env python3
"""The manual's script for a copy in S3 keeps a backup that can be restored. A local folder stands in for the bucket.
Needs rclone from conda-forge."""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import textwrap
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from backups.backup_test import INDEX, Backup, BackupCase
from harness import compat_case, conda_forge
from harness.replication_case import call

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/operating/backup-service.md"
RCLONE = conda_forge.program("rclone", "rclone", "rclone")


class BucketCopy(BackupCase):
    def setUp(self):
        self.server = self.node()
        call(self.server, "SET", "key", "value")
        self.backup = Backup(self, self.server)
        self.backup.next_second()
        self.bucket = self.backup.root / "bucket"

    def run_script(self):
        script = textwrap.dedent(re.search(r"(?m)^    #!/bin/sh\n(?:    .*\n)+", MANUAL.read_text())[0])
        for name, path in (("/etc/quorate/rclone.conf", self.backup.root / "rclone.conf"),
                           ("s3:backups/quorate", self.bucket), ("/var/lib/quorate-backup", self.backup.folder)):
            self.assertIn(name, script)
            script = script.replace(name, str(path))
        environment = {**os.environ, "PATH": f"{RCLONE.parent}:{os.environ['PATH']}"}
        return subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, timeout=120)

    def generation_of_age(self, days, folder):
        """Copies the backup's first generation, as if it had been written that long ago."""
        then = time.time() - days * 86_400
        copy = folder / time.strftime("%Y%m%dT%H%M%S.000Z", time.gmtime(then))
        shutil.copytree(self.backup.generations()[-1], copy)
        for file in copy.iterdir():
            os.utime(file, (then, then))
        return copy

    def assert_bucket_has(self, *generations):
        done = self.run_script()
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(sorted(path.name for path in self.bucket.iterdir()), sorted(each.name for each in generations))
        call(self.server, "DEL", "key")
        self.assert_restored(self.backup.restore(self.server, folder=self.bucket))
        self.assertEqual(call(self.server, "GET", "key"), b"value")

    def test_the_last_generation_stays_after_the_backup_has_stopped(self):
        self.backup.stop()
        self.generation_of_age(40, self.bucket)
        last = self.generation_of_age(31, self.backup.folder)
        shutil.rmtree(self.backup.generations()[-1])
        for _ in range(2):
            self.assert_bucket_has(last)
        shutil.rmtree(last)
        self.run_script()
        self.assert_restored(self.backup.restore(self.server, folder=self.bucket))

    def test_only_a_complete_generation_of_thirty_days_replaces_earlier_ones(self):
        _, needed, interrupted, recent = (self.generation_of_age(days, self.bucket) for days in (50, 45, 40, 29))
        (interrupted / INDEX).unlink()
        other = self.bucket / "0 other files"
        other.mkdir()
        (other / "file").touch()
        self.assert_bucket_has(other, needed, interrupted, recent, *self.backup.generations())


if __name__ == "__main__":
    compat_case.main()
