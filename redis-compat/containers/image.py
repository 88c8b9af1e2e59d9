"""Runs containers of the image without a container engine. Needs root.

The image is the folder that QUORATE_IMAGE_ROOT names (docker/try-image). Without it, the last stage of the
Dockerfile is carried out in an empty folder, with this machine's /usr for the base image and its packages.
A container has its own copy of that folder, its own processes, and a network with only a loopback interface.
"""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

from harness.waiting import wait_until

SOURCE = pathlib.Path(__file__).resolve().parents[2]
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
DOCKER_CAPABILITIES = ("chown", "dac_override", "fowner", "kill", "net_bind_service", "setgid", "setpcap", "setuid")
UNSHARE = ("unshare", "--mount", "--pid", "--fork", "--kill-child")


def is_permitted():
    probe = [*UNSHARE, "--net", "--mount-proc", "true"]
    return os.geteuid() == 0 and subprocess.run(probe, capture_output=True).returncode == 0


def last_stage():
    """Returns the instructions of the Dockerfile's last stage, as pairs of a name and its operand."""
    text = (SOURCE / "docker/Dockerfile").read_text().rpartition("\nFROM ")[2].replace("\\\n", "")
    return re.findall(r"^([A-Z]+) (.*)", text, re.MULTILINE)


class Image:
    def __init__(self, folder, server):
        self.folder = folder
        self.root = folder / "image"
        declared = dict(last_stage())
        self.entrypoint, self.command = json.loads(declared["ENTRYPOINT"]), json.loads(declared["CMD"])
        self.health_check = shlex.join(json.loads(declared["HEALTHCHECK"].partition(" CMD ")[2]))
        self.environment = {"PATH": PATH, **dict(pair.split("=") for pair in declared["ENV"].split())}
        self.directory = declared["WORKDIR"]
        self.is_built = "QUORATE_IMAGE_ROOT" in os.environ
        if self.is_built:
            subprocess.run(["cp", "-a", os.environ["QUORATE_IMAGE_ROOT"], self.root], check=True)
        else:
            self._lay_out(server)
        (self.root / "etc/hosts").write_text("127.0.0.1 localhost\n")

    def _lay_out(self, server):
        for name in ("dev", "etc", "proc", "run", "tmp", "usr/local/bin", "var"):
            (self.root / name).mkdir(parents=True)
        (self.root / "tmp").chmod(0o1777)
        for name in ("bin", "sbin", "lib", "lib64"):
            (self.root / name).symlink_to(f"usr/{name}")
        (self.root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
        (self.root / "etc/group").write_text("root:x:0:\n")
        for instruction, operand in last_stage():
            if instruction == "COPY":
                *sources, target = operand.split()
                for source in (pathlib.Path(name) for name in sources if not name.startswith("--")):
                    copy = self.root / (target + source.name if target.endswith("/") else target)[1:]
                    copy.parent.mkdir(parents=True, exist_ok=True)
                    shutil.copy(server if operand.startswith("--from") else SOURCE / source, copy)
            elif instruction == "RUN" and not operand.startswith("apt-get"):
                steps = [*self.mount_steps(self.root), shlex.join(["chroot", str(self.root), "sh", "-c", operand])]
                subprocess.run([*UNSHARE, "sh", "-ec", "\n".join(steps)], env={"PATH": PATH}, check=True)

    def mount_steps(self, root):
        """Returns the commands that make `root` a root file system, and the working directory."""
        steps = [f"mount --bind {root} {root}", f"cd {root}", "mount -t proc proc proc", "mount -t tmpfs none dev"]
        steps += [f"touch dev/{name}; mount --bind /dev/{name} dev/{name}" for name in ("null", "urandom")]
        steps += ["ln -s /proc/self/fd dev/fd", "ln -s fd/0 dev/stdin", "ln -s fd/1 dev/stdout"]
        if not self.is_built:
            steps += ["mount --bind usr/local tmp", "mount --bind -o ro /usr usr", "mount --bind tmp usr/local"]
            steps += ["umount tmp"]
        return steps


class Container:
    """What `docker run` starts. `mounts` maps a path in the container to one of this machine, and those in
    `read_only` cannot be written, where "/" is the image. With `pod` it shares the network of that container."""

    def __init__(self, image, command=(), entrypoint=None, environment=None, mounts=None, read_only=(), user="0:0",
                 capabilities=DOCKER_CAPABILITIES, pod=None):
        folder = pathlib.Path(tempfile.mkdtemp(dir=image.folder))
        self._log, root = folder / "log", folder / "root"
        subprocess.run(["cp", "-al", image.root, root], check=True)
        steps = [*image.mount_steps(root), "ip link set lo up"]
        for path, source in {"/data": root / "data", **(mounts or {})}.items():
            steps.append(f"mkdir -p .{path}" if source.is_dir() else f"install -D /dev/null .{path}")
            steps.append(f"mount --bind {source} .{path}")
        steps += [f"mount -o remount,bind,ro {root}{path}" for path in read_only]
        uid, gid = user.split(":")
        allowed = ",+".join(["-all", *capabilities])
        self._as_user = ["setpriv", "--reuid", uid, "--regid", gid, "--clear-groups", "--inh-caps=-all"]
        self._as_user.append(f"--bounding-set={allowed}")
        self._environment = {**image.environment, **(environment or {})}
        words = [*entrypoint, *command] if entrypoint else [*image.entrypoint, *(command or image.command)]
        steps.append(f'exec unshare --root=. --wd={image.directory} "$@"')
        network = ["nsenter", "--net", "--target", str(pod.pid())] if pod else ["unshare", "--net"]
        with open(self._log, "w") as log:
            self._process = subprocess.Popen(
                [*network, *UNSHARE, "sh", "-ec", "\n".join(steps), "sh", *self._as_user, *words],
                env=self._environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, umask=0o022)
        wait_until("the container's root", self._has_changed_root, details=self.log)

    def _has_changed_root(self):
        with contextlib.suppress(OSError, ValueError):
            return not os.path.samefile(f"/proc/{self.pid()}/root", "/")
        return not self.is_running()

    def pid(self):
        """Returns this machine's number of the container's first process."""
        return int(pathlib.Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text())

    def is_running(self):
        return self._process.poll() is None

    def log(self):
        return self._log.read_text()

    def run(self, script):
        """Does what `docker exec sh -c` does, and returns the completed process with all its output in stdout."""
        enter = ["nsenter", "--mount", "--net", "--pid", "--root", "--wd", "--target", str(self.pid())]
        return subprocess.run([*enter, *self._as_user, "sh", "-c", script], env=self._environment, text=True,
                              timeout=60, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def stop(self, how=signal.SIGKILL):
        with contextlib.suppress(OSError, ValueError):
            os.kill(self.pid(), how)
        return self.wait()

    def wait(self):
        return self._process.wait(60)
