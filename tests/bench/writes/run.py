#!/usr/bin/python3
"""Measures storage and replication beside the last release and other systems, and prints a Markdown table.

A result in bold misses its target. Notes follow the table.
"""

import argparse
import dataclasses
import functools
import json
import os
import pathlib
import signal
import sys
import time

import background
import costs
import edge
import footage
import machine
import pipeline
import rates
import refill
import scrubbing
import servers
import storage
import tail
from rates import PEERS
from servers import ROOT
from table import HEADER, MANUAL_HEADER, Line, Options, Row

MAIN_ROWS: dict[str, Row] = {**pipeline.ROWS, **rates.ROWS, **tail.ROWS, **storage.ROWS, **background.ROWS, **machine.ROWS}
ROWS: dict[str, Row] = {**MAIN_ROWS, **rates.ACKNOWLEDGED_ROWS, **costs.ROWS, **edge.ROWS, **scrubbing.ROWS, **refill.ROWS, **footage.ROWS}
ROWS |= {"keys": costs.new_keys, "random-keys": functools.partial(costs.new_keys, scatter=True)}


def names(parser: argparse.ArgumentParser, text: str, known: list[str]) -> list[str]:
    chosen = [name for name in text.split(",") if name]
    for name in chosen:
        if name not in known:
            parser.error(f'"{name}" is not one of {", ".join(known)}')
    return chosen


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--rows", default=",".join(MAIN_ROWS), help=f"the rows to measure; there are also {', '.join(name for name in ROWS if name not in MAIN_ROWS)}")
    parser.add_argument("--skip", default="", help="the rows to leave out")
    parser.add_argument("--peers", default=",".join(PEERS), help="of the acked rows; single is Redis over one connection, wait is Redis with WAIT 1")
    parser.add_argument("--rounds", type=int, default=3, help="in each, Sluice and its peers take one turn")
    parser.add_argument("--seconds", type=float, default=1, help="a turn lasts one to five times as long, depending on the row")
    parser.add_argument("--keys", type=int, default=10_000_000, help="of the row keys")
    parser.add_argument("--key-value-bytes", type=int, default=1024, help="the size of their values")
    parser.add_argument("--build", type=pathlib.Path, default=os.environ.get("SLUICE_BUILD", ROOT / "build"), help="the programs to measure")
    parser.add_argument("--release", default=Options.release, help="the released commit to compare with")
    parser.add_argument("--disk", type=pathlib.Path, default=ROOT / "build", help="a directory on the disk to measure")
    parser.add_argument("--json", type=pathlib.Path, help="write every round's figures to this file")
    parser.add_argument("--markdown", type=pathlib.Path, help="write the table to this file as the manual has it, without targets")
    given = parser.parse_args()
    if min(given.rounds, given.seconds, given.keys) <= 0:
        parser.error("--rounds, --seconds and --keys must be above 0")
    skipped = names(parser, given.skip, list(ROWS))
    rows = [name for name in names(parser, given.rows, list(ROWS)) if name not in skipped]
    options = Options(given.build.resolve(), given.disk.resolve(), given.rounds, given.seconds, names(parser, given.peers, list(PEERS)), given.keys, given.key_value_bytes,
                      given.release)
    if not (options.build / "tests/bench/write_load").exists():
        parser.error(f"{options.build}/tests/bench/write_load is missing: run `make all tests`")
    lines: list[tuple[str, Line]] = []
    failures, durations = [], []
    print(HEADER, flush=True)
    for name in rows:
        began = time.monotonic()
        try:
            for line in ROWS[name](options):
                lines.append((name, line))
                print(line.markdown(), flush=True)
        except Exception as error:  # the other rows are still worth having
            failures.append(f"- The row {name} FAILED: {type(error).__name__}: {error}")
            print(failures[-1], file=sys.stderr, flush=True)
        durations.append(f"{name} {time.monotonic() - began:.0f}")
        if given.markdown:
            given.markdown.write_text("\n".join([MANUAL_HEADER, *(line.markdown(targets=False) for _, line in lines), ""]))
        if given.json:
            given.json.write_text(json.dumps([{"row": row, **dataclasses.asdict(line), "result": line.result(), "met": line.met()} for row, line in lines], indent=1))
    print("", *(f"- {line.what}. {line.note}." for _, line in lines if line.note), f"- Seconds per row: {', '.join(durations)}.", *failures, sep="\n")
    return int(bool(failures))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, servers.stop)
    sys.exit(main())
