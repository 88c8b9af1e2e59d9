#!/usr/bin/env python3
"""The services of docker/compose.yml, acted out (runtime.py): they find each other, go on without any one,
and have their data after `down` and `up`, at other addresses."""

import argparse
import pathlib
import sys

import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from containers import runtime
from harness import wire
from harness.waiting import wait_until

PASSWORD = 'a "b" \\ #c $d'


class Project:
    def __init__(self, containers):
        self._runtime = containers
        self.services = yaml.safe_load((runtime.DOCKER / "compose.yml").read_text())["services"]
        self._processes, self._addresses = {}, {}

    def up(self, *names):
        secret = self._runtime.volume("secrets") / "password"
        secret.write_text(PASSWORD + "\n")
        for name in names:
            self._addresses[name] = self._runtime.connect(name)
            service = self.services[name]
            assert service["hostname"] == name
            variables = {"REDIS_PASSWORD_FILE": secret} if name == "one" else {"REDIS_PASSWORD": PASSWORD}
            volume = self._runtime.volume(service["volumes"][0].removesuffix(":/data"))
            command = ["quorate-entrypoint", *service["command"]]
            self._processes[name] = self._runtime.run(name, command, variables, volume)
        wait_until("all are healthy", lambda: all(map(self.is_healthy, self._processes)), runtime.WITHIN_S, 0.1)
        wait_until("all see each other", lambda: all(map(self._sees_all, self._processes)), runtime.WITHIN_S, 0.1)
        assert not any(b"#c" in pathlib.Path(f"/proc/{of.pid}/cmdline").read_bytes() for of in self._processes.values())

    def kill(self, *names):
        for name in names:
            self._processes[name].kill()
            self._processes.pop(name).wait()
            self._runtime.disconnect(name)

    def is_healthy(self, name):
        return self._runtime.run(name, ["quorate-healthcheck"], {}).wait() == 0

    def _sees_all(self, name):
        return [b"alive" in member for member in self.call(name, "DYN.MEMBERS")] == [True] * 3

    def call(self, name, *command):
        with wire.Connection(6379, host=self._addresses[name]) as connection:
            assert str(connection.call("PING")).startswith("NOAUTH")
            assert connection.call("AUTH", PASSWORD) == b"OK"
            return connection.call(*command)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True)
    server = parser.parse_args().server
    runtime.enter()
    with runtime.Runtime(server) as containers:
        project = Project(containers)
        names = list(project.services)
        project.up(*names)
        for lost, other in zip(names, names[1:] + names):
            project.kill(lost)
            write = ("MSET", f"without {lost}", 1, "last", lost)
            wait_until("a write", lambda: project.call(other, *write) == b"OK", runtime.WITHIN_S, 0.1)
            project.up(lost)
        project.kill(*names)
        project.up(*reversed(names))
        for name in names:
            found = project.call(name, "MGET", *(f"without {lost}" for lost in names), "last")
            assert found == [b"1", b"1", b"1", names[-1].encode()], (name, found)
    print("three services lost one after the other and all at once, and no key")


if __name__ == "__main__":
    main()
