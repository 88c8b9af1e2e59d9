"""`peers_bench --write-manual`: measures the tables of the manual, and writes them into its pages.

A table stands between the comments `<!-- peers_bench: NAME -->` and `<!-- end -->`.
"""

import argparse
import dataclasses
import pathlib
import re
import shlex
import subprocess
from collections.abc import Callable, Sequence

from benchmarks import growth_plot, measure, peer_table
from benchmarks.peer_table import Table

ROOT = pathlib.Path(__file__).resolve().parents[2]
PERFORMANCE = ROOT / "docs/reference/performance.md"
GROWTH_PLOT = ROOT / "docs/reference/growth.svg"
README = ROOT / "README.md"


@dataclasses.dataclass(frozen=True)
class Section:
    """The options of peers_bench that measure a section, and a pattern for the titles of the rows that it shows."""

    options: str
    rows: str = ""


SECTIONS = {
    "results": Section("--only cache --rows get-16,get-1,set-16,set-1 --seconds 1 --rest 8"),
    "applications": Section("--only applications --rows set,set-1,set-1m,mset,hset,lpush,incr,enqueue,multi,limiter,"
                            "one-client,bullmq,sidekiq"),
    # SPOP and ZPOPMIN mostly find their collections empty.
    "commands": Section("--only cpu --rows families --keys 100000 --seconds 0.5 --rounds 3", "^(?!SPOP|ZPOP).*CPU"),
    "scripts": Section("--only cpu --rows scripts --keys 1000 --seconds 0.5 --rounds 3", "CPU"),
    "latency": Section("--only tail --seconds 3 --rounds 3", r"^p(50|99|99\.9)$"),
    "threads": Section("--only threads --rows get-1,set-1,mget,job,get-tls,set-3 --rounds 3"
                       " --peer-option appendonly=no"),
    "growth": Section("--only growth --rounds 3"),
    "memory": Section("--only memory"),
    "compression": Section("--only compression --keys 500000 --maxmemory-mb 256 --rounds 3", "CPU|MiB|kept"),
}
# The rows of the README: the section, the index of its table, the title there, and the title in the README.
HEADLINES = (
    ("results", 0, "GET `-P 16`", "GET in pipelines of 16, one node"),
    ("results", 0, "SET `-P 16`", "SET in pipelines of 16, one node"),
    ("results", 0, "SET `-P 1`", "SET, one node"),
    ("results", 1, "GET `-P 1`", "GET, three nodes"),
    ("results", 1, "SET `-P 16`", "SET in pipelines of 16, three nodes"),
    ("results", 1, "SET `-P 1`", "SET, three nodes"),
    ("applications", 0, "a script that enqueues a job, coordinator", "A script that enqueues a job, three nodes"),
    ("applications", 0, "MULTI of three keys, coordinator", "A transaction of three keys, three nodes"),
)


def replace_block(page: pathlib.Path, name: str, text: str) -> None:
    block = re.compile(rf"(<!-- peers_bench: {name} -->\n).*?(<!-- end -->)", re.DOTALL)
    changed, count = block.subn(lambda found: f"{found[1]}\n{text}\n{found[2]}", page.read_text())
    if count != 1:
        raise ValueError(f"{page} has {count} places for the table '{name}'")
    page.write_text(changed)


def for_manual(table: Table, section: Section) -> Table:
    """Leaves out the project's targets, and the rows that the section does not show."""
    head, *rows = table
    columns = len(head) - (head[-1] == peer_table.TARGET_COLUMN)
    return [cells[:columns] for cells in (head, *(row for row in rows if re.search(section.rows, row[0])))]


def headlines(tables: dict[str, list[Table]], peers: Sequence[str]) -> Table:
    summary: Table = [("CPU per request", "Quorate, µs", *(f"ratio to {name}" for name in peers))]
    for section, index, title, shown in HEADLINES:
        (row,) = (row for row in tables[section][index] if row[0] == f"{title}, µs of CPU")
        ours, *ratios = row[len(peers) + 1 :]
        summary.append((shown, f"{float(ours):.1f}", *(ratio.split()[0] for ratio in ratios)))
    return summary


def setting(server: str) -> str:
    machine = measure.machine()
    banner = subprocess.run([server, "--version"], capture_output=True, text=True, check=True).stdout
    (version, *_) = re.findall(r"\d+\.\d+\.\d+", banner)
    return f"The figures are those of Quorate {version}, on {machine['cores']} cores of an {machine['cpu']}.\n"


def write(arguments: argparse.Namespace, run_groups: Callable[[list[str]], int]) -> None:
    """`run_groups` runs peers_bench with these options. The last peer must be a Redis 8, for the group `threads`."""
    tables = {}
    for name, section in SECTIONS.items():
        peers = arguments.peer[-1:] if name == "threads" else arguments.peer
        peer_table.printed_tables.clear()
        run_groups(["--server", arguments.server, "--generator", arguments.generator, *shlex.split(section.options),
                    *(word for peer in peers for word in ("--peer", *peer))])
        tables[name] = [for_manual(table, section) for table in peer_table.printed_tables]
        replace_block(PERFORMANCE, name, "\n".join(map(peer_table.markdown, tables[name])))
    GROWTH_PLOT.write_text(growth_plot.draw(tables["growth"][0]))
    replace_block(PERFORMANCE, "setting", setting(arguments.server))
    replace_block(README, "headlines", peer_table.markdown(headlines(tables, [name for name, _ in arguments.peer])))
