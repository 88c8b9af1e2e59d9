"""Acts out what Kubernetes does with the chart's objects (runtime.py): a StatefulSet whose pods keep their names
and volumes, a kubelet that probes and restarts containers, a Service, and Helm's hook."""

import asyncio
import base64
import contextlib
import http.client
import itertools
import random
import re
import shutil
import subprocess
import threading
import time

from containers import helm, runtime
from harness import server as server_module
from harness.waiting import wait_until

NAME = "shop-quorate"
DOMAIN = f"{NAME}-nodes.default.svc.cluster.local"
GENERATED_SECRET = f"{NAME}-cluster-secret"
RESTART_S = 1


class Pod:
    """With one container. It has an address and an emptyDir of its own."""

    _made = itertools.count()

    def __init__(self, containers, name, spec, secrets, zone=""):
        self._runtime, self._name, self.spec = containers, f"{name}.{DOMAIN}", spec
        self._container = spec["containers"][0]
        self.address = containers.connect(self._name)
        fields = {"status.podIP": self.address, "metadata.labels['topology.kubernetes.io/zone']": zone}
        self._variables = {of["name"]: self._value(of, fields, secrets) for of in self._container.get("env", ())}
        folders = {"data": containers.volume(f"data-{name}")}
        for volume in spec["volumes"]:
            secret = volume.get("secret")
            fresh = containers.volume(f"empty-{next(self._made)}")
            folders[volume["name"]] = secrets[secret["secretName"]] if secret else fresh
        mounts = {of["mountPath"]: folders[of["name"]] for of in self._container.get("volumeMounts", ())}
        self._directory = mounts.pop(self._container.get("workingDir"), "/")
        self._mounts = [(folder, path) for path, folder in mounts.items()]
        self.ready, self._ending = False, threading.Event()
        self._closed_while_ready = False
        self._start()
        self._kubelet = threading.Thread(target=self._watch, daemon=True)
        if "readinessProbe" in self._container:
            self._kubelet.start()

    @staticmethod
    def _value(variable, fields, secrets):
        source = variable.get("valueFrom", {})
        if reference := source.get("configMapKeyRef"):
            return secrets.get(reference["name"], {}).get(reference["key"], "")
        if "secretKeyRef" in source:
            return (secrets[source["secretKeyRef"]["name"]] / source["secretKeyRef"]["key"]).read_text()
        return fields[source["fieldRef"]["fieldPath"]] if source else variable["value"]

    def _run(self, command):
        return self._runtime.run(self._name, command, self._variables, self._directory, self._mounts)

    def _start(self):
        def expanded(word):
            return re.sub(r"\$\$|\$\((\w+)\)", lambda of: self._variables.get(of[1], of[0]) if of[1] else "$", word)

        self.process = self._run([*map(expanded, self._container["command"] + self._container["args"])])

    def _answers(self, probe):
        request = probe["httpGet"]
        port = next(of["containerPort"] for of in self._container["ports"] if of["name"] == request["port"])
        connection = http.client.HTTPConnection(self.address, port, probe.get("timeoutSeconds", 1))
        with contextlib.closing(connection):
            try:
                connection.request("GET", request["path"])
                return connection.getresponse().status == 200
            except OSError as error:
                self._closed_while_ready |= isinstance(error, ConnectionRefusedError) and self.serves()
                return False

    def _watch(self):
        probe, failures = self._container["readinessProbe"], 0
        # Without a random offset, the probes would be in step with the test, which waits for them.
        self._ending.wait(random.uniform(0, probe["periodSeconds"]))
        while not self._ending.is_set():
            try:
                self.process.wait(probe["periodSeconds"])
                self._closed_while_ready |= self.serves()
                self.ready = False
                if not self._ending.wait(RESTART_S):
                    self._start()
            except subprocess.TimeoutExpired:
                failures = 0 if self._answers(probe) else failures + 1
                self.ready = failures == 0 or (self.ready and failures < probe["failureThreshold"])

    def serves(self):
        return self.ready and not self._ending.is_set()

    def delete(self, gracefully=True):
        self._ending.set()
        if gracefully and self._kubelet.ident is not None:
            deadline = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
            self._run(self._container["lifecycle"]["preStop"]["exec"]["command"]).wait()
            self.process.terminate()
            code = self.process.wait(deadline - time.monotonic())
            assert code == 0, f"{self._name} ended with {code}"
            assert not self._closed_while_ready, f"{self._name} closed its ports while it was in the Service"
        self.process.kill()
        self.process.wait()
        self._runtime.disconnect(self._name)


