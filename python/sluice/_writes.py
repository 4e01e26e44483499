"""The three kinds of write, as requests of their own and as operations of a batch."""

from __future__ import annotations

import base64
import dataclasses
from typing import Any, Literal, TypeAlias

from . import _labels, _time, _values
from ._objects import Object

Ack: TypeAlias = Literal["persisted", "delivered"]
Match: TypeAlias = Object | str | int
PatchFormat: TypeAlias = Literal["merge", "append", "zstd", "custom"]
PATCH_TYPES = {"merge": "application/merge-patch+json", "append": "application/vnd.sluice.append",
               "zstd": "application/zstd", "custom": "application/vnd.sluice.delta"}


@dataclasses.dataclass
class Write:
    key: str
    _: dataclasses.KW_ONLY
    event_time: _time.Time | None = None
    if_match: Match | None = None
    """The version that must still be the latest: an object, an ETag, a version number, or "*" for any."""

    def _content(self) -> tuple[bytes | None, dict[str, str]]:
        return None, {}

    def _request(self) -> tuple[bytes | None, dict[str, str]]:
        """The body and the headers."""
        body, headers = self._content()
        if isinstance(self.if_match, Object):
            headers["If-Match"] = self.if_match.etag
        elif self.if_match is not None:
            headers["If-Match"] = self.if_match if isinstance(self.if_match, str) else f'"{self.if_match}"'
        if self.event_time is not None:
            headers["Sluice-Object-Time"] = _time.to_text(_time.for_gateway(self.event_time, "event"))
        return body, headers

    def _operation(self) -> dict[str, Any]:
        body, headers = self._request()
        names = {"Sluice-Object-Time": "object_time"}
        labels = _labels.from_header(headers.pop(_labels.HEADER, None))
        operation: dict[str, Any] = {names.get(name) or name.lower().replace("-", "_"): value for name, value in headers.items()}
        if labels:
            operation["labels"] = labels
        if body is not None:
            operation["data"] = base64.b64encode(body).decode()
        kind = "put" if isinstance(self, Put) else "patch" if isinstance(self, Patch) else "delete"
        return {"op": kind, "key": self.key, **operation}


@dataclasses.dataclass
class Put(Write):
    """Writes a whole value."""

    value: Any
    content_type: str | None = None
    _: dataclasses.KW_ONLY
    if_absent: bool = False
    content_encoding: str | None = None
    """How the value is already compressed, such as "gzip"."""
    labels: _labels.Labels | None = None

    def _content(self) -> tuple[bytes | None, dict[str, str]]:
        body, content_type = _values.encode(self.value, self.content_type)
        headers = {"Content-Type": content_type}
        if self.if_absent:
            headers["If-None-Match"] = "*"
        if self.content_encoding:
            headers["Content-Encoding"] = self.content_encoding
        return body, headers | _labels.headers(self.labels)


@dataclasses.dataclass(kw_only=True)
class Copy(Write):
    """The headers of a copy, which is never part of a batch. None keeps what the source has."""

    content_type: str | None
    content_encoding: str | None
    labels: _labels.Labels | None
    if_absent: bool

    def _content(self) -> tuple[bytes | None, dict[str, str]]:
        given = {"Content-Type": self.content_type, "Content-Encoding": self.content_encoding, "If-None-Match": "*" if self.if_absent else None}
        headers = {name: value for name, value in given.items() if value}
        return b"", headers if self.labels is None else {**headers, _labels.HEADER: "", **_labels.headers(self.labels)}


@dataclasses.dataclass
class Patch(Write):
    """Changes the latest version."""

    patch: Any
    format: PatchFormat = "merge"
    _: dataclasses.KW_ONLY
    labels: _labels.Labels | None = None
    """Replace all of the object's labels, which it otherwise keeps."""

    def _content(self) -> tuple[bytes | None, dict[str, str]]:
        if self.format not in PATCH_TYPES:
            raise ValueError(f"format must be merge, append, zstd or custom, not {self.format!r}")
        if self.format == "merge" and isinstance(self.patch, list | tuple):
            raise TypeError("a merge patch is a dict; a list, such as a JSON Patch, would replace the whole value")
        return _values.encode(self.patch, PATCH_TYPES[self.format])[0], {"Content-Type": PATCH_TYPES[self.format], **_labels.headers(self.labels)}


@dataclasses.dataclass
class Delete(Write):
    """Writes a tombstone."""
