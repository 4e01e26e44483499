"""The queries of Context. Each time query is a loop around Context._page, which is host->query; tensors and LINQ-style
queries come from the package `sluice`."""

from __future__ import annotations

import operator

from sluice_lambda._conversions import WRONG_UNIT, time_ns

TYPE_CHECKING = False  # the typing module is slow to import
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import Any

# As in api/sluice_lambda.h.
AT, NEAREST, RANGE, LOST_POOLS, SERIES, TIME_UNIT, ALLOW_PARTIAL = 1, 2, 3, 4, 5, 6, 7
EVENT_TIME, PREFIX, DESCENDING, VALUES, LABELS, KNOWN = 1, 2, 4, 8, 32, 64
TINY_TOLERANCES = range(1, 100_000)  # as in sluice_get_nearest of api/sluice_lambda.h


class Objects(list["Any"]):
    """The result of a listing or a snapshot by event time."""

    final = True


def _whole(name: str, number: Any, least: int, unit: str = " of nanoseconds") -> int:
    try:
        whole = operator.index(number)
    except TypeError:
        raise TypeError(f"{name} must be a whole number{unit}, not {number!r}") from None
    if not least <= whole < 1 << 64:
        raise ValueError(f"{name} must be at least {least} and less than 2**64, not {whole}")
    return whole


def _event_time(context: Any, given: Any, key: str, flags: int = 0) -> int:
    return _whole("event_time", time_ns(context, given, "event", key, is_prefix=bool(flags & PREFIX)), 1)


def _objects(context: Any, *query: object) -> Iterator[Any]:
    position = b""
    while True:
        page, position = context._page(position, *query)
        yield from page
        del page
        if not position:
            return


def time_unit(context: Any, key: str) -> int:
    return int(next(_objects(context, "event_time", TIME_UNIT, 0, key, 0, 0, 0, 0, 0)).size)


def has_relative_clock(context: Any, key: str, is_prefix: bool) -> bool:
    """Whether the key's latest version, or any version below a prefix, has an event time in early 1970."""
    query = (AT, EVENT_TIME | PREFIX, key, WRONG_UNIT.stop - 1) if is_prefix else (RANGE, DESCENDING, key, 0)
    try:
        return any(each.object_time_ns < WRONG_UNIT.stop for each in _objects(context, "event_time", *query, 0, 0, 0, 1))
    except (LookupError, PermissionError, ValueError):  # the read or write itself reports those that matter
        return False


def _instant(context: Any, call: str, key: str, flags: int, event_time: Any) -> Iterator[Any]:
    return _objects(context, call, AT, EVENT_TIME | flags, key, _event_time(context, event_time, key, flags), 0, 0, 0, 0)


def _alone(call: str, others: dict[str, object]) -> None:
    if others:
        raise TypeError(f"{call} takes no {', '.join(others)} together with event_time")


def get(context: Any, key: str, *, event_time: Any, **others: object) -> Any:
    _alone("get", others)
    return next(_instant(context, "get", key, VALUES, event_time), None)


def listing(context: Any, prefix: str, *, event_time: Any, **others: object) -> list[Any]:
    _alone("list", others)
    found = Objects(_instant(context, "list", prefix, PREFIX, event_time))
    found.final = context.last_read_final()
    return found


def snapshot(context: Any, keys: Iterable[str], *, event_time: Any, **others: object) -> list[Any]:
    _alone("snapshot", others)
    if isinstance(keys, str):
        raise TypeError("snapshot takes a list of keys")
    found = Objects()
    for key in keys:
        found.append(get(context, key, event_time=event_time))
        found.final &= context.last_read_final()
    return found


def _tolerance(given: Any, time: int) -> int:
    if hasattr(given, "total_seconds"):
        return _whole("tolerance", round(given.total_seconds() * 1e6) * 1000, 0)
    if isinstance(given, str):
        from sluice import _time

        within, form = _time.parse_form(given)
        if form != "unit":
            raise ValueError(f'a tolerance in text needs a unit, as in "2s" or "500ms", not {given!r}')
        return within
    within = _whole("tolerance", given, 0)
    if within in TINY_TOLERANCES and time >= WRONG_UNIT.stop:  # a relative clock can have any scale
        raise ValueError(f'the tolerance {within} needs a unit: give a timedelta, or text such as "{within}s", "{within}ms" or "{within}ns"')
    return within


def nearest(context: Any, key: str, event_time: Any, tolerance: Any) -> Any:
    """The version whose event time is nearest to event_time, within tolerance (a timedelta, text such as "2s", or nanoseconds), or None."""
    time = _event_time(context, event_time, key)
    within = _tolerance(tolerance, time)
    return next(_objects(context, "nearest", NEAREST, EVENT_TIME | VALUES, key, time, within, 0, 0, 0), None)


