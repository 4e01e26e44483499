"""The client's reads, without the versions that a run's cut hides."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import heapq
import itertools
from collections.abc import Iterator
from typing import Any

import sluice
from sluice import _http, _objects, _remote, _time

from .objects import Facts

FIRST_PAGE = 16  # most reads need one version


def committed(facts: Facts) -> int:
    return int(facts["time_ns"])


def happened(facts: Facts) -> int:
    return int(facts.get("object_time_ns", facts["time_ns"]))


def _event_order(facts: Facts) -> tuple[int, int]:
    return happened(facts), facts["version"]


def _text(time: int) -> str | None:
    return _time.to_text(min(time, _time.LATEST)) if time else None


@dataclasses.dataclass(frozen=True)
class Origin:
    time_ns: int
    object_time_ns: int
    hops: int = 0
    write: tuple[str, int] | None = None
    """The key and version, if they are known. The writes of a batch have the same times."""
    restored: bool = False

    def require_known(self) -> None:
        if self.restored:
            raise ValueError("this run needs the origin of a restored version, which only the nodes can match; replay the event in the store")

    def matches(self, other: Origin) -> bool:
        self.require_known()
        return ((self.time_ns, self.object_time_ns) == (other.time_ns, other.object_time_ns)
                and (self.write == other.write or None in (self.write, other.write)))


class Reader:
    """The requests of one run."""

    def __init__(self, client: sluice.Client) -> None:
        self.client = client
        self.lost_pools: set[str] = set()
        self.allows_partial = False
        self._origins: dict[tuple[str, int], Origin] = {}
        self._results: dict[tuple[str, int], Iterator[Facts]] = {}

    def pages(self, path: str, member: str, query: dict[str, Any], known: int = _time.LATEST) -> Iterator[Facts]:
        limit, cursor, gaps = FIRST_PAGE, None, "prefix" in query
        while True:
            try:
                page = self.client._source.as_known(known)._get(path, {**query, "limit": limit, "cursor": cursor, "gaps": gaps or None}, {}, _http.read_json)
            except sluice.NotFound:
                if cursor is None:
                    return
                raise
            for gap in page.get("gaps", ()) if gaps else ():
                if len(gap["pool"]) <= len(query["prefix"]) and (query.get("from") or query.get("at")):
                    raise sluice.Gone("no longer kept")  # only a pool below the prefix may be left out
                self.lost_pools.add(gap["pool"] or "/")
                if len(gap["pool"]) > len(query["prefix"]) and not self.allows_partial:
                    raise sluice.Gone(f"the pool {gap['pool']} has lost that part of its history")
            yield from page[member]
            limit, cursor = min(limit * 8, _remote.PAGE_MAX), page.get("cursor")
            if cursor is None:
                return

    def history(self, key: str, start: int, end: int, *, by_event_time: bool = False, descending: bool = False,
                known: int = _time.LATEST) -> Iterator[Facts]:
        query = {"from": _text(start), "to": _text(end), "clock": "object" if by_event_time else None, "order": "desc" if descending else None}
        return self.pages(_http.path("history", key), "versions", query, known)

    def results(self, key: str, until: int) -> Iterator[Facts]:
        """The key's versions, newest first, if a lambda wrote the newest. A run fetches each page once."""
        if (key, until) not in self._results:
            versions, probe = itertools.tee(self.history(key, 0, until, descending=True))
            newest = next(probe, None)
            self._results[key, until] = versions if newest and self.origin(newest).time_ns < committed(newest) else iter(())
        self._results[key, until], versions = itertools.tee(self._results[key, until])
        return versions

    def version(self, key: str, number: int) -> Facts | None:
        found = next(self.pages(_http.path("history", key), "versions", {"from": number, "to": number}), None)
        if found is None:
            self.check(key, version=number)
        return found

    def check(self, key: str, **instant: Any) -> None:
        """Raises Gone if retention has removed the result. A history would only leave it out."""
        with contextlib.suppress(sluice.NotFound):
            self.client.head(key, **instant)

    def values(self, versions: list[Facts]) -> list[bytes | None]:
        return [each.value for each in self.client._with_values(map(_objects.from_json, versions))]

    def origin(self, facts: Facts) -> Origin:
        write = facts["key"], facts["version"]
        if write not in self._origins:
            cause = self._cause(facts)
            if "copy_of" in cause:
                self._origins[write] = Origin(committed(facts), happened(facts), 0, write)
            elif cause.get("origin") is None:
                restored = "from a backup" in cause.get("reason", "")  # the writer of a withdrawal is unknown too
                self._origins[write] = Origin(committed(facts), happened(facts), 0, write, restored)
            else:
                self._origins[write] = Origin(committed(cause["origin"]), happened(cause["origin"]), cause["hops"] or 0, self._first_write(cause))
        return self._origins[write]

    def _cause(self, facts: Facts) -> Any:
        return self.client.request("GET", _http.path("cause", facts["key"]), query={"version": facts["version"]})

    def _first_write(self, cause: Any) -> tuple[str, int] | None:
        for _ in range(64):  # a loop can have any number of hops
            event = cause.get("event")
            if not event or cause.get("batch") or not cause.get("origin"):
                break
            if committed(event) == committed(cause["origin"]):
                return event["key"], event["version"]
            cause = self._cause(event)
        return None

    @functools.cached_property
    def _policies(self) -> dict[str, Facts]:
        return {f"{pool['prefix']}/".lstrip("/"): pool for pool in self.client.request("GET", "/v1/pools")["pools"]}

    @functools.cached_property
    def _pools(self) -> dict[str, int]:
        return {"": 0} | {prefix: int(pool.get("lateness", 0)) for prefix, pool in self._policies.items()
                          if pool["kind"] != "trigger" and not prefix.startswith("_sluice")}

    def time_unit(self, key: str) -> int:
        holder = max(filter(f"{key}/".startswith, self._policies), key=len, default="")
        return _time.UNITS.get(self._policies.get(holder, {}).get("event_time_unit", ""), 0)

    def has_sources(self, key: str) -> bool:
        return "sources" in self._policies.get(max(filter(key.startswith, self._pools), key=len), {})

    def passed(self, key: str, *, is_prefix: bool = False) -> int:
        """The event time up to which sources have made the key, or all keys below a prefix, final; 0 if a pool has none."""
        pools = {max(filter(key.startswith, self._pools), key=len), *(pool for pool in self._pools if is_prefix and pool.startswith(key))}
        if not all(map(self.has_sources, pools)):
            return 0
        return min((int(each["final_ns"]) for each in self.client.list_progress(key)), default=0)

    def lateness(self, key: str, *, is_prefix: bool = False) -> list[int]:
        """That of the key's pool, and then those of the pools below a prefix."""
        holder = max(filter(key.startswith, self._pools), key=len)
        return [self._pools[holder], *(each for pool, each in self._pools.items() if is_prefix and pool.startswith(key))]


