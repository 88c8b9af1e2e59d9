"""The source packages of Debian 12, fetched once, into the user's cache."""

import os
import pathlib
import subprocess
from typing import Optional

RELEASE = "bookworm"


def source_lines() -> str:
    """Returns a deb-src line for each archive from which apt installs this release of Debian."""
    command = ["apt-get", "indextargets", "--format", f"deb-src $(REPO_URI) {RELEASE} main"]
    command += ["Created-By: Packages", "Origin: Debian", f"Codename: {RELEASE}"]
    listed = subprocess.run(command, check=False, capture_output=True, text=True).stdout
    return "".join(sorted(set(listed.splitlines(keepends=True))))


def unpacked(package: str) -> Optional[pathlib.Path]:
    """The directory of its sources; None if there is no way to them."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"))
    place = cache / f"quorate-{package}-source"
    found = sorted(place.glob(f"{package}-*/"))
    if found:
        return found[0]
    sources = source_lines()
    if not sources:
        return None
    (place / "lists" / "partial").mkdir(parents=True, exist_ok=True)
    (place / "sources.list").write_text(sources, encoding="ascii")
    apt = ["apt-get", "-o", f"Dir::Etc::sourcelist={place}/sources.list"]
    apt += ["-o", "Dir::Etc::sourceparts=/dev/null", "-o", f"Dir::State::lists={place}/lists"]
    for command in ([*apt, "update"], [*apt, "source", "--download-only", package]):
        if subprocess.run(command, cwd=place, check=False, capture_output=True).returncode != 0:
            return None
    for archive in place.glob(f"{package}_*.orig.tar.*"):
        subprocess.run(["tar", "xf", archive], cwd=place, check=True)
    return next(iter(place.glob(f"{package}-*/")))
