#!/usr/bin/env python3
"""Checks the manual against the repository and the server.

Every relative link in a Markdown file must lead to a file and a heading that exist, and so must every page under docs/
that any file mentions. The table of pages and the list of metrics must be complete.

  manual_test.py --server PATH
"""

import argparse
import pathlib
import re
import sys
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from harness import server as server_module

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
# The other top-level directories are not part of the repository: builds, data and caches.
DIRECTORIES = [".ci", "cmake", "conf", "docker", "docs", "include", "redis-compat", "scripts", "src", "tests"]
SKIPPED = {"corpus", "node_modules", "released", "__pycache__"}
METRIC = r"(?:redis|quorate)_\w+"


def text_of(path):
    return path.read_text(encoding="utf-8", errors="replace")


def repository_files():
    paths = [*ROOT.iterdir(), *(path for name in DIRECTORIES for path in (ROOT / name).rglob("*"))]
    return sorted(path for path in paths if path.is_file() and not SKIPPED & set(path.relative_to(ROOT).parts))


def anchors(page):
    """Returns the anchors that GitHub gives to the headings of a page."""
    headings = re.findall(r"^#+ (.+)$", text_of(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def links(page):
    """Yields the text, the target file and the anchor of each relative link on a page."""
    for link in re.findall(r"\]\(([^)\s]+)\)", text_of(page)):
        if not re.match(r"[a-z]+:", link):
            path, _, anchor = link.partition("#")
            yield link, (page.parent / path).resolve() if path else page, anchor


def broken_references():
    for path in repository_files():
        name = path.relative_to(ROOT)
        for mentioned in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", text_of(path)):
            if not (ROOT / mentioned).exists():
                yield f"{name} mentions {mentioned}, which does not exist"
        if path.suffix == ".md":
            for link, target, anchor in links(path):
                if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
                    yield f"{name} links to {link}, which does not exist"


def unlisted_pages():
    index = DOCS / "README.md"
    listed = {index, *(target for _, target, _ in links(index))}
    for page in sorted(set(DOCS.rglob("*.md")) - listed):
        yield f"docs/README.md does not list {page.relative_to(DOCS)}"


def served_metrics(binary):
    port = server_module.free_port()
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with server_module.Server(binary, options=[("http-port", port)]):
        with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
            return set(re.findall(r"^# TYPE (\w+)", response.read().decode(), re.MULTILINE))


def mismatched_metrics(binary):
    # A node serves some metrics only in a cluster, as a replica or during a long task, so the sources are read too.
    sources = "".join(text_of(path) for path in (ROOT / "src" / "http").rglob("metric*.cc"))
    existing = served_metrics(binary) | set(re.findall(rf'^ *\{{"({METRIC})",', sources, re.MULTILINE))
    rows = re.findall(r"^\| (`.*?) \|", text_of(DOCS / "reference" / "metrics.md"), re.MULTILINE)
    documented = set(re.findall(rf"`({METRIC})", " ".join(rows)))
    for name in sorted(existing - documented):
        yield f"docs/reference/metrics.md does not describe {name}"
    for name in sorted(documented - existing):
        yield f"docs/reference/metrics.md describes {name}, which does not exist"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", required=True)
    arguments = parser.parse_args()
    problems = [*broken_references(), *unlisted_pages(), *mismatched_metrics(arguments.server)]
    print("\n".join(problems) or "The manual is consistent.")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
