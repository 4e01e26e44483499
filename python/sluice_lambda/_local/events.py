"""Finds the event of a local run, with its cut and its handlers."""

from __future__ import annotations

import dataclasses
import json
import struct
import time
from collections.abc import Mapping
from typing import Any

import sluice
from sluice import _time

from .._host import Handler
from .cut import Cut, Origin, Reader, committed, happened
from .lists import is_listed, list_inputs
from .objects import Facts, Object
from .patterns import watches
from .settings import Settings, as_list

JOIN_WAIT_MAX = 10 * 10**9  # a run does not wait for a longer lateness


@dataclasses.dataclass
class Event:
    object: Object
    cut: Cut
    handlers: list[Handler]
    window: tuple[int, int] = 0, 0
    inputs: list[Facts | None] = dataclasses.field(default_factory=list)
    pins: dict[str, int] = dataclasses.field(default_factory=dict)
    waited: list[str] = dataclasses.field(default_factory=list)
    waited_until: int = 0
    passed: int = 0
    lagged_until: int = 0
    """These two are as in Cut."""
    earlier: list[Object] = dataclasses.field(default_factory=list)
    """The other events of its batch."""

    def __str__(self) -> str:
        if self.window[1]:
            return f"the window of {self.object.key} from {_time.to_text(self.window[0])} to {_time.to_text(self.window[1])}"
        return repr(self.object) if self.object.version else f"the timer of {self.object.key}" if self.object.key else "its timer"

    def cut_for(self, key: str, *, is_prefix: bool = False) -> Cut:
        """The cut of a read by event time or by version."""
        if not any(key.startswith(each) or (is_prefix and each.startswith(key)) for each in self.waited):
            return self.cut
        return dataclasses.replace(self.cut, time=max(self.cut.time, self.waited_until), until=max(self.cut.until, self.waited_until),
                                   passed=max(self.cut.passed, self.passed), lagged_until=self.lagged_until)


def _registration(handler: Handler) -> str:
    """As a lambda's status lists its timers."""
    if handler.kind == "daily":
        hour, minute, second = (*handler.pattern.split(":"), "00", "00")[:3]
        return f"every day {hour:0>2}:{minute}:{second} {handler.prefixes[0]}"
    details = {"timer": handler.pattern, "every": handler.span, "window": f"{handler.span} {handler.step}", "fan-in": f"{handler.span} {len(handler.prefixes)}"}
    return f"{handler.kind} {details.get(handler.kind)}" + " listed" * is_listed(handler)


def _event_id(event: Object, timer: str, when: int) -> str:
    """As sluice_event_id in api/sluice_lambda.h."""
    digest = 0xCBF29CE484222325
    for number in *f"{event.key}\0{timer}\0".encode(), event.version:
        digest = (digest ^ number) * 0x100000001B3 % 2**64
    return f"{when:016x}{digest:016x}"


def _inputs(handler: Handler, cut: Cut, event: Facts, *, deletes: bool) -> list[Facts | None]:
    """The origin's first write below each prefix, or the event's list and its results."""
    cut = dataclasses.replace(cut, time=cut.origin.time_ns - 1)
    if is_listed(handler):
        return list_inputs(handler, cut, event, deletes=deletes)
    return [next((each for each in cut.changes(prefix, cut.origin.time_ns) if deletes or not each.get("deleted")), None)
            for prefix in as_list(handler.prefixes)]


