#!/usr/bin/env python3
"""Runs frameworks.spec.mjs against one node and against three, in the directory QUORATE_TEST_MODULES."""

import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from harness.replication_case import ReplicationCase
from search import search_case


class NodeFrameworks(ReplicationCase):
    def check(self, nodes, victim=""):
        modules = os.environ["QUORATE_TEST_MODULES"]
        shutil.copy(pathlib.Path(search_case.__file__).with_name("frameworks.spec.mjs"), modules)
        urls = " ".join(f"redis://{node.host}:{node.port}" for node in nodes)
        command = ["node_modules/.bin/vitest", "run", "--globals", "--reporter=dot", "--testTimeout=30000",
                   "frameworks.spec.mjs"]
        subprocess.run(command, cwd=modules, check=True,
                       env={**os.environ, "QUORATE_TEST_URLS": urls, "QUORATE_TEST_VICTIM": str(victim)})

    def test_one_node(self):
        self.check([self.node(threads=2)])

    def test_three_nodes(self):
        nodes = self.cluster().nodes
        self.check(nodes, victim=nodes[2].process.pid)


if __name__ == "__main__":
    compat_case.main()
