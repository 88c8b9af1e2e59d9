"""Runs peers_bench for the commands `bench`, `latency_pairs` and `compression_bench`, which are its aliases."""

import argparse
import pathlib
import runpy

PASSED_ON = ("server", "rounds", "seconds", "keys", "size", "clients", "json")


def peers_bench(arguments: argparse.Namespace, peer: str, *further: object) -> int:
    """Passes on the options that have the same names, and returns the exit code. The rows of several
    calls accumulate in the file of --json."""
    words = ["--peer", pathlib.Path(peer).name, peer]
    for name in PASSED_ON:
        if (value := getattr(arguments, name, None)) is not None:
            words += [f"--{name}", str(value)]
    for pair in getattr(arguments, "option", ()):
        words += ["--option", pair]
    main = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[1] / "peers_bench"))["main"]
    return int(main([*words, *map(str, further)]))
