#!/usr/bin/python3
"""Measures the latency of 1 KiB puts against an open-loop load, and draws the plot of docs/reference/benchmarks.md.

Latency counts from when a put was due. A system's curve ends at the first rate of which it serves less than 95%.
"""

import argparse
import contextlib
import functools
import json
import os
import pathlib
import signal
import statistics

import matplotlib
import matplotlib.figure
import matplotlib.ticker

import rates
import servers
from servers import PREFIX, ROOT, Figures
from table import Options, alternate

RATES = {"volatile": (5, 20, 50, 75, 100, 125, 150, 200, 250, 300, 400), "persistent": (2, 5, 10, 15, 20, 30, 45, 60, 80, 100, 130, 160)}  # thousands
SERVED_MIN = 0.95
COLORS = {"Sluice": "#0072b2", "Redis": "#d55e00", "Redis with `WAIT 1`": "#e69f00", "NATS JetStream": "#009e73"}
Curves = dict[str, list[Figures]]


def measure(options: Options, kind: str) -> Curves:
    workload = rates.PERSISTENT if kind == "persistent" else rates.SMALL
    with contextlib.ExitStack() as stack:
        ours = stack.enter_context(servers.sluice(options))
        ours.pool(PREFIX, kind=kind)
        left = {"Sluice": ours, **rates.peers(stack, options, kind == "persistent")}
        if kind == "volatile":
            ours.load(**workload.shape(), count=rates.STEADY_BYTES // workload.size)
        curves: Curves = {name: [] for name in left}
        for rate in (1000 * each for each in RATES[kind]):
            turns = alternate(options.rounds, {name: functools.partial(server.load, **workload.shape(), rate=rate, warm=rates.WARM_S, seconds=options.seconds) for name, server in left.items()})
            for name, each in turns.items():
                point = {"offered": rate, **{what: statistics.median(turn[what] for turn in each) for what in each[0]}}
                curves[name].append(point)
                print(f"{kind}, {name}: {point['rate']:,.0f} of {rate:,} puts/s, p50 {point['p50_us']:,.0f} µs, p99 {point['p99_us']:,.0f} µs", flush=True)
                if point["rate"] < SERVED_MIN * rate:
                    del left[name]
    return curves


def draw(kinds: dict[str, Curves], path: pathlib.Path) -> None:
    matplotlib.rcParams.update({"font.size": 9, "svg.fonttype": "none", "svg.hashsalt": "sluice"})
    figure = matplotlib.figure.Figure(figsize=(9, 4.2), layout="constrained")
    for axes, (kind, curves) in zip(figure.subplots(1, len(kinds), sharey=True, squeeze=False)[0], kinds.items(), strict=True):
        for name, points in curves.items():
            offered = [point["offered"] / 1000 for point in points]
            axes.plot(offered, [point["p99_us"] / 1000 for point in points], "o-", markersize=3, color=COLORS[name], label=name.replace("`", ""))
            axes.plot(offered, [point["p50_us"] / 1000 for point in points], ":", color=COLORS[name])
            if points[-1]["rate"] < SERVED_MIN * points[-1]["offered"]:
                axes.plot(offered[-1], points[-1]["p99_us"] / 1000, "x", markersize=9, markeredgewidth=2, color=COLORS[name])
        axes.set(title=f"{kind.capitalize()} 1 KiB puts, three copies", xlabel="Offered load, thousands of puts per second", yscale="log", xlim=(0, None))
        axes.yaxis.set_major_formatter(matplotlib.ticker.FormatStrFormatter("%g"))
        axes.grid(alpha=0.3)
    first = figure.axes[0]
    first.set_ylabel("Latency from the intended send time, ms")
    for style, label in (("o-", "p99"), (":", "p50"), ("x", "overloaded")):
        first.plot([], [], style, markersize=6 if style == "x" else 3, color="gray", label=label)
    figure.get_layout_engine().set(rect=(0, 0, 1, 0.93))
    figure.legend(*first.get_legend_handles_labels(), loc="upper center", ncols=7, frameon=False)
    figure.savefig(path, dpi=100)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("picture", type=pathlib.Path, help="a .png or .svg file")
    parser.add_argument("--pool", choices=list(RATES), help="only this kind")
    parser.add_argument("--rounds", type=int, default=3, help="a point is the median of so many")
    parser.add_argument("--seconds", type=float, default=1, help="of a turn")
    parser.add_argument("--build", type=pathlib.Path, default=os.environ.get("SLUICE_BUILD", ROOT / "build"), help="the programs to measure")
    parser.add_argument("--disk", type=pathlib.Path, default=ROOT / "build", help="a directory on the disk to measure")
    parser.add_argument("--json", type=pathlib.Path, help="write the points to this file")
    parser.add_argument("--redraw", type=pathlib.Path, help="take the points from such a file, and measure nothing")
    given = parser.parse_args()
    if min(given.rounds, given.seconds) <= 0:
        parser.error("--rounds and --seconds must be above 0")
    options = Options(given.build.resolve(), given.disk.resolve(), given.rounds, given.seconds, ("redis", "wait", "nats"))
    kinds = json.loads(given.redraw.read_text()) if given.redraw else {kind: measure(options, kind) for kind in RATES if given.pool in (None, kind)}
    if given.json:
        given.json.write_text(json.dumps(kinds, indent=1))
    draw(kinds, given.picture)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, servers.stop)
    main()
