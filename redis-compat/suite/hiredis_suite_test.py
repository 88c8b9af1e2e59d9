#!/usr/bin/env python3
"""The tests that hiredis brings along, run against the server under test.

They are those of Debian's source package. Exits with 77 if the sources cannot be had.
"""

import argparse
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import server as server_module
from suite import source_package

SKIPPED = 77


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True, help="the server binary under test")
    arguments = parser.parse_args()
    source = source_package.unpacked("hiredis")
    if source is None:
        print("The sources of hiredis cannot be fetched")
        return SKIPPED
    subprocess.run(["make", "hiredis-test"], cwd=source, check=True, capture_output=True)
    with tempfile.TemporaryDirectory() as folder:
        socket = f"{folder}/socket"
        options = [("unixsocket", socket)]
        with server_module.Server(arguments.server, options=options) as server:
            command = ["./hiredis-test", "-h", server.host, "-p", str(server.port), "-s", socket]
            ended = subprocess.run(command, cwd=source, check=False, capture_output=True, text=True)
    failed = [line for line in ended.stdout.splitlines() if "FAILED" in line]
    print(f"{ended.stdout.count('PASSED')} passed", *failed, sep="\n")
    return 1 if failed or ended.returncode != 0 or "PASSED" not in ended.stdout else 0


if __name__ == "__main__":
    sys.exit(main())
