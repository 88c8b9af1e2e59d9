"""Private mount namespaces, in which a test can mount a small disk or show a server a container's memory limit."""

import functools
import subprocess

NOT_PERMITTED = "this user may not create a mount namespace with unshare"


@functools.cache
def unshare():
    """Returns the words that run a command in a new mount namespace, or None if that is not permitted."""
    for options in (["--mount"], ["--mount", "--map-root-user"]):
        if subprocess.run(["unshare", *options, "true"], capture_output=True, check=False).returncode == 0:
            return ["unshare", *options]
    return None


def container(memory_limit):
    """Returns a Server's wrapper under which it reads this limit from its cgroup. The kernel does not enforce it."""
    script = f'mount -t tmpfs none /sys/fs/cgroup && echo {memory_limit} >/sys/fs/cgroup/memory.max && exec "$@"'
    return [*unshare(), "sh", "-c", script, "sh"]
