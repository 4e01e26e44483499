"""A lambda's context as a source. The runtime calls `tensor` and `query` for the methods of those names."""

from __future__ import annotations

import bisect
from collections.abc import Generator, Iterator, Sequence
from typing import Any

from . import _query, _tensor
from ._errors import Gone
from ._objects import Object, with_value
from ._source import Scan, Source, Unsuited, consecutive, time_of
from ._time import COMMIT_MIN, LATEST, Clock, to_datetime
from ._values import ENCODING_PARAMETER


def _metadata(found: Any) -> Object:
    content_type, _, encoding = found.content_type.partition(ENCODING_PARAMETER)
    return Object(found.key, found.version, found.time_ns, found.object_time_ns, found.size, content_type, None,
                  found.deleted, found.revision, content_encoding=encoding or None, labels=getattr(found, "labels", None) or {})


def _exact(time: int) -> Any:
    return to_datetime(time) if 0 < time < COMMIT_MIN else time


class ContextSource(Source):
    """The node hides everything after the run's cut from these calls."""

    remote = False

    def __init__(self, context: Any, known: int = 0) -> None:
        self.origin = self._context = context
        self._known = known

    def __reduce__(self) -> tuple[Any, ...]:
        raise TypeError("a lambda's tensors and queries are valid only during its run, so they cannot be pickled")

    def now(self, prefix: str) -> int:
        return int(self._context._cut_ns())

    def horizon(self, clock: Clock, cut: int) -> int:
        """With wait_for, the node shows reads by event time some versions that came after the event."""
        return LATEST if clock == "event" and cut == self.now("") else cut

    def as_known(self, cut: int) -> ContextSource:
        return ContextSource(self._context, cut) if cut < self.now("") else self

    def history(self, key: str, clock: Clock, start: int | None, end: int | None, *, descending: bool = False,
                limit: int | None = None) -> Iterator[Object]:
        if clock == "event" and self._known and end != 0:
            return map(_metadata, self._context._known_versions(key, self._known, start or 0, end or 0, descending, limit or 0))
        if clock == "commit":  # the context takes earlier times for a wrong unit
            start = start and max(start, COMMIT_MIN)
            end = None if end == LATEST else end and max(end, COMMIT_MIN)
        else:  # it could take a small number for seconds
            start, end = (each and _exact(each) for each in (start, end))
        found = self._context.range(key, start, end, clock=clock, descending=descending, values=False, limit=limit, labels=True)
        return map(_metadata, found)

    def sample(self, key: str, clock: Clock, instants: range) -> list[Object]:
        found = []
        left = len(instants)
        while left and instants[left - 1]:
            current = next(self.history(key, clock, None, instants[left - 1], descending=True, limit=1), None)
            if current is None:
                break
            found.append(current)
            left = bisect.bisect_left(instants, time_of(current, clock))
        return found[::-1]

    def scan(self, scan: Scan) -> Iterator[bytes]:
        if scan.calendar_step or scan.resets or scan.states:
            raise Unsuited
        try:
            yield from self._context._series(scan._replace(cut=self.horizon(scan.clock, scan.cut)))
        except ValueError:
            raise Unsuited from None

    def extend_deadline(self, nanoseconds: int) -> None:
        self._context._extend_deadline(nanoseconds)

    def listing(self, prefix: str, clock: Clock, time: int) -> Iterator[Object]:
        if clock == "event":
            return map(_metadata, self._context.list(prefix, event_time=_exact(time)))
        return map(_metadata, self._context.list(prefix, at=time))

    def load(self, versions: Sequence[Object]) -> Generator[Object, None, None]:
        """Uses ranges, because the values of `get` stay in memory until the run ends."""
        for run in consecutive(versions):
            found = self._context.range(run[0].key, run[0].time_ns, run[-1].time_ns)
            for wanted in run:
                match = next((each for each in found if each.version == wanted.version), None)
                if match is None:
                    raise Gone(f"{wanted.key} version {wanted.version} is no longer kept")
                yield with_value(wanted, None if match.deleted else bytes(match.value))


def tensor(context: Any, key: str, **options: Any) -> _tensor.Tensor:
    return _tensor.create(ContextSource(context), key, **options)


def query(context: Any, prefix: str = "", kind: Any = None, **options: Any) -> _query.Query[_query.Row[Any]]:
    return _query.create(ContextSource(context), prefix, kind, **options)
