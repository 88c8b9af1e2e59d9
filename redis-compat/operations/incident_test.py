#!/usr/bin/env python3
"""The page of any node tells what has happened to the cluster. Needs Chromium."""

import json
import os
import pathlib
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import compat_case
from operations.events_test import address, coordinator_of, wait_for_event, writing
from operations.watching_test import CLIENTS, MARKUP, three_nodes

USER, CLIENT = "<b>admin</b>", "<b>deploy</b>"


def now_ms():
    return int(time.time() * 1000)


class Incident(unittest.TestCase):
    def look_at(self, node, **facts):
        with node.connect() as client:
            client.call("CLIENT", "SETNAME", CLIENT)
            # The page lists the largest keys of this node, which has about half of all keys.
            client.pipeline([("SET", f"{MARKUP}:{i}", "v" * 100_000) for i in range(40)])
            facts["url"] = f"http://{node.host}:{node.http_port}/"
            facts["names"] = [("#prefixes", MARKUP), ("#largest", MARKUP), ("#events", USER), ("#events", CLIENT)]
            subprocess.run(["node", CLIENTS / "incident_in_browser.mjs"], check=True,
                           env={**os.environ, "QUORATE_TEST_PAGE": json.dumps(facts)})

    def test_a_killed_coordinator_and_a_new_node(self):
        cluster = self.enterContext(three_nodes(nodes=5))
        failing = coordinator_of(cluster.nodes)
        viewed, used, *_ = (node for node in cluster.nodes if node is not failing)
        with used.connect() as client:
            client.pipeline([("CLIENT", "SETNAME", CLIENT), ("ACL", "SETUSER", USER, "on")])
        with writing(used) as application:
            application.wait_for_writes()
            election = {"text": f"in place of node {address(failing)}, which has stopped responding",
                        "fromMs": now_ms()}
            failing.kill()
            wait_for_event(viewed, election["text"])
            election["untilMs"] = now_ms()
            failing.start()  # No node can join while a member is down.
            cluster.wait_until_up()
            join = {"fromMs": now_ms()}
            added = cluster.join()
            join["text"] = f"Node {address(added)} has joined the cluster"
            wait_for_event(viewed, join["text"])
            join["untilMs"] = now_ms()
            self.look_at(viewed, events=[election, join], nodes=6)
            viewed.stop()
            viewed.start()
            self.look_at(viewed, events=[election, join], nodes=6, pausedProcess=viewed.process.pid)


if __name__ == "__main__":
    compat_case.main()
