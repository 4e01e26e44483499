"""What a row of the write-path table is given, and what it returns.

A row is a function from Options to Lines. It starts what it needs, measures with `alternate`, and stops it again.
"""

import dataclasses
import pathlib
import statistics
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TypeVar

T = TypeVar("T")

HEADER = "| Workload | Sluice | Baseline | Result | Target |\n|---|---|---|---|---|"
MANUAL_HEADER = "| Workload | Sluice | Baseline | Result |\n|---|---|---|---|"


@dataclasses.dataclass(frozen=True)
class Options:
    build: pathlib.Path
    disk: pathlib.Path  # servers keep their data below this directory
    rounds: int
    seconds: float  # of one turn
    peers: Sequence[str] = ()
    keys: int = 0
    key_value_bytes: int = 0
    release: str = "d1baca53"  # today's load generator does not work with earlier ones


@dataclasses.dataclass
class Line:
    """`ours` and `theirs` have one figure per round. The result is their ratio, or `ours` if there is no baseline."""

    what: str
    ours: Sequence[float]
    theirs: Sequence[float] = ()
    unit: str = "/s"
    at_least: float | None = None
    at_most: float | None = None
    note: str = ""

    def results(self) -> list[float]:
        if not self.theirs:
            return list(self.ours)
        return [ours / theirs if theirs else float("nan") for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    def result(self) -> float:
        return statistics.median(self.results())

    def met(self) -> bool:
        return (self.at_least is None or self.result() >= self.at_least) and (self.at_most is None or self.result() <= self.at_most)

    def markdown(self, targets: bool = True) -> str:
        results = self.results()
        result = figure(self.result()) if self.met() or not targets else f"**{figure(self.result())}**"
        if len(results) > 1:
            result += f" ({figure(min(results))}–{figure(max(results))})"
        target = f"≥ {self.at_least:,g}" if self.at_least is not None else f"≤ {self.at_most:,g}" if self.at_most is not None else ""
        ours, theirs = (figure(statistics.median(each)) + self.unit if self.theirs else "" for each in (self.ours, self.theirs))
        return f"| {self.what} | {ours} | {theirs} | {result} |" + (f" {target} |" if targets else "")


Row = Callable[[Options], Iterable[Line]]


def figure(number: float) -> str:
    return f"{number:,.0f}" if number >= 100 else f"{number:.1f}" if number >= 10 else f"{number:.2f}"


def alternate(rounds: int, turns: Mapping[str, Callable[[], T]]) -> dict[str, list[T]]:
    """Gives everybody one turn per round. Every other round runs in reverse, so that a drift favors nobody."""
    results: dict[str, list[T]] = {name: [] for name in turns}
    for number in range(rounds):
        for name in list(turns)[::-1 if number % 2 else 1]:
            results[name].append(turns[name]())
    return results
