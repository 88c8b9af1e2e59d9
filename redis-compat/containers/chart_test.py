#!/usr/bin/env python3
"""The Helm chart: helm finds nothing, and its objects fit each other. stateful_set_test.py runs them."""

import base64
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import helm
from harness import compat_case
from harness import server as server_module
from harness.waiting import wait_until

PLAIN = {"password": {"secret": "pw"}}
FULL = {
    **PLAIN,
    "tls": {"secret": "certificates", "authClients": True},
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
    "config": {"maxmemory": 2_000_000_000, "appendfsync": "always", "lazyfree-lazy-expire": True, "save": ""},
    "storage": {"className": "fast"},
    "backup": {"enabled": True},
    "affinity": {"nodeAffinity": {"a": "b"}, "podAntiAffinity": {"c": "d"}},
    "podAnnotations": {"port": 9121},
    "priorityClassName": "high",
    "service": {"type": "LoadBalancer", "annotations": {"internal": True}},
}
NODES = ("StatefulSet", "shop-quorate")
BACKUP = ("StatefulSet", "shop-quorate-backup")
GENERATOR = ("Job", "shop-quorate-secret")
HOOK = ("Job", "shop-quorate-shrink")


def pod_of(objects, name):
    return objects[name]["spec"]["template"]["spec"]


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

    def test_the_http_port_is_not_that_of_redis_exporter(self):
        objects = helm.render(PLAIN)
        (container,) = pod_of(objects, NODES)["containers"]
        self.assertIn({"name": "QUORATE_HTTP_PORT", "value": "8379"}, container["env"])
        self.assertIn({"name": "http", "containerPort": 8379}, container["ports"])
        self.assertNotIn("9121", str(objects["Service", "shop-quorate-nodes"]) + str(container))

    def test_no_alert_aggregates_over_two_releases(self):
        """Releases share their job, and differ in the labels that the Prometheus Operator takes from their Services."""
        (group,) = yaml.safe_load((helm.CHART.parents[1] / "conf/monitoring/alerts.yml").read_text())["groups"]
        expressions = " ".join(rule["expr"] for rule in group["rules"])
        kept = re.findall(r"\b(?:avg|count|group|max|min|sum)\b(?: by \((.*?)\))?", expressions)
        self.assertTrue(kept)
        for labels in kept:
            self.assertLessEqual({"namespace", "service"}, set(labels.split(", ")))

    def test_the_seeds_are_exactly_the_pods(self):
        for replicas, has_storage in itertools.product((1, 2, 5), (True, False)):
            with self.subTest(replicas=replicas, has_storage=has_storage):
                objects = helm.render({**PLAIN, "replicas": replicas, "storage": {"enabled": has_storage}})
                self.assertEqual(objects[NODES]["spec"]["replicas"], replicas)
                arguments = pod_of(objects, NODES)["containers"][0]["args"]
                following = arguments[arguments.index("--cluster-seeds") + 1 :]
                seeds = list(itertools.takewhile(lambda word: not word.startswith("--"), following))
                domain = "shop-quorate-nodes.default.svc.cluster.local"
                self.assertEqual(seeds, [f"shop-quorate-{number}.{domain}:6379" for number in range(replicas)])

    def test_a_cache_without_storage_claims_no_volume(self):
        objects = helm.render({**PLAIN, "storage": {"enabled": False}})
        self.assertNotIn("volumeClaimTemplates", objects[NODES]["spec"])
        pod = pod_of(objects, NODES)
        self.assertIn({"name": "data", "emptyDir": {}}, pod["volumes"])
        arguments = pod["containers"][0]["args"]
        self.assertEqual(arguments[arguments.index("--persistence") + 1], "no")

    def test_a_release_with_storage_asks_for_persistence_whatever_its_directives_imply(self):
        objects = helm.render({**PLAIN, "config": {"save": "", "appendonly": False}})
        arguments = pod_of(objects, NODES)["containers"][0]["args"]
        self.assertEqual(arguments[arguments.index("--persistence") + 1], "yes")

    def test_directives_become_options(self):
        arguments = helm.render(FULL)[NODES]["spec"]["template"]["spec"]["containers"][0]["args"]
        expected = ["--appendfsync", "always", "--lazyfree-lazy-expire", "yes", "--maxmemory", "2000000000"]
        self.assertEqual(arguments[-8:], [*expected, "--save", ""])

    def test_links_to_regions_are_secret_and_reach_pods_that_are_not_ready(self):
        links = {"us": f"redis://link:s3cret$$@127.0.0.1:{server_module.free_port()}"}
        objects = helm.render({**PLAIN, "region": {"name": "eu", "links": links}})
        self.assertNotIn("s3cret", str(objects))
        self.assertIn("--region eu", " ".join(pod_of(objects, NODES)["containers"][0]["args"]))
        self.assertTrue(objects["Service", "shop-quorate-link"]["spec"]["publishNotReadyAddresses"])
        self.assertNotIn(("Service", "shop-quorate-link"), helm.render(PLAIN))
        self.assertIn("region.name", helm.run("template", "shop", values={**PLAIN, "region": {"links": links}}).stderr)
        with tempfile.NamedTemporaryFile() as file:
            file.write(base64.b64decode(objects["Secret", "shop-quorate-directives"]["data"]["secret.conf"]))
            file.flush()
            options = [("region", "eu"), ("include", file.name)]
            with server_module.Server(compat_case.binary(), options=options) as node, node.connect() as connection:
                self.assertEqual(connection.call("CONFIG", "GET", "region-link")[1].decode(), "us " + links["us"])

    def test_secret_directives_reach_the_server_through_a_secret(self):
        secret = "s3cret \"é\" \\ '\nport 1"
        config = {"cluster-secret": "s3cret", "MasterAuth": secret, "masteruser": 7, "user": "bob on >s3cret +ping"}
        objects = helm.render({**PLAIN, "config": config})
        self.assertNotIn("s3cret", str(objects))
        arguments = pod_of(objects, NODES)["containers"][0]["args"]
        self.assertEqual(arguments[-2:], ["--include", "/run/directives/secret.conf"])
        file = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        file.write(base64.b64decode(objects["Secret", "shop-quorate-directives"]["data"]["secret.conf"]))
        with server_module.Server(compat_case.binary(), options=[("include", file.name)]) as server:
            with server.connect() as connection:
                self.assertEqual(connection.call("CONFIG", "GET", "masterauth")[1], secret.encode())
                self.assertEqual(connection.call("CONFIG", "GET", "masteruser")[1], b"7")
                self.assertEqual(connection.call("AUTH", "bob", "s3cret"), b"OK")
        changed = helm.render({**PLAIN, "config": {**config, "cluster-secret": "another"}})
        self.assertNotEqual(changed[NODES]["spec"]["template"], objects[NODES]["spec"]["template"])

    def test_every_directive_that_the_server_hides_is_secret(self):
        sources = "".join(path.read_text() for path in (helm.CHART.parents[1] / "src/config").glob("*.cc"))
        hidden = re.findall(r'push_back\([^";]*"([a-z-]+)"[^;]*kSensitive', sources)
        self.assertIn("requirepass", hidden)
        self.assertNotIn("s3cret", str(helm.render({**PLAIN, "config": dict.fromkeys(hidden, "s3cret")})))

    def test_a_reference_to_a_variable_stays_an_argument(self):
        objects = helm.render({**PLAIN, "config": {"masterauth": "$(REDIS_PASSWORD)"}})
        self.assertEqual(pod_of(objects, NODES)["containers"][0]["args"][-2:], ["--masterauth", "$(REDIS_PASSWORD)"])

    def test_unknown_values_are_named(self):
        defaults = yaml.safe_load((helm.CHART / "values.yaml").read_text())
        self.assertNotIn("WARNING", helm.run("template", "shop", values={**defaults, **FULL}).stdout)
        output = helm.run("template", "shop", values={**PLAIN, "replicaCount": 5, "backup": {"storage": {"a\nb": 1}}})
        self.assertIn('unknown values: "backup.storage.a\\nb", "replicaCount"\n', output.stdout)

    def test_refuses_a_wrong_service_type_or_duration(self):
        refusal = helm.run("template", "shop", values={**PLAIN, "service": {"type": "Public"}, "backup": {"keep": "7"}})
        self.assertIn("service.type", refusal.stderr)
        self.assertIn("backup.keep", refusal.stderr)

    def test_values_for_scheduling_and_the_service(self):
        objects = helm.render(FULL)
        self.assertEqual(pod_of(objects, NODES)["affinity"], FULL["affinity"])
        for name in (BACKUP, HOOK, GENERATOR):
            self.assertEqual(pod_of(objects, name)["affinity"], {"nodeAffinity": {"a": "b"}})
        for name in (NODES, BACKUP, HOOK, GENERATOR):
            self.assertEqual(pod_of(objects, name)["priorityClassName"], "high")
            self.assertIn("memory", pod_of(objects, name)["containers"][0]["resources"]["requests"])
        self.assertEqual(objects[NODES]["spec"]["template"]["metadata"]["annotations"], {"port": "9121"})
        service = objects["Service", "shop-quorate"]
        self.assertEqual(service["spec"]["type"], "LoadBalancer")
        self.assertEqual(service["metadata"]["annotations"], {"internal": "true"})

    def test_renders_without_the_values_that_older_charts_lack(self):
        """`helm upgrade --reuse-values` does not add the new chart's defaults. Null removes one."""
        newer = "affinity allowDegradedUpgrade backup clusterSecret hookResources podAnnotations".split()
        newer += ["priorityClassName", "service"]
        without = helm.render({**PLAIN, **dict.fromkeys(newer)}, "--is-upgrade")
        self.assertEqual(without, helm.render(PLAIN, "--is-upgrade"))

    def test_the_backup_is_optional_and_gets_no_clients(self):
        self.assertNotIn(BACKUP, helm.render(PLAIN))
        objects = helm.render(FULL)
        labels = objects[BACKUP]["spec"]["template"]["metadata"]["labels"].items()
        self.assertFalse(objects["Service", "shop-quorate"]["spec"]["selector"].items() <= labels)

    def test_a_restore_gets_the_machines_disk_or_a_volume(self):
        def volume(**backup):
            pod = pod_of(helm.render({**PLAIN, "backup": {"enabled": True, **backup}}), BACKUP)
            return next(of for of in pod["volumes"] if of["name"] == "restore")

        self.assertEqual(volume(restoreSize=None)["emptyDir"], {})
        claim = volume(restoreSize="64Gi", storage={"className": "fast"})["ephemeral"]["volumeClaimTemplate"]["spec"]
        self.assertEqual((claim["resources"]["requests"]["storage"], claim["storageClassName"]), ("64Gi", "fast"))

    def test_chart_and_image_have_the_projects_version(self):
        root = helm.CHART.parents[1]
        version = re.search(r"project\(quorate VERSION (\S+)", (root / "CMakeLists.txt").read_text())[1]
        self.assertEqual(yaml.safe_load((helm.CHART / "Chart.yaml").read_text())["appVersion"], version)
        self.assertIn(f'image.version="{version}"', (root / "docker" / "Dockerfile").read_text())


