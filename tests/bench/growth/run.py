#!/usr/bin/python3
"""What more nodes add to one lambda, beside dask.distributed. The handler sleeps 100 ms in place of a GPU.

    SLUICE_BUILD=build tests/bench/growth/run.py [--seconds N] [--systems sluice,dask] [--nodes 1,3,6]

Sixteen cameras send frames of 20 KB to nodes of two workers. An age runs from when a frame was due to its result.
"""

import argparse
import collections
import concurrent.futures
import itertools
import math
import pathlib
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
addsitedir(str(pathlib.Path(__file__).resolve().parents[1]))

from disk_balance import fullest_against_mean
from systems import WORKERS, Handler, Result, System, frame, start_dask, start_sluice

CAMERAS = [f"cams/cam{number}" for number in range(1, 17)]
ALARMS = {f"doors/door{number}": 5.0 for number in range(1, 5)}
OVERLOAD = dict.fromkeys(CAMERAS, 12.0)
DETECTOR = Handler("cams/", 0.1, "latest")
ALARM = Handler("doors/", 0.005, "key", urgent=True)
WARM_UP_S = 4

Figures = dict[str, float]


def film(system: System, rates: dict[str, float], seconds: float, slow_node: int = 0) -> tuple[float, float]:
    """Returns the period after the warm-up, at whose start `slow_node` turns slow."""
    first = time.time() + 0.1
    start, end = first + WARM_UP_S, first + WARM_UP_S + seconds

    def camera(index: int, key: str) -> float:
        lag = 0.0
        times = (first + (number + index / len(rates)) / rates[key] for number in itertools.count())
        for due in itertools.takewhile(lambda due: due < end, times):
            time.sleep(max(0, due - time.time()))
            system.put(key, frame(due, slow_node if due >= start else 0))
            lag = max(lag, time.time() - due)
        return lag

    with concurrent.futures.ThreadPoolExecutor(len(rates)) as pool:
        lag = max(pool.map(camera, itertools.count(), rates))
    if lag > 0.25:
        print(f"  a frame was taken {lag:.1f} s late; is the machine or its disk busy?", file=sys.stderr)
    return start, end


def p99_age_ms(results: list[Result], rates: dict[str, float], start: float, end: float) -> float:
    """A frame without a result is infinitely old."""
    ages = sorted(each.done - each.due for each in results if each.due >= start)
    rank = math.ceil(0.99 * max(len(ages), sum(int(rate * (end - start)) for rate in rates.values())))
    return 1000 * ages[rank - 1] if rank <= len(ages) else math.inf


def moves(results: list[Result]) -> int:
    return sum(one.key == other.key and one.node != other.node for one, other in itertools.pairwise(sorted(results)))


def overload(system: System, nodes: int, seconds: float) -> Figures:
    system.deploy(DETECTOR)
    start, end = film(system, OVERLOAD, seconds)
    results = [each for each in system.finish(DETECTOR) if start <= each.done < end]
    counts = collections.Counter(each.key for each in results)
    return {f"rate{nodes}": len(results) / seconds,
            f"slowest{nodes}": min(counts[key] for key in CAMERAS) * len(CAMERAS) / len(results),
            f"moves{nodes}": 100 * moves(results) / len(results)}


def slow_node(system: System, nodes: int, seconds: float) -> Figures:
    handler = Handler("cams/", DETECTOR.seconds, "key")
    rates = dict.fromkeys(CAMERAS, 0.7 * nodes * WORKERS / handler.seconds / len(CAMERAS))
    system.deploy(handler)
    start, end = film(system, rates, seconds, slow_node=2)
    time.sleep(2)
    return {"slow": p99_age_ms(system.finish(handler), rates, start, end)}


def alarm(system: System, seconds: float) -> Figures:
    figures = {}
    system.deploy(DETECTOR)
    for name, cameras in ("alone", {}), ("beside", OVERLOAD):
        system.deploy(ALARM)
        start, end = film(system, {**ALARMS, **cameras}, seconds)
        time.sleep(0.5)
        figures[name] = p99_age_ms(system.finish(ALARM), ALARMS, start, end)
    system.finish(DETECTOR)
    return figures


def measure(name: str, sizes: list[int], seconds: float) -> Figures:
    figures: Figures = {}
    for nodes in sizes:
        print(f"{name} on {nodes} node(s)", file=sys.stderr)
        with {"sluice": start_sluice, "dask": start_dask}[name](nodes) as system:
            figures |= overload(system, nodes, seconds)
            if nodes == 3:
                figures |= alarm(system, 0.8 * seconds)
            if nodes == 6:
                figures |= slow_node(system, nodes, 1.5 * seconds)
        if "rate1" in figures:
            figures[f"growth{nodes}"] = figures[f"rate{nodes}"] / figures["rate1"]
    if name == "sluice" and {3, 6} <= set(sizes):
        figures["disks"] = fullest_against_mean()
    return figures


def show(systems: dict[str, Figures]) -> None:
    ours, dask = systems.get("sluice", {}), systems.get("dask", {})
    rows: list[tuple[str, str, float | None, float | None]] = [
        ("rate1", "Runs a second on 1 node", None, None),
        *((f"rate{n}", f"Runs a second on {n} nodes", dask.get(f"rate{n}"), None) for n in (3, 6)),
        *((f"growth{n}", f"Runs on {n} nodes against one", least, None) for n, least in ((3, 2.8), (6, 5.5))),
        *((f"slowest{n}", f"The slowest camera against the mean, {n} nodes", 0.8, None) for n in (3, 6)),
        *((f"moves{n}", f"Runs on another node than the camera's last, {n} nodes (%)", None, None) for n in (3, 6)),
        ("slow", "p99 age at 70% load, one of 6 nodes five times slower (ms)", None, 1000),
        ("alone", "p99 age of a 5 ms alarm alone, 3 nodes (ms)", None, None),
        ("beside", "The same beside overloaded detectors (ms)", None, 2 * ours["alone"] + 10 if "alone" in ours else None),
        ("disks", "The fullest disk against the mean, after growing from 3 nodes to 6", None, 1.2),
    ]
    print(f"| Work | {' | '.join(name.title() for name in systems)} | Target |\n|---|{'---|' * len(systems)}---|")
    for key, title, least, most in rows:
        if any(key in figures for figures in systems.values()):
            target = f"at least {least:.1f}" if least else f"at most {most:.1f}" if most else ""
            missed = key in ours and not (least or 0) <= ours[key] <= (most or math.inf)
            print(f"| {title} | {' | '.join(f'{figures[key]:.2f}' if key in figures else '' for figures in systems.values())} | {target}{' MISSED' if missed else ''} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=10, help="of a measurement, after a warm-up of four")
    parser.add_argument("--systems", default="sluice,dask")
    parser.add_argument("--nodes", default="1,3,6")
    arguments = parser.parse_args()
    sizes = sorted(int(each) for each in arguments.nodes.split(","))
    show({name: measure(name, sizes, arguments.seconds) for name in arguments.systems.split(",")})


if __name__ == "__main__":
    main()