class Finder:
    def __init__(self, client: sluice.Client, settings: Settings, key: str) -> None:
        self._client, self._reader, self._options, self._key = client, Reader(client), settings.options, key
        self._deletes = bool(self._options.get("deletes"))

    def _now(self) -> int:
        return self._client._source.now(self._key)

    def _event(self, facts: Facts, origin: Origin, handlers: list[Handler], window: tuple[int, int] = (0, 0)) -> Event:
        is_timer, at = "version" not in facts, committed(facts)
        found = Object(facts, None if is_timer else self._reader.values([facts])[0], labels=True)
        found.attempt, found.hops, found.origin_time_ns, found.origin_object_time_ns = 1, origin.hops, origin.time_ns, origin.object_time_ns
        found.traceparent = found.run_traceparent = facts.get("traceparent")
        found.id = _event_id(found, _registration(handlers[0]) if is_timer else "", window[1] or at)
        if self._options.get("cut") == "origin":
            origin.require_known()
        cut = Cut(self._reader, min(origin.time_ns, at) if self._options.get("cut") == "origin" else at, at, origin)
        return Event(found, cut, handlers, window, [each for handler in handlers for each in _inputs(handler, cut, facts, deletes=self._deletes)])

    def _timer(self, handlers: list[Handler], at: int, start: int = 0, origin: Origin | None = None) -> Event:
        window = (start, start + handlers[0].span) if handlers[0].kind == "window" else (0, 0)
        origin = origin or Origin(at, window[1] - 1 if window[1] else at)
        return self._event({"key": self._key, "time_ns": at, "object_time_ns": origin.object_time_ns}, origin, handlers, window)

    def _timer_handlers(self, handlers: list[Handler], registration: str) -> list[Handler]:
        handlers = [each for each in handlers if _registration(each) == registration and (each.kind != "window" or watches(each, self._key))]
        if not handlers:
            raise ValueError(f'the lambda has no handler for the "{registration}"')
        return handlers

    def _parked_timer(self, parked: Facts, handlers: list[Handler]) -> Event:
        handlers = self._timer_handlers(handlers, parked["timer"])
        for each in self._client.list(f"_sluice/parked/{self._options['name']}/"):
            note = json.loads(self._client.get(each.key).value or b"")
            if all(note.get(name) == parked[name] for name in ("key", "version", "revision", "timer")):
                due, start, *origin = struct.unpack_from("<4Q", bytes.fromhex(note["timer_record"]))  # struct lambda__timer_head
                kind = handlers[0].kind
                return self._timer(handlers, committed(note) if kind == "window" else due, start, Origin(*origin) if kind == "fan-in" else None)
        raise sluice.NotFound(f'the "{parked["timer"]}" of {self._key} is no longer parked')

    def _stored(self, version: int | None) -> Facts:
        found = next(self._reader.history(self._key, 0, 0, descending=True), None) if version is None else self._reader.version(self._key, version)
        if found is None:
            raise sluice.NotFound(f"there is no object {self._key}" if version is None else f"{self._key} has no version {version}")
        return found

    def _change(self, facts: Facts, handlers: list[Handler]) -> Event:
        """The change's own run. If it has none, the run of its window or of its fan-in."""
        if facts.get("deleted") and self._options.get("deletes") is False:
            raise ValueError(f"version {facts['version']} of {self._key} is a delete, but the lambda does not have the option --deletes")
        origin, first = self._reader.origin(facts), handlers[0]
        if direct := [each for each in handlers if each.kind in ("change", "batch")]:
            return self._event(facts, origin, direct)
        if first.kind == "window":
            start = happened(facts) - happened(facts) % first.step
            passed = self._reader.passed(self._key)
            closed = min(start + first.span + self._reader.lateness(self._key)[0], self._now())
            event = self._timer([each for each in handlers if _registration(each) == _registration(first)], max(closed, committed(facts)), start)
            event.cut = dataclasses.replace(event.cut, passed=passed)
            return event
        now = self._now()
        wanted = _inputs(first, Cut(self._reader, 0, now if is_listed(first) else min(committed(facts) + first.span, now), origin), facts, deletes=self._deletes)
        inputs = sorted(filter(None, wanted), key=lambda each: (committed(each), each["key"]))
        opening = (wanted[0] if is_listed(first) else next(iter(inputs), None)) or facts
        due = committed(opening) + first.span
        if len(inputs) == len(wanted) and committed(inputs[-1]) <= due:
            return self._event(inputs[-1], self._reader.origin(inputs[-1]), [first])
        timeout = {"key": opening["key"] if is_listed(first) else self._key, "time_ns": min(due, now), "object_time_ns": origin.object_time_ns}
        return self._event(timeout, origin, [first])

    def _wait(self, event: Event) -> Event:
        """Applies the options `wait_for` and `wait_ahead_ms`."""
        event.waited = as_list(self._options.get("wait_for"))
        if event.waited:
            lateness = max(each for prefix in event.waited for each in self._reader.lateness(prefix, is_prefix=True))
            ahead = int(self._options.get("wait_ahead_ms", 0)) * 10**6
            final = min(event.object.object_time_ns, event.object.time_ns + lateness) + ahead + lateness
            event.passed = min(self._reader.passed(prefix, is_prefix=True) for prefix in event.waited)
            while 0 < final - (now := self._now()) <= JOIN_WAIT_MAX and event.passed < event.object.object_time_ns + ahead:
                time.sleep((final - now) / 1e9)
            event.waited_until, event.lagged_until = min(final, now), now
        return event

    def _parked(self, version: int | None) -> list[Facts]:
        return [each for each in self._options.get("parked_events", ()) if (each["key"], each["version"]) == (self._key, version)]

    def _pins(self, given: Mapping[str, Any]) -> dict[str, int]:
        return {key.removeprefix("/"): self._client.head(key).version if pin == "latest" else int(pin) for key, pin in given.items()}

    def find(self, handlers: list[Handler], version: int | None, name: str | None, pins: Mapping[str, Any]) -> Event:
        known = ", ".join(f"{each.name} ({each.kind} {each.pattern or ' '.join(each.prefixes) or each.span / 1e9})" for each in handlers) or "none"
        named = [each for each in handlers if name in (None, each.name)]
        if not named:
            raise ValueError(f"the lambda has no handler{f' named {name}; it has {known}' if name else ''}")
        parked = [each for each in self._parked(version) if name is None or each.get("timer") in [*map(_registration, named)]]
        if parked and all("timer" in each for each in parked):
            event = self._parked_timer(parked[-1], named)
        elif (name or not self._key) and (timers := [each for each in named if each.kind in ("timer", "every", "daily")]):
            event = self._timer(timers[:1], self._now())
        elif matching := [each for each in named if name or watches(each, self._key)]:
            event = self._change(self._stored(version), matching)
            parked = [each for each in self._parked(event.object.version) if "timer" not in each]
        else:
            raise ValueError(f"no handler watches {self._key}; choose one with --handler or handler=: {known}")
        event.pins = (parked[-1].get("pins", {}) if parked else {}) | self._pins(pins)
        return self._wait(event)
