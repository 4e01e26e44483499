"""What reads and writes return."""

from __future__ import annotations

import binascii
import dataclasses
from datetime import datetime
from typing import Any, TypeVar, overload

from . import _time, _values

T = TypeVar("T")


class Timestamped:
    """A version's two times as datetimes."""

    __slots__ = ()
    time_ns: int
    object_time_ns: int

    @property
    def time(self) -> datetime:
        """The commit timestamp, rounded up to microseconds."""
        return _time.to_datetime(self.time_ns)

    @property
    def event_time(self) -> datetime:
        """The time that the writer gave, or else the commit timestamp."""
        return _time.to_datetime(self.object_time_ns)


@dataclasses.dataclass(repr=False, slots=True)
class Object(Timestamped):
    """One version of an object. `value` is None if it is deleted, or was read without its value."""

    key: str
    version: int
    """0 for an event of a trigger pool."""
    time_ns: int
    object_time_ns: int
    size: int
    content_type: str
    value: bytes | None = None
    deleted: bool = False
    revision: int = 0
    etag: str = ""
    content_encoding: str | None = None
    labels: dict[str, str] = dataclasses.field(default_factory=dict)
    durable: bool | None = dataclasses.field(default=None, compare=False)
    """From a write: whether it is on disk on a quorum. None from a read."""
    late: bool = dataclasses.field(default=False, compare=False)
    """From a write, listing or history: it came after the pool's lateness, so reads by event time ignore it."""

    @overload
    def decode(self, kind: None = None) -> Any: ...
    @overload
    def decode(self, kind: type[T]) -> T: ...
    def decode(self, kind: Any = None) -> Any:
        """The value as its content type suggests, or as `kind`."""
        return _values.decode(self, kind)

    def __repr__(self) -> str:
        return f"<{self.key} version {self.version}, " + ("deleted>" if self.deleted else f"{self.size} bytes>")


def with_value(found: Object, value: Any) -> Object:
    return Object(found.key, found.version, found.time_ns, found.object_time_ns, found.size, found.content_type, value,
                  found.deleted, found.revision, found.etag, found.content_encoding, found.labels, late=found.late)


def from_json(facts: dict[str, Any]) -> Object:
    version, deleted, time_ns = facts.get("version", 0), facts.get("deleted", False), int(facts["time_ns"])
    value = binascii.a2b_base64(facts["data"]) if "data" in facts and not deleted else None
    etag = f'"{facts["epoch"]}.{version}"' if "epoch" in facts else f'"{version}"'
    return Object(facts["key"], version, time_ns, int(facts.get("object_time_ns", time_ns)), facts.get("size", 0),
                  facts.get("content_type", ""), value, deleted, facts.get("revision", 0), etag, facts.get("content_encoding"),
                  facts.get("labels", {}), facts.get("durable"), facts.get("late", False))


class _AtCut:
    at_ns: int = 0
    """The instant that was read."""
    watch_cursor: str | None = None
    """A watch that starts here continues without a gap."""
    closed: bool = True
    """False if versions that arrive later can still change this read by event time."""

    def _describe(self, response: dict[str, Any]) -> None:
        self.at_ns, self.closed = int(response["at_ns"]), response.get("closed", True)
        self.watch_cursor = response.get("watch_cursor", self.watch_cursor)


class Listing(list[Object], _AtCut):
    """Objects in key order, without values."""

    prefixes: list[str]
    """With a delimiter: the groups of keys that contain it."""


class Snapshot(dict[str, Object], _AtCut):
    """Objects by key, with values."""

    missing: list[str]
