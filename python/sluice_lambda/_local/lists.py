"""The inputs of on_results, as core/lambda/timers/fan_in_lists.c chooses them."""

from __future__ import annotations

import json

from .._host import Handler
from .cut import Cut, committed
from .objects import Facts


def is_listed(handler: Handler) -> bool:
    return (handler.kind, handler.pattern) == ("fan-in", "listed")


def _names(value: bytes | None) -> list[str] | None:
    try:
        names = json.loads(value or b"")
    except ValueError:
        return None
    valid = isinstance(names, (list, dict)) and all(isinstance(each, str) for each in names) and len({*names}) == len(names) <= 1024
    return [*names] if valid else None


def list_inputs(handler: Handler, cut: Cut, event: Facts, *, deletes: bool) -> list[Facts | None]:
    """The list that a change belongs to, or whose timeout the event is, and then its results."""
    lists, results = (each.removeprefix("/") for each in handler.prefixes)
    found = sorted((each for each in cut.changes(lists, cut.origin.time_ns) if not each.get("deleted")), key=lambda each: (committed(each), each["key"]))
    free = [each for each in cut.changes(results, cut.origin.time_ns) if deletes or not each.get("deleted")]
    latest: list[Facts | None] = []
    for index, (listed, value) in enumerate(zip(found, cut.reader.values(found), strict=True)):
        if (names := _names(value)) is None:
            if (listed["key"], listed["version"]) == (event["key"], event.get("version")):
                raise ValueError(f"the list {listed['key']} must be a JSON array of up to 1,024 different names, or a JSON object with a member for each")
            continue
        start, due = committed(listed) - handler.span if index else 0, committed(listed) + handler.span
        taken = [next((each for each in free if each["key"] == results + name and start <= committed(each) <= due), None) for name in names]
        free = [each for each in free if each not in taken]
        if "version" in event:
            if any(each and (each["key"], each["version"]) == (event["key"], event["version"]) for each in (listed, *taken)):
                return [listed, *taken]
        elif listed["key"] == event["key"] and (due <= committed(event) or not latest):
            latest = [listed, *taken]
    if not latest:
        raise ValueError(f"{event['key']} belongs to no list below {lists}: it came too late, or no list of its origin names it")
    return latest
