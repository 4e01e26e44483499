"""What a handler gets, and what a local run returns."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from sluice import _objects, _values

from .. import _conversions

Facts = dict[str, Any]
"""A version's metadata, as the REST API gives it."""


class Object(_objects.Timestamped):
    """Implements `sluice_lambda.Object`."""

    holds, decode = _conversions.holds, _conversions.decode

    def __init__(self, facts: Facts, value: bytes | None = None, *, labels: bool = False, final: bool | None = None) -> None:
        found = _objects.from_json(facts)
        self.key, self.version, self.revision, self.shard = found.key, found.version, found.revision, facts.get("shard", 0)
        self.time_ns, self.object_time_ns, self.size, self.deleted = found.time_ns, found.object_time_ns, found.size, found.deleted
        self.content_type = found.content_type + (_values.ENCODING_PARAMETER + found.content_encoding if found.content_encoding else "")
        self.value = None if found.deleted or (value is None and found.size) else memoryview(value or b"")
        self.labels = found.labels if labels else None
        self.final, self.arrived = final, False
        self.attempt = self.origin_time_ns = self.origin_object_time_ns = self.hops = 0
        self.id: str | None = None
        self.traceparent: str | None = None
        self.run_traceparent: str | None = None

    def __repr__(self) -> str:
        return f"<{self.key} version {self.version}{', deleted' if self.deleted else ''}>"


@dataclasses.dataclass
class Write:
    """A write that a run would have made. Conditions are not evaluated, and patches are not applied."""

    kind: str
    """put, patch, remove or trigger."""
    key: str
    value: bytes | None = None
    content_type: str = ""
    object_time_ns: int | None = None
    """None stands for the commit timestamp."""
    labels: dict[str, str] = dataclasses.field(default_factory=dict)
    if_version: int | None = None
    if_absent: bool = False

    @property
    def event_time(self) -> datetime | None:
        return None if self.object_time_ns is None else _conversions.to_datetime(self.object_time_ns)

    def decode(self, kind: Any = None) -> Any:
        """The value as its content type suggests, or as `kind`."""
        return _objects.Object(self.key, 0, 0, 0, len(self.value or b""), self.content_type, self.value, self.kind == "remove").decode(kind)


@dataclasses.dataclass
class Run(Mapping[str, Write]):
    """The results of a local run. As a mapping, it has the last write of each key."""

    writes: list[Write] = dataclasses.field(default_factory=list)
    state: dict[str, bytes] = dataclasses.field(default_factory=dict)
    """After the run: the names that it was given or has used."""
    state_changes: dict[str, bytes | None] = dataclasses.field(default_factory=dict)
    """None for a name that it removed."""
    timers: dict[tuple[str, str], datetime | None] = dataclasses.field(default_factory=dict)
    """The due times by name and key; None for a timer that it cancelled."""
    counters: dict[str, int] = dataclasses.field(default_factory=dict)

    def __getitem__(self, key: str) -> Write:
        for write in reversed(self.writes):
            if write.key == key:
                return write
        raise KeyError(f"the run did not write {key}; it wrote {', '.join(self) or 'nothing'}")

    def __iter__(self) -> Iterator[str]:
        return iter(dict.fromkeys(write.key for write in self.writes))

    def __len__(self) -> int:
        return len({write.key for write in self.writes})
