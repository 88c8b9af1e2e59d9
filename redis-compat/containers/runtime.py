"""Acts a container runtime out, with processes in network namespaces: the image's programs and user, an
address that changes with each container's network, and stable names. Needs root.
"""

import collections
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from harness import network

DOCKER = pathlib.Path(__file__).resolve().parents[2] / "docker"
USER = 999
HOSTS = 7  # few, so that a node gets the address that another one has had
WITHIN_S = 120


def enter():
    """Goes on in a network of its own, or ends as skipped."""
    if os.geteuid() != 0:
        print("skipped: containers run as another user, which needs root")
    elif network.enter():
        return
    sys.exit(network.SKIPPED)


class Runtime:
    def __init__(self, server):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="quorate-containers-"))
        self.folder.chmod(0o755)
        self._network = network.Network(HOSTS)
        self._free = collections.deque(range(HOSTS))
        self._hosts = {}  # by name
        self._aliases = {"localhost": "127.0.0.1"}
        self._processes = []
        programs = self.volume("bin")
        shutil.copy(server, programs / "quorate-server")
        for script in ("entrypoint", "healthcheck"):
            shutil.copy(DOCKER / script, programs / f"quorate-{script}")
        self._environment = {"PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin", "QUORATE_HTTP_PORT": "8379"}
        (self.folder / "nsswitch.conf").write_text("hosts: files\n")
        self._write_hosts()
        for name in ("hosts", "nsswitch.conf"):
            network.run("mount", "--bind", self.folder / name, f"/etc/{name}")

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        for process in self._processes:
            process.kill()
            process.wait()
        for log in sorted(self.folder.glob("*.log")) if failure else ():
            print(f"--- {log.name}", *log.read_text().splitlines()[-25:], sep="\n")
        shutil.rmtree(self.folder)

    def volume(self, name):
        path = self.folder / name
        path.mkdir(exist_ok=True)
        os.chown(path, USER, USER)
        return path

    def connect(self, name):
        """Gives the name an address, and returns that."""
        self._hosts[name] = self._free.popleft()
        self._write_hosts()
        return self._network.address(self._hosts[name])

    def alias(self, name, address):
        self._aliases[name] = address
        self._write_hosts()

    def disconnect(self, name):
        self._free.append(self._hosts.pop(name))
        self._write_hosts()

    def _write_hosts(self):
        lines = [f"{self._network.address(host)} {name}\n" for name, host in self._hosts.items()]
        lines += [f"{address} {name}\n" for name, address in self._aliases.items()]
        with open(os.open(self.folder / "hosts", os.O_WRONLY | os.O_CREAT, 0o644), "w") as file:
            file.write("".join(lines).ljust(4096))  # never empty for a reader

    def run(self, name, command, environment, directory="/", mounts=()):
        """Starts a process in the network of that name, whose first label is its host name.
        `mounts`: pairs of a folder and a path below /run."""
        hostname = name.partition(".")[0]
        script = f"hostname {hostname} && "
        script += "".join(f"mkdir -p {path} && mount --bind {folder} {path} && " for folder, path in mounts)
        script += f'exec setpriv --reuid={USER} --regid={USER} --clear-groups "$@"'
        with open(self.folder / f"{hostname}.log", "a") as log:
            process = subprocess.Popen(
                [*self._network.wrapper(self._hosts[name]), "unshare", "--uts", "sh", "-c", script, "sh", *command],
                env={**self._environment, **environment},
                cwd=directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self._processes.append(process)
        return process
