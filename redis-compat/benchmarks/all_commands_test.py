#!/usr/bin/env python3
"""The table of all commands has a row for every command with a key, and the server runs each row without an error."""

import contextlib
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from benchmarks import command_rows
from benchmarks.row_load import RowLoad
from harness import compat_case, deployment


class AllCommands(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.servers = deployment.start(self.stack, compat_case.binary(), 1, [])

    def test_every_command_with_a_key_has_a_row(self):
        with self.servers.connect() as connection:
            self.assertEqual(command_rows.commands_without_a_row(connection), set())

    def test_every_row_runs(self):
        load = RowLoad(self.stack, self.servers)
        for kind in command_rows.ROWS_BY_TYPE:
            for row in command_rows.rows_of(kind):
                with self.subTest(row):
                    self.assertTrue(load.can_run(row, "pipelined"))
                    self.assertGreater(load.cpu_us(row, 10, "pipelined", seconds=0), 0)


if __name__ == "__main__":
    compat_case.main()