class ClusterSecret(unittest.TestCase):
    """api_server_test.py runs the hook that creates the Secret, and checks that it is kept."""

    def sources(self, objects):
        """Returns the Secret and the key of each variable of the nodes that holds a cluster secret."""
        variables = [of for of in pod_of(objects, NODES)["containers"][0]["env"] if "CLUSTER_SECRET" in of["name"]]
        references = {of["name"]: of["valueFrom"]["secretKeyRef"] for of in variables}
        return {name: (of["name"], of["key"]) for name, of in references.items()}

    def start(self, **variables):
        """Runs files/start and the image's entrypoint, with a server that prints its included files."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        programs = {"id": "echo 999", "quorate-server": 'echo "$@"; cat "$2" "$4"'}
        for name, text in programs.items():
            (folder / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / name).chmod(0o755)
        (folder / "quorate-entrypoint").symlink_to(helm.CHART.parent / "entrypoint")
        environment = {"PATH": f"{folder}:/usr/bin:/bin", "POD_STATE": str(folder), **variables}
        command = ["sh", helm.CHART / "files/start", "--port", "1"]
        return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)

    def test_every_rendering_is_the_same_and_has_no_secret(self):
        objects = helm.render(FULL)
        self.assertEqual(objects, helm.render(FULL))
        self.assertNotIn("Secret", [kind for kind, _ in objects])
        self.assertEqual(objects[GENERATOR]["metadata"]["annotations"]["helm.sh/hook"], "pre-install")
        created = pod_of(objects, GENERATOR)["containers"][0]["args"][0]
        self.assertEqual(self.sources(objects), {"CLUSTER_SECRET": (created, "cluster-secret")})

    def test_an_upgrade_or_a_directive_generates_none(self):
        upgraded = helm.render(PLAIN, "--is-upgrade")
        configs = ({"cluster-secret": "s3cret"}, {"Cluster-Secret": ""})
        for objects in (upgraded, *(helm.render({**PLAIN, "config": config}) for config in configs)):
            self.assertNotIn(GENERATOR, objects)
            self.assertEqual(self.sources(objects), {})

    def test_an_existing_secret_may_hold_both_directives(self):
        secret, alternate = "CLUSTER_SECRET", "CLUSTER_SECRET_ALTERNATE"
        for keys, expected in (
            ({}, {secret: ("own", "cluster-secret")}),
            ({"key": "new", "alternateKey": "old"}, {secret: ("own", "new"), alternate: ("own", "old")}),
            ({"key": "", "alternateKey": "new"}, {alternate: ("own", "new")}),
        ):
            objects = helm.render({**PLAIN, "clusterSecret": {"secret": "own", **keys}})
            self.assertNotIn(GENERATOR, objects)
            self.assertEqual(self.sources(objects), expected)

    def test_the_alternate_directive_is_secret_and_keeps_the_generated_one(self):
        objects = helm.render({**PLAIN, "config": {"cluster-secret-alternate": "s3cret"}})
        self.assertNotIn("s3cret", str(objects))
        self.assertIn(GENERATOR, objects)

    def test_refuses_contradicting_values(self):
        both = {**PLAIN, "clusterSecret": {"secret": "own"}, "config": {"cluster-secret": "s3cret"}}
        self.assertIn("not both", helm.run("template", "shop", values=both).stderr)
        nameless = {**PLAIN, "clusterSecret": {"alternateKey": "new"}}
        self.assertIn("needs the name of a Secret", helm.run("template", "shop", values=nameless).stderr)

    def test_the_variables_reach_the_server_but_not_its_arguments(self):
        secret = "s3cret \"é\" \\ $a'\nport 1"
        arguments, *directives = self.start(CLUSTER_SECRET=secret, CLUSTER_SECRET_ALTERNATE="none").stdout.splitlines()
        self.assertEqual(arguments, "--include /dev/fd/3 --include /dev/fd/4 --port 1")
        self.assertEqual(directives[-1], r'cluster-secret-alternate "\x6e\x6f\x6e\x65"')
        file = self.enterContext(tempfile.NamedTemporaryFile(buffering=0))
        file.write(directives[-2].encode())
        with server_module.Server(compat_case.binary(), options=[("include", file.name)]) as server:
            with server.connect() as connection:
                self.assertEqual(connection.call("CONFIG", "GET", "cluster-secret")[1], secret.encode())

    def test_no_variable_means_no_secret_and_an_empty_one_is_refused(self):
        done = self.start()
        self.assertEqual((done.returncode, "cluster-secret" in done.stdout), (0, False))
        done = self.start(CLUSTER_SECRET="", CLUSTER_SECRET_ALTERNATE="new")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("empty value for cluster-secret", done.stderr)


class BackupPod(unittest.TestCase):
    """Runs the pod's commands as its user, in a mount namespace in which only its volumes are writable."""

    def setUp(self):
        if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"]).returncode != 0:
            self.skipTest("a mount namespace needs root")
        self.pod = pod_of(helm.render({**PLAIN, "backup": {"enabled": True}}), BACKUP)
        (self.container,) = self.pod["containers"]
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir="/tmp")))
        self.root.chmod(0o755)
        for name in ("dev", "etc", "proc", "tmp", "usr"):
            (self.root / name).mkdir()
        for name in ("bin", "lib", "lib64"):
            (self.root / name).symlink_to(f"usr/{name}")
        shutil.copy(compat_case.binary(), self.root / "quorate-server")
        shutil.copy(helm.CHART.parent / "entrypoint", self.root / "quorate-entrypoint")

    def start(self, *command):
        user = self.pod["securityContext"]["runAsUser"]
        steps = ["mount --bind -o ro . .", 'cd "$PWD"', "mount --rbind /dev dev", "mount --rbind /proc proc"]
        steps += [f"mount --bind -o ro /{name} {name}" for name in ("etc", "usr")]
        for mount in self.container["volumeMounts"]:
            folder = self.root / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True, exist_ok=True)
            os.chown(folder, user, user)
            steps += [f"mount --bind {folder} {folder}", f"mount -o remount,bind,rw {folder}"]
        steps.append(f'exec unshare --root=. --wd={self.container["workingDir"]} -S {user} -G {user} "$@"')
        variables = {of["name"]: of.get("value", "s3cret") for of in self.container["env"]}
        process = subprocess.Popen(
            ["unshare", "--mount", "sh", "-ec", "\n".join(steps), "sh", *command],
            cwd=self.root,
            env={"PATH": "/:/usr/bin", **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def test_restores_on_its_read_only_root(self):
        server = self.enterContext(server_module.Server(compat_case.binary(), password="s3cret"))
        connection = self.enterContext(server.connect())
        connection.call("SET", "key", "value")
        url = f"redis://127.0.0.1:{server.port}"
        arguments = [url if word.startswith("redis://") else word for word in self.container["args"]]
        backup = self.start(*self.container["command"], *arguments)
        wait_until("a restore point", lambda: any(self.root.glob("data/backup/*Z")), 60, 0.05)
        backup.terminate()
        backup.wait()
        connection.call("FLUSHALL")
        printed = re.search(r" -- (quorate-entrypoint --restore \S+)", (helm.CHART / "templates/NOTES.txt").read_text())
        restore = self.start(*printed[1].split(), url)
        self.assertIn("Restored to", restore.communicate(timeout=60)[0])
        self.assertEqual(connection.call("GET", "key"), b"value")


class Hook(unittest.TestCase):
    """Runs the hook's script where every connection fails. `getent` and `redis-cli` print what the real ones do."""

    def run_hook(self, dns_works, reason, **variables):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        programs = {
            "getent": f'[ "$2" = kubernetes.default.svc.cluster.local ] && {str(dns_works).lower()}',
            "redis-cli": f'echo "Could not connect to Redis at $2:6379: {reason}" >&2; exit 1',
            "sleep": "",
        }
        for name, text in programs.items():
            (folder / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / name).chmod(0o755)
        command = ["sh", helm.CHART / "files/shrink", "3", "shop", "shop-nodes.svc.svc.cluster.local"]
        environment = {"PATH": f"{folder}:/usr/bin:/bin", **variables}
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        return done.returncode, done.stdout

    def test_refuses_the_rolling_upgrade_of_a_cache_of_0_14(self):
        for has_storage in ("false", "true"):
            output = self.run_hook(True, "\nquorate_version:0.14.0", PODS="3", HAS_STORAGE=has_storage)[1]
            self.assertEqual("cannot be upgraded pod by pod" in output, has_storage == "false", output)

    def test_passes_before_the_first_installation_as_argo_cd_runs_it(self):
        self.assertEqual(self.run_hook(True, "Name or service not known"), (0, ""))

    def test_fails_when_dns_fails(self):
        for case in ((False, "Name or service not known"), (True, "Temporary failure in name resolution")):
            status, output = self.run_hook(*case)
            self.assertEqual((status, output[:3]), (1, "DNS"))

    def test_gives_up_on_a_cluster_that_does_not_respond(self):
        self.assertEqual(self.run_hook(True, "Connection refused")[0], 1)


if __name__ == "__main__":
    compat_case.main()
