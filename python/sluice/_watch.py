"""Watches that resume from their cursors."""

from __future__ import annotations

import collections
import json
import math
import threading
import time
import warnings
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from . import _errors, _http, _objects
from ._http import Cancellation, Request, Transport
from ._objects import Object
from ._source import Source

if TYPE_CHECKING:
    from typing_extensions import Self

QUEUE_COUNT, QUEUE_BYTES = 1024, 16 << 20
SILENCE_SECONDS = 5  # the gateway reports progress every second


def _events(response: _http.Response) -> Iterator[dict[bytes, bytes]]:
    """The fields of each complete server-sent event that has data."""
    fields: dict[bytes, bytes] = {}
    rest: list[bytes] = []
    while data := response.read1(1 << 16):
        *lines, tail = data.split(b"\n")
        for line in lines:
            line, rest = b"".join([*rest, line]), []
            if name := line.partition(b":")[0]:
                fields[name] = line[len(name) + 1:].removeprefix(b" ")
            elif not line:
                if b"data" in fields:
                    yield fields
                fields = {}
        rest.append(tail)


class _Reader:
    """Fills a bounded queue on a thread of its own. It does not refer to its Watch, so that one can be collected."""

    def __init__(self, transport: Transport, source: Source, query: dict[str, object], start: str | None) -> None:
        self._transport, self._source, self._query, self._position = transport, source, query, start
        self.changed = threading.Condition()
        self.queue: collections.deque[tuple[Object | None, str | None]] = collections.deque()  # None: only progress
        self.queued_bytes = 0
        self.established = self.ended = False
        self.error: Exception | None = None
        self.notify: Callable[[], object] = lambda: None
        self._cancellation = Cancellation()
        threading.Thread(target=self._run, name="sluice-watch", daemon=True).start()

    def end(self, error: Exception | None = None) -> None:
        with self.changed:
            if not self.ended:
                self.ended, self.error = True, error
            if error is None:
                self.queue.clear()
            self.changed.notify_all()
        self._cancellation.cancel()
        self.notify()

    def _add(self, change: Object | None, cursor: str | None) -> None:
        with self.changed:
            if self.queue and self.queue[-1][0] is None:
                cursor = cursor or self.queue[-1][1]
                self.queue.pop()
            self.changed.wait_for(lambda: self.ended or (len(self.queue) < QUEUE_COUNT and self.queued_bytes < QUEUE_BYTES))
            if self.ended:
                raise _http.Cancelled
            self.queue.append((change, cursor))
            self.queued_bytes += len(change.value or b"") if change else 0
            self.established = True
            self.changed.notify_all()
        self._position = cursor or self._position
        self.notify()

    def _change(self, kind: bytes, facts: dict[str, Any]) -> Object:
        change = _objects.from_json({**facts, "deleted": kind == b"delete"})
        try:
            return list(self._source.load([change]))[0] if facts.get("truncated") else change
        except _errors.Error as error:
            if error.code != "corrupt" and not (isinstance(error, _errors.Gone) and self._query.get("gaps")):
                raise
            warnings.warn(f"version {change.version} of {change.key} comes without its value: {error}", RuntimeWarning, stacklevel=1)
            return change

    def _follow(self, attempts: _http.Attempts) -> None:
        request = Request("GET", "/v1/watch", {**self._query, "from": self._position}, seconds=SILENCE_SECONDS)
        with self._transport.attempt(request, SILENCE_SECONDS if self.established else max(attempts.left, 2)) as response:
            for fields in _events(response):
                kind, cursor = fields.get(b"event"), fields.get(b"id", b"").decode() or None
                if kind == b"error":
                    raise _errors.from_response(0, fields[b"data"])
                if kind == b"gap":
                    gap = json.loads(fields[b"data"])
                    warnings.warn(f"changes in the pool {gap['pool'] or '/'} up to {gap['until']} may be missing ({gap['cause']})", RuntimeWarning, stacklevel=1)
                self._add(self._change(kind, json.loads(fields[b"data"])) if kind in (b"put", b"delete") else None, cursor)
                attempts.restart()
        raise _errors.Unavailable("the gateway ended the watch")

    def _run(self) -> None:
        attempts = _http.Attempts(self._transport.timeout)
        try:
            with self._cancellation:
                while True:
                    try:
                        self._follow(attempts)
                    except _http.BROKEN as error:
                        if not attempts.wait(forever=self.established):
                            raise error if isinstance(error, _errors.Error) else _http.broken(error) from None
        except _http.Cancelled:
            pass
        except Exception as error:
            self.end(error)


class Watch:
    """An iterator over changes. It includes every write that begins after `Client.watch` has returned."""

    def __init__(self, transport: Transport, source: Source, query: dict[str, object], start: str | None) -> None:
        self.cursor = start
        """Where another watch continues after the last change that this one has returned."""
        reader = self._reader = _Reader(transport, source, query, start)
        weakref.finalize(self, reader.end)
        with reader.changed:
            reader.changed.wait_for(lambda: reader.established or reader.ended)
            if not reader.established and reader.error:
                raise reader.error
            if reader.queue and reader.queue[0][0] is None:
                self.cursor = reader.queue.popleft()[1] or start

    @property
    def closed(self) -> bool:
        return self._reader.ended and self._reader.error is None

    def poll(self, timeout: float | None = 0) -> Object | None:
        """The next change, or None if there is none within `timeout` seconds or the watch is closed."""
        reader, deadline = self._reader, time.monotonic() + (math.inf if timeout is None else timeout)
        with reader.changed:
            while True:
                while reader.queue:
                    change, cursor = reader.queue.popleft()
                    self.cursor = cursor or self.cursor
                    reader.changed.notify_all()
                    if change is not None:
                        reader.queued_bytes -= len(change.value or b"")
                        return change
                if reader.error is not None:
                    raise reader.error
                if reader.ended or (left := deadline - time.monotonic()) <= 0:
                    return None
                reader.changed.wait(min(left, threading.TIMEOUT_MAX))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Object:
        change = self.poll(None)
        if change is None:
            raise StopIteration
        return change

    def close(self) -> None:
        """Any thread may call it; iteration then ends."""
        self._reader.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
