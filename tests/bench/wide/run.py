#!/usr/bin/python3
"""Compares the processor time of each feature through each interface with that of a plain baseline, on a small and on
a large input. Prints a Markdown table, in which a bold ratio misses its target, and then the five worst rows."""

import argparse
import contextlib
import fnmatch
import importlib.util
import os
import pathlib
import shutil
import signal
import statistics
import sys
import tempfile
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

import wide_lambdas
import wide_objects
import wide_readings
from harness import ROOT
from wide_kit import Row, Site

# Each source of rows, with its features and the programs or packages that it needs beyond pandas.
SOURCES = ((wide_objects.single, "put get", "redis-server"), (wide_objects.listing, "list query", "sqlite3"),
           (wide_readings.versions, "history watch", "sqlite3"), (wide_readings.tables, "aggregate tensor grid prefix", "duckdb pyarrow"),
           (wide_readings.loading, "import replay", ""), (wide_lambdas.runs, "lambda lambda-put lambda-state lambda-get", ""),
           (wide_lambdas.lag, "on_results", ""))
PROGRAMS = "redis-server", "sqlite3"
HEAD = "| Feature | Interface | Input | Sluice, µs each | Baseline | Ratio | Target |\n|---|---|---|---|---|---|---|"


def measured(site: Site, row: Row, rounds: int) -> tuple[float, str]:
    """The median ratio, and the row's line."""
    turns = [*site.measure(row, rounds)]
    ratios = [ours / plain for ours, plain in turns]
    ratio = statistics.median(ratios)
    mark = "**" if row.target is not None and ratio > row.target else ""
    return ratio, (f"| {row.feature} | {row.interface} | {row.size} | {statistics.median(ours for ours, _ in turns) * 1e6:,.1f} | {row.baseline} | "
                   f"{mark}{ratio:.1f}{mark} ({min(ratios):.1f}–{max(ratios):.1f}) | {row.target or ''} |")


def main() -> None:
    features = " ".join(names for _, names, _ in SOURCES).split()
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--features", nargs="+", choices=features, default=features, metavar="FEATURE", help="those to measure")
    parser.add_argument("--interface", default="*", help="a pattern, such as REST or 'Python*'")
    parser.add_argument("--sizes", nargs="+", choices=["small", "large"], default=["small", "large"], help="of the inputs")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1, help="the baselines always keep one copy")
    parser.add_argument("--rounds", type=int, default=3, help="of each row")
    parser.add_argument("--disk", default=str(ROOT / "build"), help="directory for the data")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    results: list[tuple[float, str]] = []
    print(HEAD)
    for source, names, needs in SOURCES:
        if set(names.split()).isdisjoint(options.features):
            continue
        if missing := [each for each in needs.split() if not (shutil.which(each) if each in PROGRAMS else importlib.util.find_spec(each))]:
            print(f"| {', '.join(names.split())} | | | | not installed: {', '.join(missing)} | | |")
            continue
        with contextlib.ExitStack() as stack:  # a new cluster, so that no rows pay for the compactions of others
            site = Site(options.nodes, pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk))), stack)
            for row in (row for size in options.sizes for row in source(site, size == "large")):
                if row.feature in options.features and fnmatch.fnmatch(row.interface, options.interface):
                    results.append(measured(site, row, options.rounds))
                    print(results[-1][1], flush=True)
    print("", HEAD, *(line for _, line in sorted(results, reverse=True)[:5]), sep="\n")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    main()
