"""A real Kubernetes control plane without a kubelet: etcd, the API server and the controller manager.

Objects are validated, admitted and acted on by the controllers, but no pod ever runs. The programs come from
conda-forge, and are installed once into the user's cache directory. They listen on loopback only.
"""

import json
import pathlib
import secrets
import shutil
import subprocess
import tempfile
from typing import Any

from harness import conda_forge
from harness import server as server_module
from harness.waiting import wait_until

WITHIN_S = 180
PACKAGES = ("kubernetes-server", "kubernetes-client", "kubernetes-helm", "etcd")
CONTROLLERS = "statefulset,job,garbagecollector,serviceaccount,resourcequota"


def programs() -> pathlib.Path:
    """Returns their directory, or ends this process as skipped."""
    return conda_forge.program("kubernetes", "kube-apiserver", *PACKAGES).parent


class ControlPlane:
    def __init__(self) -> None:
        self._folder = pathlib.Path(tempfile.mkdtemp(prefix="quorate-kubernetes-"))
        # Nothing is inherited, so that no program can find the user's own cluster or a proxy.
        self._environment = {
            "PATH": f"{programs()}:/usr/bin:/bin",
            "HOME": str(self._folder),
            "KUBECONFIG": str(self._folder / "kubeconfig"),
        }
        self._port = server_module.free_port()
        self._processes: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        etcd, peer = (f"http://127.0.0.1:{server_module.free_port()}" for _ in range(2))
        self._start(
            f"etcd --data-dir etcd --unsafe-no-fsync --listen-client-urls {etcd} --advertise-client-urls {etcd} "
            f"--listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
        )
        port, token = self._port, secrets.token_hex(16)
        (self._folder / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        self.run("openssl", "genrsa", "-out", "accounts.key", "2048")
        self._start(
            f"kube-apiserver --etcd-servers {etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 "
            f"--secure-port {port} --cert-dir certificates --token-auth-file tokens --authorization-mode RBAC "
            "--endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 "
            "--service-account-issuer https://kubernetes.default.svc "
            "--service-account-key-file accounts.key --service-account-signing-key-file accounts.key"
        )
        cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "certificates/apiserver.crt"}
        configuration = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (self._folder / "kubeconfig").write_text(json.dumps(configuration))
        wait_until("the API server is ready", self._is_ready, WITHIN_S, 1, lambda: self._log_tail("kube-apiserver"))
        self._start(
            "kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false "
            f"--controllers {CONTROLLERS}"
        )

    def close(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()
        shutil.rmtree(self._folder)

    def launch(self, *command: str) -> subprocess.Popen[str]:
        """Starts kubectl or helm. Its error messages are part of its output."""
        pipe, same = subprocess.PIPE, subprocess.STDOUT
        return subprocess.Popen(command, env=self._environment, cwd=self._folder, stdout=pipe, stderr=same, text=True)

    def run(self, *command: str) -> str:
        process = self.launch(*command)
        output = process.communicate()[0]
        assert process.returncode == 0, f"{' '.join(command)}: {output}"
        return output

    def objects(self, namespace: str, kind: str) -> dict[str, Any]:
        """Returns the objects of one kind by name."""
        items = json.loads(self.run("kubectl", "-n", namespace, "get", kind, "-o", "json"))["items"]
        return {item["metadata"]["name"]: item for item in items}

    def run_container(self, pod: Any) -> subprocess.CompletedProcess[str]:
        """Runs the command of a pod that uses the API as a process, with the credentials of its service account."""
        namespace, (container,) = pod["metadata"]["namespace"], pod["spec"]["containers"]
        account = pathlib.Path(tempfile.mkdtemp(dir=self._folder))
        token = self.run("kubectl", "-n", namespace, "create", "token", pod["spec"]["serviceAccountName"])
        (account / "token").write_text(token.strip())
        (account / "namespace").write_text(namespace)
        shutil.copy(self._folder / "certificates" / "apiserver.crt", account / "ca.crt")
        (mount,) = container["volumeMounts"]
        words = [word.replace("$$", "$") for word in container["command"] + container["args"]]
        command = [str(account) if word == mount["mountPath"] else word for word in words]
        address = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(self._port)}
        pipe, same = subprocess.PIPE, subprocess.STDOUT
        return subprocess.run(command, env={"PATH": "/usr/bin:/bin", **address}, stdout=pipe, stderr=same, text=True)

    def _start(self, command: str) -> None:
        words = command.split()
        with open(self._folder / f"{words[0]}.log", "w") as log:
            process = subprocess.Popen(words, env=self._environment, cwd=self._folder, stdout=log, stderr=log)
        self._processes.append(process)

    def _is_ready(self) -> bool:
        probe = self.launch("kubectl", "get", "--raw", "/readyz")
        return probe.communicate()[0] == "ok"

    def _log_tail(self, program: str) -> str:
        return (self._folder / f"{program}.log").read_text()[-3000:]
