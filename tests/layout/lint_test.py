"""scripts/lint finds the new files of a tree that has no git history, such as a source archive."""

import os
import pathlib
import runpy
import shutil
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]


class NewFiles(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.write("scripts/lint-exempt.txt", "# A comment.\nscripts/lint\ntests/old.py\ntests/old_test.cc\n")
        for name in ("scripts/lint", ".gitignore"):
            shutil.copy(ROOT / name, self.root / name)
        for name in ("old.py", "old_test.cc", "new.py", "new_test.cc"):
            self.write(f"tests/{name}")

    def write(self, name, text=""):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def lint(self, flake8_status):
        """Runs the check `new` with a flake8 that only prints its arguments."""
        flake8 = self.write("build/flake8", f'#!/bin/sh\necho "$@"\nexit {flake8_status}\n')
        flake8.chmod(0o755)
        environment = {**os.environ, "PATH": str(flake8.parent)}
        command = [sys.executable, self.root / "scripts/lint", "new"]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    def test_a_finding_in_a_new_file_fails(self):
        self.assertEqual(self.lint(flake8_status=0).returncode, 0)
        done = self.lint(flake8_status=1)
        self.assertEqual(done.returncode, 1)
        self.assertIn("tests/new.py", done.stdout)
        self.assertNotIn("tests/old.py", done.stdout)

    def test_new_files_are_all_that_are_neither_exempt_nor_ignored(self):
        for name in ("build/release/generated.py", "redis-compat/clients/node_modules/a.js", ".git/hooks/a.py"):
            self.write(name)
        found = runpy.run_path(str(self.root / "scripts/lint"))["new_files"]()
        expected = [".gitignore", "scripts/lint-exempt.txt", "tests/new.py", "tests/new_test.cc"]
        self.assertEqual(found, [self.root / name for name in expected])

    def test_an_exemption_without_its_file_fails(self):
        (self.root / "tests/old.py").unlink()
        done = self.lint(flake8_status=0)
        self.assertEqual(done.returncode, 1)
        self.assertIn("tests/old.py", done.stderr)


if __name__ == "__main__":
    unittest.main()
