#!/usr/bin/env python3
"""The Helm chart against a real Kubernetes API server and its controllers (api_server.py).

Every namespace enforces the restricted Pod Security Standard. No pod runs, so the test reports the results of the
hooks' pods in place of a kubelet. It runs the command of the one that creates the cluster secret, and
stateful_set_test.py runs those of the other pods.
"""

import base64
import json
import pathlib
import shutil
import sys
import tempfile
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import api_server, helm
from harness import compat_case
from harness.waiting import wait_until

NODES = ["quorate-0", "quorate-1", "quorate-2"]


class Chart(unittest.TestCase):
    plane: api_server.ControlPlane

    @classmethod
    def setUpClass(cls) -> None:
        cls.plane = api_server.ControlPlane()
        cls.addClassCleanup(cls.plane.close)
        cls.plane.start()

    def setUp(self) -> None:
        self.namespace = self._testMethodName.replace("_", "-")[:63].rstrip("-")
        self.kubectl("create", "namespace", self.namespace)
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        self.wait_for("serviceaccounts", ["default"])

    def kubectl(self, *arguments: str) -> str:
        return self.plane.run("kubectl", "-n", self.namespace, *arguments)

    def objects(self, kind: str) -> dict[str, Any]:
        return self.plane.objects(self.namespace, kind)

    def wait_for(self, kind: str, names: list[str]) -> dict[str, Any]:
        def exist() -> bool:
            return sorted(self.objects(kind)) == sorted(names)

        wait_until(f"{kind} {names}", exist, api_server.WITHIN_S, 0.5, lambda: self.kubectl("get", "events"))
        return self.objects(kind)

    def install(self, *settings: str, release: str = "quorate") -> str:
        values = ",".join(["password.secret=password", *settings])
        result = self.with_hook("install", release, str(helm.CHART), "--set", values)
        self.assert_succeeds(result)
        return result[1]

    def run_hook_pods(self) -> None:
        for name, pod in self.objects("pods").items():
            if "job-name" not in pod["metadata"].get("labels", {}) or pod["status"]["phase"] != "Pending":
                continue
            if pod["spec"]["containers"][0]["name"] == "create-secret":
                done = self.plane.run_container(pod)
                self.assertEqual(done.returncode, 0, done.stdout)
            status = json.dumps({"status": {"phase": "Succeeded"}})
            self.kubectl("patch", "pod", name, "--subresource", "status", "-p", status)

    def with_hook(self, *arguments: str, runs: bool = True) -> tuple[int, str]:
        """Runs helm, and lets the hook's pod succeed if it `runs`. Returns helm's exit status and output."""
        process = self.plane.launch("helm", "-n", self.namespace, *arguments, "--timeout", f"{api_server.WITHIN_S}s")
        self.addCleanup(process.kill)

        def has_ended() -> bool:
            if runs:
                self.run_hook_pods()
            return process.poll() is not None

        wait_until("helm ends", has_ended, 2 * api_server.WITHIN_S, 0.5)
        return process.returncode, process.communicate()[0]

    def upgrade(self, *settings: str, runs: bool = True) -> tuple[int, str]:
        values = ",".join(settings)
        return self.with_hook("upgrade", "quorate", str(helm.CHART), "--reuse-values", "--set", values, runs=runs)

    def assert_succeeds(self, result: tuple[int, str]) -> None:
        self.assertEqual(result[0], 0, result[1])

    def pod_template(self) -> Any:
        return self.objects("statefulsets")["quorate"]["spec"]["template"]

    def test_scaling_and_a_rollback_change_the_seeds(self) -> None:
        self.assertNotIn("WARNING", self.install())
        self.wait_for("pods", NODES)
        before = self.pod_template()
        self.assertNotIn("quorate-3.", json.dumps(before))
        self.assert_succeeds(self.upgrade("replicas=4"))
        self.wait_for("pods", [*NODES, "quorate-3"])
        self.assertIn("quorate-3.", json.dumps(self.pod_template()))
        self.assert_succeeds(self.with_hook("rollback", "quorate", "1"))
        self.wait_for("pods", NODES)
        self.assertEqual(self.pod_template(), before)

    def generated_secret(self) -> Any:
        return self.objects("secrets")["quorate-cluster-secret"]["data"]

    def test_the_generated_secret_outlives_upgrades_and_the_release(self) -> None:
        self.install()
        secret, template = self.generated_secret(), self.pod_template()
        self.assertEqual(self.objects("rolebindings"), {})
        self.assert_succeeds(self.upgrade("leaveSeconds=600"))
        self.assertEqual((self.generated_secret(), self.pod_template()), (secret, template))
        self.plane.run("helm", "-n", self.namespace, "uninstall", "quorate")
        self.install()
        self.assertEqual((self.generated_secret(), self.pod_template()), (secret, template))

    def test_a_rendered_chart_creates_its_secret_once_and_never_beside_ready_pods(self) -> None:
        rendered = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "rendered.yaml"
        template = ("template", "quorate", str(helm.CHART), "--set", "password.secret=password")
        rendered.write_text(self.plane.run("helm", "-n", self.namespace, *template))
        self.kubectl("apply", "-f", str(rendered))

        def hook_pods() -> list[Any]:
            return [pod for name, pod in self.objects("pods").items() if name.startswith("quorate-secret-")]

        (pod,) = wait_until("the hook has a pod", hook_pods, api_server.WITHIN_S, 0.5)

        def secret_after_hook() -> bytes:
            done = self.plane.run_container(pod)
            self.assertEqual(done.returncode, 0, done.stdout)
            secret = base64.b64decode(self.generated_secret()["cluster-secret"])
            self.assertNotIn(secret.decode(), done.stdout)
            return secret

        first = secret_after_hook()
        self.assertGreaterEqual(len(first), 32)
        self.assertEqual(secret_after_hook(), first)
        self.kubectl("delete", "secret", "quorate-cluster-secret")
        self.assertNotEqual(secret_after_hook(), first)

        ready = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
        self.kubectl("patch", "pod", "quorate-0", "--subresource", "status", "-p", json.dumps(ready))
        self.kubectl("wait", "statefulset/quorate", "--for=jsonpath={.status.readyReplicas}=1", "--timeout=180s")
        secret_after_hook()
        self.kubectl("delete", "secret", "quorate-cluster-secret")
        done = self.plane.run_container(pod)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("quorate-cluster-secret is missing", done.stdout)
        self.assertNotIn("quorate-cluster-secret", self.objects("secrets"))

    def test_a_secret_that_is_part_of_the_release_outlives_an_upgrade_and_a_rollback(self) -> None:
        """The chart of 0.14.0 rendered the Secret."""
        earlier = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "chart"
        shutil.copytree(helm.CHART, earlier)
        metadata = {"name": "quorate-cluster-secret", "annotations": {"helm.sh/resource-policy": "keep"}}
        data = {"cluster-secret": base64.b64encode(b"earlier").decode()}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "immutable": True, "data": data}
        (earlier / "templates" / "cluster-secret.yaml").write_text(json.dumps(secret))
        self.assert_succeeds(self.with_hook("install", "quorate", str(earlier), "--set", "password.secret=password"))
        template = self.pod_template()
        self.assert_succeeds(self.upgrade("leaveSeconds=600"))
        self.assertEqual((self.generated_secret(), self.pod_template()), (data, template))
        manifest = self.plane.run("helm", "-n", self.namespace, "get", "manifest", "quorate")
        self.assertIn("kind: Secret", manifest, "Helm 3 could not roll back")
        self.assert_succeeds(self.with_hook("rollback", "quorate", "1"))
        self.assertEqual(self.generated_secret(), data)

    def test_an_upgrade_neither_introduces_nor_drops_a_secret(self) -> None:
        self.install()
        self.kubectl("delete", "secret", "quorate-cluster-secret")
        status, output = self.upgrade("leaveSeconds=600")
        self.assertNotEqual(status, 0, output)
        self.assertIn("quorate-cluster-secret, which is missing", output)
        self.assert_succeeds(self.upgrade("config.cluster-secret="))
        without_config = ("--reset-values", "--set", "password.secret=password")
        self.assert_succeeds(self.with_hook("upgrade", "quorate", str(helm.CHART), *without_config))
        self.assertNotIn("quorate-cluster-secret", self.objects("secrets"))
        self.assertNotIn("quorate-cluster-secret", json.dumps(self.pod_template()))

    def test_an_upgrade_works_under_a_quota(self) -> None:
        hard = "--hard=requests.cpu=8,requests.memory=16Gi,limits.cpu=8,limits.memory=16Gi"
        self.kubectl("create", "quota", "all", hard)
        wait_until("the quota counts", lambda: self.objects("quota")["all"]["status"], api_server.WITHIN_S, 0.5)
        self.install("resources.limits.cpu=1", "resources.limits.memory=1Gi")
        self.wait_for("pods", NODES)
        self.assert_succeeds(self.upgrade("backup.enabled=true"))
        self.wait_for("pods", [*NODES, "quorate-backup-0"])

    def test_a_hook_past_its_deadline_fails_the_upgrade(self) -> None:
        self.install()
        status, output = self.upgrade("replicas=2", "leaveSeconds=2", runs=False)
        self.assertNotEqual(status, 0, output)
        conditions = self.objects("jobs")["quorate-shrink"]["status"]["conditions"]
        self.assertIn("DeadlineExceeded", [condition["reason"] for condition in conditions])
        self.assertEqual(self.objects("statefulsets")["quorate"]["spec"]["replicas"], 3)

    def test_common_values_work_and_others_are_named(self) -> None:
        self.kubectl("create", "priorityclass", "high", "--value", "1000")
        rule = "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack"
        known = (rule, "podAnnotations.port=9121", "priorityClassName=high", "service.type=LoadBalancer")
        notes = self.install(*known, "replicaCount=5", "image.pullpolicy=Always")
        self.assertIn('WARNING: The chart ignores these unknown values: "image.pullpolicy", "replicaCount"\n', notes)
        pod = self.wait_for("pods", NODES)["quorate-0"]
        self.assertEqual(pod["metadata"]["annotations"], {"port": "9121"})
        self.assertEqual(pod["spec"]["priority"], 1000)
        self.assertIn("podAntiAffinity", pod["spec"]["affinity"])
        self.assertEqual(self.objects("services")["quorate"]["spec"]["type"], "LoadBalancer")

    def test_no_secret_is_in_a_pod(self) -> None:
        self.install("config.cluster-secret=s3cret", "config.masterauth=s3cret", "tls.secret=certificates")
        self.assertNotIn("s3cret", json.dumps(self.wait_for("pods", NODES)))
        self.assertIn("quorate-directives", self.objects("secrets"))

    def test_the_backup_volume_outlives_the_release(self) -> None:
        release = "quorate-" + "x" * 45  # the longest name that Helm allows
        backup_values = ("backup.enabled=true", "backup.storage.size=5Gi", "backup.restoreSize=9Gi")
        notes = self.install("replicas=1", *backup_values, release=release)
        backup = f"{release[:45]}-backup-0"
        self.assertIn(f"exec {backup} -- quorate-entrypoint --restore backup redis://{release[:46]}:6379", notes)
        self.wait_for("pods", [f"{release[:46]}-0", backup])
        self.plane.run("helm", "-n", self.namespace, "uninstall", release)
        self.wait_for("pods", [])
        claim = self.objects("persistentvolumeclaims")[f"data-{backup}"]
        self.assertEqual(claim["spec"]["resources"]["requests"]["storage"], "5Gi")


if __name__ == "__main__":
    api_server.programs()
    compat_case.main()