def versions(context: Any, key: str | None = None, start: Any = None, end: Any = None, *, prefix: str | None = None,
             clock: str = "commit", descending: bool = False, values: bool = True, limit: int | None = None,
             labels: bool = False) -> Iterator[Any]:
    """An iterator over the versions of a key, or of all keys below a prefix, from start to end inclusive, deletions too.

    clock is "commit" or "event"; REST's names "platform" and "object" work too. A prefix is read by commit timestamp, ascending."""
    if (key is None) == (prefix is None):
        raise TypeError("range takes either a key or a prefix")
    clock = {"platform": "commit", "object": "event"}.get(clock, clock)
    if clock not in ("commit", "event"):
        raise ValueError(f'clock must be "commit" or "event", not {clock!r}')
    if prefix is not None and (descending or clock == "event"):
        raise ValueError("a prefix can only be read by commit timestamp, ascending; list it, and read each key")
    if not isinstance(labels, bool):
        raise TypeError("labels must be True or False; a range cannot filter by them")
    # To the store, 0 means that there is no bound.
    low = 0 if start is None else _whole("start", time_ns(context, start, clock, key or ""), 0)
    high = 0 if end is None else _whole("end", time_ns(context, end, clock, key or ""), 0)
    most = 0 if limit is None else _whole("limit", limit, 0, "")
    if (end is not None and high == 0) or limit == 0:
        return iter(())
    flags = EVENT_TIME * (clock == "event") | PREFIX * (key is None) | DESCENDING * bool(descending) | VALUES * bool(values) | LABELS * bool(labels)
    return _objects(context, "range", RANGE, flags, prefix if key is None else key, 0, 0, low, high, most)


def allow_partial_reads(context: Any) -> None:
    """Lets this run's listings and ranges leave out a pool whose past is lost, and corrupt values, instead of failing."""
    context._page(b"", "allow_partial_reads", ALLOW_PARTIAL, 0, "", 0, 0, 0, 0, 0)


def lost_pools(context: Any) -> list[str]:
    """The pools whose lost past this run's listings and ranges have met."""
    return [each.key for each in _objects(context, "lost_pools", LOST_POOLS, 0, "", 0, 0, 0, 0, 0)]


def series(context: Any, scan: Any) -> Iterator[bytes]:
    """The pages of a `sluice._source.Scan`."""
    flags = EVENT_TIME * (scan.clock == "event") | VALUES * (not scan.times_only)
    pages = _objects(context, "tensor", SERIES, flags, scan.key, scan.cut, 0, scan.start or 0, scan.end or 0, 0, scan.step_ns, scan.origin_ns, scan.member)
    return (bytes(page.value) for page in pages)


def known_versions(context: Any, key: str, known: int, start: int, end: int, descending: bool, limit: int) -> Iterator[Any]:
    """A key's metadata by event time, as it was at an earlier commit timestamp."""
    return _objects(context, "range", RANGE, EVENT_TIME | KNOWN | LABELS | DESCENDING * descending, key, known, 0, start, end, limit)


def tensor(context: Any, key: str, **options: Any) -> Any:
    """The key's history as an array whose first axis is time. The options are those of sluice.Client.tensor."""
    from sluice import _context

    return _context.tensor(context, key, **options)


def query(context: Any, prefix: str = "", kind: Any = None, **options: Any) -> Any:
    """A query over the objects below a prefix. The options are those of sluice.Client.query."""
    from sluice import _context

    return _context.query(context, prefix, kind, **options)


def picture(context: Any, found: Any) -> Any:
    """An event's or an object's video frame or image, as RGB."""
    from sluice.video import _lambdas

    return _lambdas.picture(context, found)


def clip(context: Any, key: str, start: Any = None, end: Any = None) -> bytes:
    """The key's video between two event times, as an MP4 file."""
    from sluice.video import _lambdas

    return _lambdas.clip(context, key, start, end)


class _ForEvent:
    """A class, because contextlib is slow to import."""

    active: set[int] = set()  # noqa: RUF012 - the contexts that are within a block

    def __init__(self, context: Any, event: Any) -> None:
        self._context, self._event = context, event

    def __enter__(self) -> None:
        context, event = self._context, self._event
        if id(context) in self.active:
            raise RuntimeError("for_event: the block of another event is still open; do not nest them or await within one")
        if not hasattr(event, "time_ns"):
            raise TypeError(f"for_event takes one of the handler's events, not {event!r:.200}")
        self._cut_ns = context._cut_ns()
        if not context._for_event(event.time_ns, event.key, event.version):
            raise ValueError(f"for_event: {event.key} version {event.version} is no event of this run")
        self.active.add(id(context))

    def __exit__(self, *_: object) -> None:
        self.active.discard(id(self._context))
        self._context._for_event(self._cut_ns)


def for_event(context: Any, event: Any) -> _ForEvent:
    """`with context.for_event(event):` reads at the cut of one event of a batch, and gives writes its origin."""
    return _ForEvent(context, event)


METHODS = {"for_event": for_event, "tensor": tensor, "query": query, "nearest": nearest, "range": versions, "lost_pools": lost_pools,
           "allow_partial_reads": allow_partial_reads,
           "picture": picture, "clip": clip, "_series": series, "_known_versions": known_versions, "_get": get, "_list": listing, "_snapshot": snapshot,
           "_time_unit": time_unit, "_has_relative_clock": has_relative_clock}
