"""Installs programs from conda-forge for the long tests, once, into the user's cache directory."""

import os
import pathlib
import shutil
import subprocess
import sys

SKIPPED = 77


def program(environment: str, name: str, *packages: str) -> pathlib.Path:
    """Returns the path of a program. Where micromamba is missing, it ends this process as skipped."""
    prefix = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache")) / f"quorate-{environment}"
    path = prefix / "bin" / name
    if not path.exists():
        if shutil.which("micromamba") is None:
            print("skipped: micromamba is missing, and the test needs", *packages)
            sys.exit(SKIPPED)
        create = ["micromamba", "create", "-q", "-y", "-p", str(prefix), "--override-channels", "-c", "conda-forge"]
        subprocess.run([*create, *packages], check=True)
    return path


def run_with_python(environment: str, *packages: str) -> None:
    """Runs this program again with a Python that has the packages, and returns only there."""
    python = program(environment, "python", *packages)
    if pathlib.Path(sys.prefix).resolve() != python.parents[1].resolve():
        os.execv(python, [str(python), *sys.argv])
