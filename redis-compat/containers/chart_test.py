#!/usr/bin/env python3
"""The Helm chart: helm finds nothing, and its objects fit each other. stateful_set_test.py runs them."""

import pathlib
import re
import sys
import unittest

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import compat_case
import helm

PLAIN = {"password": {"secret": "pw"}}
FULL = {
    **PLAIN,
    "tls": {"secret": "certificates", "authClients": True},
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "config": {"maxmemory": 2_000_000_000, "appendfsync": "always", "lazyfree-lazy-expire": True, "save": ""},
    "storage": {"className": "fast"},
}
NODES = ("StatefulSet", "shop-quorate")


class Chart(unittest.TestCase):
    def test_helm_finds_nothing(self):
        for values in (PLAIN, FULL, {"password": {"none": True}}):
            done = helm.run("lint", "--strict", values=values)
            self.assertEqual(done.returncode, 0, done.stdout)

    def test_refuses_no_password_and_no_nodes(self):
        self.assertIn("password.none=true", helm.run("template", "shop", values={}).stderr)
        self.assertIn("replicas", helm.run("template", "shop", values={**PLAIN, "replicas": 0}).stderr)

    def test_services_and_the_budget_select_the_nodes_and_not_the_hook(self):
        objects = helm.render(FULL)
        labels = objects[NODES]["spec"]["template"]["metadata"]["labels"].items()
        for name in ("shop-quorate", "shop-quorate-nodes"):
            self.assertLessEqual(objects["Service", name]["spec"]["selector"].items(), labels)
        budget = objects["PodDisruptionBudget", "shop-quorate"]["spec"]
        self.assertLessEqual(budget["selector"]["matchLabels"].items(), labels)
        self.assertNotIn("metadata", objects["Job", "shop-quorate-shrink"]["spec"]["template"])
        monitored = objects["ServiceMonitor", "shop-quorate"]["spec"]["selector"]["matchLabels"].items()
        selected = [key for key, of in objects.items() if monitored <= of["metadata"]["labels"].items()]
        self.assertEqual(selected, [("Service", "shop-quorate-nodes")])

    def test_more_replicas_restart_no_pod(self):
        three, five = (helm.render({**FULL, "replicas": count})[NODES]["spec"] for count in (3, 5))
        self.assertEqual((three["replicas"], five["replicas"]), (3, 5))
        self.assertEqual(three["template"], five["template"])

    def test_directives_become_options(self):
        arguments = helm.render(FULL)[NODES]["spec"]["template"]["spec"]["containers"][0]["args"]
        expected = ["--appendfsync", "always", "--lazyfree-lazy-expire", "yes", "--maxmemory", "2000000000"]
        self.assertEqual(arguments[-8:], [*expected, "--save", ""])

    def test_chart_and_image_have_the_projects_version(self):
        root = helm.CHART.parents[1]
        version = re.search(r"project\(quorate VERSION (\S+)", (root / "CMakeLists.txt").read_text())[1]
        self.assertEqual(yaml.safe_load((helm.CHART / "Chart.yaml").read_text())["appVersion"], version)
        self.assertIn(f'image.version="{version}"', (root / "docker" / "Dockerfile").read_text())


if __name__ == "__main__":
    compat_case.main()