@dataclasses.dataclass(frozen=True)
class Cut:
    """All versions up to `time`, and up to `until` those that lambdas wrote for the origin. A bound of 0 means none."""

    reader: Reader
    time: int
    until: int
    origin: Origin
    passed: int = 0
    """Sources had passed this event time by the cut."""
    lagged_until: int = 0
    """Of a join, which waits for the lambdas before it: it also sees what they wrote by then for earlier origins."""

    @property
    def _known(self) -> int:
        return max(self.until, self.lagged_until)

    def sees(self, facts: Facts) -> bool:
        if "sluice/withdraws" in facts.get("labels", ()):
            return False
        if self.time < committed(facts) <= self.lagged_until and self.reader.origin(facts).time_ns <= self.time:
            return True
        return committed(facts) <= self.time or (committed(facts) <= self.until and self.reader.origin(facts).matches(self.origin))

    def earlier(self, at: int) -> Cut:
        if at > self.until:
            raise sluice.Invalid("that time is after the run's cut")
        return dataclasses.replace(self, time=min(self.time, at), until=at) if at else self

    def history(self, key: str, start: int = 0, end: int = 0, *, descending: bool = False) -> Iterator[Facts]:
        end = min(end or self.until, self.until)
        return filter(self.sees, self.reader.history(key, start, end, descending=descending) if start <= end else ())

    def changes(self, prefix: str, start: int, end: int = 0) -> Iterator[Facts]:
        end = min(end or self.until, self.until)
        query = {"prefix": prefix, "from": _text(start), "to": _text(end)}
        return filter(self.sees, self.reader.pages("/v1/history", "versions", query) if start <= end else ())

    def is_final(self, key: str, event_time: int, *, is_prefix: bool = False) -> bool:
        if 0 < event_time <= self.passed and self.reader.has_sources(key):
            return True
        return event_time > 0 and all(each and event_time + each <= self.time for each in self.reader.lateness(key, is_prefix=is_prefix))

    def event_history(self, key: str, start: int, end: int, *, descending: bool = False) -> Iterator[Facts]:
        if end and start > end:
            return iter(())
        on_time = filter(self.sees, self.reader.history(key, start, end, by_event_time=True, descending=descending, known=self._known))
        delayed = sorted(self._delayed(key, start, end or _time.LATEST), key=_event_order, reverse=descending)
        return iter(heapq.merge(on_time, delayed, key=_event_order, reverse=descending))

    def _delayed(self, key: str, start: int, end: int) -> Iterator[Facts]:
        """The results that an earlier release has hidden from clients because their pipeline lagged. Lambdas see them."""
        lateness = self.reader.lateness(key)[0]
        for each in filter(self.sees, self.reader.results(key, self._known)) if lateness else ():
            if committed(each) < start + (0 if self.reader.has_sources(key) else lateness):
                return
            if each.get("late") and start <= happened(each) <= end:
                origin = self.reader.origin(each)
                if origin.time_ns < committed(each) and origin.time_ns <= happened(each) + lateness:
                    yield each

    def _current(self, key: str, newest_first: Iterator[Facts]) -> Facts | None:
        """After an import or a withdrawal, the current value is the store's copy of a version, which histories leave out."""
        for each in newest_first:
            if committed(each) <= self.time and not {"sluice/backdated", "sluice/withdraws"}.isdisjoint(each.get("labels", ())):
                first = next(self.reader.pages("/v1/objects", "objects", {"prefix": key, "at": _text(self.time)}), None)
                return {"deleted": False, **first} if first is not None and first["key"] == key else None
            if self.sees(each):
                return each
        return None

    def get(self, key: str, event_time: int = 0) -> Facts | None:
        versions = self.reader.history(key, 0, event_time or self.until, by_event_time=bool(event_time), descending=True, known=self._known)
        found = next(filter(self.sees, versions), None) if event_time else self._current(key, versions)
        if event_time:
            self.reader.check(key, event_time=_text(event_time))
        if event_time and self.lagged_until:
            candidates = [*self._delayed(key, happened(found) if found else 0, event_time), *([found] if found else [])]
            found = max(candidates, key=_event_order) if candidates else None
        if found is None:
            self.reader.check(key, at=_text(self.time))
        return None if found is None or found["deleted"] else found

    def listing(self, prefix: str, event_time: int = 0) -> list[Facts]:
        found = {each["key"]: each for each in self.reader.pages("/v1/objects", "objects", {"prefix": prefix, "at": _text(self.time)})}
        found |= {each["key"]: each for each in self.changes(prefix, self.time + 1)}
        if not event_time:
            return [found[key] for key in sorted(found) if not found[key].get("deleted")]
        # What the store lists today is right unless it arrived after the cut, or a join sees a later result that lagged.
        today = {each["key"]: each for each in self.reader.pages("/v1/objects", "objects", {"prefix": prefix, "at": _text(event_time), "clock": "object"})}
        if self.lagged_until > self.time:
            found |= {each["key"]: each for each in self.reader.pages("/v1/objects", "objects", {"prefix": prefix, "at": _text(self.lagged_until)})}
        each_key = (today[key] if key in today and self.sees(today[key]) and not self.lagged_until else self.get(key, event_time)
                    for key in sorted({*found, *today}))
        return [each for each in each_key if each is not None]

    def nearest(self, key: str, time: int, tolerance: int) -> tuple[Facts | None, bool]:
        """Also says whether it is final. Of two at the same distance the earlier wins, and of two with the same event time the newer."""
        def first(start: int, end: int, descending: bool) -> Facts | None:
            return next((each for each in self.event_history(key, start, end, descending=descending) if not each["deleted"]), None)

        try:
            before = first(max(time - tolerance, 0), time, True)
        except sluice.Gone:  # only a removed version after the last kept one could be the result
            self.reader.check(key, event_time=_text(time))
            before = first(0, time, True)
            if before is None or happened(before) < time - tolerance:
                raise
        reach = tolerance if before is None else time - happened(before) - 1
        after = first(time + 1, time + reach, False) if reach > 0 else None
        return before if after is None else first(happened(after), happened(after), True), self.is_final(key, time + max(reach, 0))