class Release:
    """`secrets`: by name, a folder with a file for each key. The release adds the data of its ConfigMaps."""

    def __init__(self, containers, values, secrets):
        self._runtime, self._values, self._secrets = containers, values, dict(secrets)
        self.pods = []
        containers.alias("kubernetes.default.svc.cluster.local", "127.0.0.1")
        self.port = server_module.free_port()  # the Service's, on loopback
        self._loop = asyncio.new_event_loop()
        self._loop.run_until_complete(asyncio.start_server(self._forward, "127.0.0.1", self.port))
        threading.Thread(target=self._loop.run_forever, daemon=True).start()

    def close(self):
        """Deletes the pods, whose containers would otherwise be started again."""
        while self.pods:
            self.pods.pop().delete(gracefully=False)

    async def _forward(self, reader, writer):
        async def copy(source, to):
            with contextlib.suppress(OSError), contextlib.closing(to):
                while data := await source.read(1 << 16):
                    to.write(data)

        with contextlib.suppress(OSError, IndexError), contextlib.closing(writer):
            pod = random.choice([pod for pod in self.pods if pod.serves()])
            back, forth = await asyncio.open_connection(pod.address, 6379)
            await asyncio.gather(copy(reader, forth), copy(back, writer))

    def _pod(self, number):
        return Pod(self._runtime, f"{NAME}-{number}", self._spec, self._secrets, zone=f"zone-{number % 3}")

    def _create_objects(self, objects):
        """Also creates the Secret of the hook that needs an API server, which api_server_test.py runs."""
        if ("Job", f"{NAME}-secret") in objects and GENERATED_SECRET not in self._secrets:
            self._secrets[GENERATED_SECRET] = self._runtime.volume(GENERATED_SECRET)
            (self._secrets[GENERATED_SECRET] / "cluster-secret").write_text(random.randbytes(32).hex())
        for (kind, name), of in objects.items():
            if kind == "ConfigMap":
                self._secrets[name] = of["data"]
            if kind == "Secret":
                self._secrets[name] = self._runtime.volume(name)
                for key, value in of["data"].items():
                    (self._secrets[name] / key).write_bytes(base64.b64decode(value))

    def run_hook(self, replicas, job="shrink", **values):
        """Runs the hook of an upgrade to these values. Returns its exit status and its output."""
        objects = helm.render({**self._values, "replicas": replicas, **values})
        log = self._runtime.folder / "hook.log"
        log.unlink(missing_ok=True)
        hook = Pod(self._runtime, "hook", objects["Job", f"{NAME}-{job}"]["spec"]["template"]["spec"], self._secrets)
        status = hook.process.wait(runtime.WITHIN_S)
        hook.delete()
        return status, log.read_text()

    def upgrade(self, replicas):
        """Installs it, or runs the hook, scales it, and restarts the outdated pods from the highest one down."""
        if self.pods:
            status, output = self.run_hook(replicas)
            assert status == 0, output
        objects = helm.render({**self._values, "replicas": replicas})
        self._create_objects(objects)
        self._spec = objects["StatefulSet", NAME]["spec"]["template"]["spec"]
        self.pods += [self._pod(number) for number in range(len(self.pods), replicas)]
        while len(self.pods) > replicas:
            self.pods.pop().delete()
        self.wait_until_ready()
        for number in reversed(range(replicas)):
            if self.pods[number].spec != self._spec:
                self.replace([number], gracefully=True)

    def forget_size(self):
        """Makes it a release of 0.14.0, which has no ConfigMap."""
        del self._secrets[f"{NAME}-pods"]

    def replace(self, numbers, gracefully):
        """New pods get the names and volumes of these."""
        for number in numbers:
            self.pods[number].delete(gracefully)
        self.recreate(numbers)

    def recreate(self, numbers):
        """Does the same for pods that have been deleted."""
        for number in numbers:
            self.pods[number] = self._pod(number)
        self.wait_until_ready()

    def lose_volume(self, number):
        """The pod dies, and a new one gets its name and an empty volume."""
        self.pods[number].delete(gracefully=False)
        shutil.rmtree(self._runtime.volume(f"data-{NAME}-{number}"))
        self.recreate([number])

    def wait_until_ready(self):
        wait_until("all pods are ready", lambda: all(pod.serves() for pod in self.pods), runtime.WITHIN_S, 0.1)
