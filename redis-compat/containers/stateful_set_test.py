#!/usr/bin/env python3
"""The chart's StatefulSet, acted out (kubernetes.py), under redis-py, ioredis and Sidekiq, which know only the
Service: pods are killed and restarted, three grow to five and shrink again, one loses its volume, and all die at once.
No command may fail but around a kill, and no acknowledged one is lost.

--tls installs it with certificates, and only grows and shrinks it.
"""

import argparse
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import time

import redis

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import helm, kubernetes, runtime
from harness import authority
from harness.waiting import wait_until

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = {
    "redis-py": [sys.executable, HERE / "steady_redis_py.py"],
    "ioredis": ["node", HERE / "steady_ioredis.mjs"],
    "sidekiq": ["ruby", HERE / "steady_sidekiq.rb"],
}
PASSWORD = "secret"
AFTER_KILL_S = 2
KEYS = 20_000


def follows_a_kill(moment, kills):
    return any(0 <= moment - kill < AFTER_KILL_S for kill in kills)


class Clients:
    """Each counts up a key of its name until its input ends. It prints a line for each command that fails, with the
    time first, and at last how many have not."""

    def __init__(self, port):
        url = f"redis://:{PASSWORD}@127.0.0.1:{port}"
        self._processes = {
            name: subprocess.Popen([*command, url], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            for name, command in CLIENTS.items()
        }

    def close(self):
        for process in self._processes.values():
            process.kill()

    def end(self, connection, kills):
        """Returns how many things are wrong."""
        wrong = 0
        for name, process in self._processes.items():
            *failures, done = process.communicate("", runtime.WITHIN_S)[0].splitlines()
            unexcused = [of for of in failures if not follows_a_kill(float(of.split()[0]), kills)]
            extra = int(connection.get(name)) - int(done)  # a client may send again what was not answered
            print(f"{name}: {done} done, {len(failures)} failed, {len(unexcused)} not at a kill, {extra} more counted")
            print(*unexcused[:5], sep="\n", end="\n" if unexcused else "")
            wrong += len(unexcused) + (not 0 <= extra <= len(failures) + len(kills)) + (int(done) < 100)
        return wrong


@contextlib.contextmanager
def step(what):
    begin = time.time()
    yield
    print(f"{begin:.1f} {what}: {time.time() - begin:.1f} s", flush=True)


def scale(release, connection, *counts):
    for replicas in counts:
        with step(f"to {replicas} pods"):
            release.upgrade(replicas)
        members = connection.execute_command("DYN.MEMBERS")
        assert [b"normal" in of for of in members] == [True] * replicas, members


def has_three_members(connection):
    members = connection.execute_command("DYN.MEMBERS")
    return [b"normal" in of and b"alive" in of for of in members] == [True] * 3


def disturb(release, connection):
    """Returns when pods were killed."""
    kills = []
    for number in range(3):
        with step(f"pod {number} killed"):
            kills.append(time.time())
            release.replace([number], gracefully=False)
    with step("all restarted one by one"):
        for number in reversed(range(3)):
            release.replace([number], gracefully=True)
    scale(release, connection, 5, 3, 4, 3)  # the fourth finds the volume of a node that has left
    return kills


def secrets_in(containers, tls):
    secrets = {"password": containers.volume("password"), "tls": containers.volume("tls")}
    (secrets["password"] / "password").write_text(PASSWORD)
    if tls:
        signer = authority.Authority(containers.folder, "authority")
        for source, name in zip((*signer.sign("node"), signer.certificate), ("tls.crt", "tls.key", "ca.crt")):
            os.chown(shutil.copy(source, secrets["tls"] / name), runtime.USER, runtime.USER)
    return secrets


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    parser.add_argument("--tls", action="store_true")
    arguments = parser.parse_args()
    helm.program()
    runtime.enter()
    with runtime.Runtime(arguments.server) as containers:
        secrets = secrets_in(containers, arguments.tls)
        values = {"password": {"secret": "password"}, "tls": {"secret": "tls" if arguments.tls else ""}}
        release = kubernetes.Release(containers, values, secrets)
        with step("installed"):
            release.upgrade(3)
        tls = {"ssl": True, "ssl_ca_certs": secrets["tls"] / "ca.crt"} if arguments.tls else {}
        connection = redis.Redis("127.0.0.1", release.port, password=PASSWORD, **tls)
        keys = [f"key-{i}" for i in range(KEYS)]
        connection.mset(dict(zip(keys, keys)))
        wrong = 0
        if arguments.tls:
            scale(release, connection, 4, 3)
        else:
            with contextlib.closing(Clients(release.port)) as clients:
                time.sleep(3)
                wrong = clients.end(connection, disturb(release, connection))
            with step("pod 0 lost its volume"):
                release.lose_volume(0)
                wait_until("the pod replaces its dead member", lambda: has_three_members(connection), runtime.WITHIN_S)
        with step("all died"):
            release.replace(range(3), gracefully=False)
        assert connection.mget(keys) == [key.encode() for key in keys], "keys are lost"
        assert wrong == 0, "clients have seen failures"
    print("all keys are there")


if __name__ == "__main__":
    main()
