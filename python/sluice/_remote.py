"""Reads through a gateway, as a source for tensors and queries."""

from __future__ import annotations

import contextlib
import http.client
import io
import itertools
import json
import struct
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from typing import Any, TypeVar

from . import _http, _large, _objects
from ._errors import Error, Gone, NotFound, Unavailable
from ._http import Request, Transport
from ._objects import Object
from ._source import BACKDATED, Scan, Source, Unsuited, consecutive
from ._time import LATEST, Clock, to_text

T = TypeVar("T")
BATCH_MAX = 1024
REQUEST_BYTES, LINE_BYTES = 50_000, 1000  # of values in base64 that take as long as a request, and as a line of JSON
PAGE_MAX = 10_000
RANGE_CHARACTERS = 2_800  # keeps a request with the longest key within the gateway's 6 KiB
SCAN_ROWS = 100_000
STREAM_LINES, STREAM_BYTES = 2048, 4 << 20  # of versions that come with their values in one request
LENGTH_DIGITS = 11  # no value has 100 GB
API_CLOCK = {"commit": None, "event": "object"}


def _text(time: int | None) -> str | None:
    return None if time is None else to_text(time)


def history_query(clock: Clock, start: int | None, end: int | None, descending: bool, labels: list[str] | None) -> dict[str, object]:
    return {"clock": API_CLOCK[clock], "from": _text(start), "to": _text(end), "order": "desc" if descending else None, "label": labels}


def range_query(prefix: str | None, clock: Clock, start: int | None, end: int | None, labels: list[str] | None) -> dict[str, object]:
    first_name, last_name = ("object_from", "object_to") if clock == "event" else ("from", "to")
    return {"prefix": prefix, first_name: _text(start or None), last_name: _text(end or None), "label": labels}


def _parts(response: _http.Response) -> Iterator[tuple[bytes, bytes]]:
    """The ETag and value of each part of a multipart history."""
    stream = io.BufferedReader(response, 4096)  # type: ignore[arg-type]
    try:
        while not (line := stream.readline()).endswith(b"--\r\n"):
            headers = {}
            while len(line := stream.readline()) > 2:
                name, _, value = line.partition(b": ")
                headers[name] = value
            length = headers.get(b"Content-Length", b"").strip()
            size = int(length) if length.isdigit() and len(length) <= LENGTH_DIGITS and b"ETag" in headers else -1
            if size < 0 or len(value := stream.read(size)) != size or stream.read(2) != b"\r\n":
                raise http.client.IncompleteRead(b"")
            yield headers[b"ETag"].strip(), value
        stream.read()
    finally:
        stream.detach()


def _scanned(response: _http.Response) -> tuple[memoryview, str]:
    """The data and the cursor of a page of columns or aggregates."""
    body = response.read()
    cursor_size, size = struct.unpack("<II", body[:8].ljust(8))
    if len(body) != 8 + size + cursor_size:
        raise http.client.IncompleteRead(b"")
    return memoryview(body)[8:8 + size], body[8 + size:].decode()


def _first_lines(response: _http.Response) -> list[dict[str, Any]]:
    """The complete lines in the first bytes of NDJSON, up to a break."""
    body = bytearray()
    with contextlib.suppress(*_http.BROKEN):
        while len(body) < STREAM_BYTES and (piece := response.read(1 << 16)):
            body += piece
    try:
        lines: list[dict[str, Any]] = json.loads(b"[%b]" % body[:max(body.rfind(b"\n"), 0)].replace(b"\n", b","))
    except ValueError:
        return []
    return lines


class RemoteSource(Source):
    remote = True

    def __init__(self, transport: Transport, known: int = LATEST) -> None:
        self.origin = self._transport = transport
        self._known = known

    def as_known(self, cut: int) -> RemoteSource:
        return RemoteSource(self._transport, cut)

    def _get(self, path: str, query: dict[str, Any], headers: dict[str, str], read: Callable[[_http.Response], T]) -> T:
        if self._known != LATEST and query.get("clock"):
            query = {**query, "known": to_text(self._known)}
        return self._transport.call(Request("GET", path, query, headers), read)

    def pages(self, path: str, query: dict[str, object], member: str, limit: int | None, gaps: bool = False) -> Iterator[dict[str, Any]]:
        cursor = query.get("cursor")
        while limit is None or limit > 0:
            page = self._get(path, {**query, "cursor": cursor, "limit": min(limit or PAGE_MAX, PAGE_MAX), "gaps": gaps or None}, {}, _http.read_json)
            yield page
            cursor = page.get("cursor")
            if cursor is None:
                return
            if limit is not None:
                limit -= len(page[member]) + len(page.get("prefixes", ()))

    def now(self, prefix: str) -> int:
        return int(next(self.pages("/v1/objects", {"prefix": prefix}, "objects", 1))["at_ns"])

    def changes(self, path: str, query: dict[str, object], limit: int | None) -> Iterator[Object]:
        return (_objects.from_json(each) for page in self.pages(path, query, "versions", limit) for each in page["versions"])

    def small_changes(self, query: dict[str, object], limit: int | None) -> Generator[Object, None, tuple[dict[str, object], int | None]]:
        """The start of a prefix's history with its values, for as long as these are small and come without trouble.

        Returns the query and the limit for the rest. `changes` and `load` read that, so they alone report errors and the end."""
        while count := min(STREAM_LINES if limit is None else max(limit, 0), STREAM_LINES, PAGE_MAX):
            try:
                lines = self._get("/v1/history", query | {"limit": count, "data": True, "truncate": True}, {"Accept": "application/x-ndjson"}, _first_lines)
            except Unavailable:  # which has used up the timeout
                raise
            except Error:
                break
            if page := [*itertools.takewhile(lambda each: "data" in each or each.get("deleted"), lines)]:
                query, limit = query | {"cursor": page[-1]["cursor"]}, limit and limit - len(page)
                yield from map(_objects.from_json, page)
            if len(page) < count:
                break
        return query, limit

    def columns(self, path: str, query: dict[str, object], limit: int | None) -> Iterator[memoryview]:
        """The pages of a history as columns. Raises Unsuited for any refusal, so that the other readers alone report errors."""
        cursor = None
        while cursor != "" and (limit is None or limit > 0):
            # With `data`, a gateway that has no columns refuses the request.
            page: dict[str, object] = {**query, "cursor": cursor, "limit": min(limit or PAGE_MAX, PAGE_MAX), "data": True, "truncate": True}
            try:
                data, cursor = self._get(path, page, {"Accept": "application/vnd.sluice.columns"}, _scanned)
            except Unavailable:  # which has used up the timeout
                raise
            except Error:
                raise Unsuited from None
            limit = limit and limit - int.from_bytes(data[:4], "little")
            yield data

    def history(self, key: str, clock: Clock, start: int | None, end: int | None, *, descending: bool = False,
                limit: int | None = None, labels: list[str] | None = None) -> Iterator[Object]:
        found = self.changes(_http.path("history", key), history_query(clock, start, end, descending, labels), limit)
        try:
            yield from itertools.islice(found, 1)
        except NotFound:
            return
        yield from found

    def has_backdated(self, key: str, start: int, end: int) -> bool:
        return any(BACKDATED in each.labels for each in self.history(key, "commit", start, end, labels=[BACKDATED]))

    def sample(self, key: str, clock: Clock, instants: range) -> list[Object]:
        query = {"clock": API_CLOCK[clock], "from": to_text(instants[0]), "to": to_text(instants[-1]), "step": min(instants.step, 2**63 - 1)}
        try:
            lines = self._get(_http.path("history", key), query, {"Accept": "application/x-ndjson"}, _http.read_body).splitlines()
        except NotFound:
            return []
        return [_objects.from_json(json.loads(line)) for line in lines]

    def scan(self, scan: Scan) -> Iterator[memoryview]:
        """After a broken connection, repeats only the current page."""
        query: dict[str, object] = {"clock": API_CLOCK[scan.clock], "from": _text(scan.start or None), "to": _text(scan.end), "at": to_text(scan.cut),
                                    "member": scan.member or None, "times_only": scan.times_only or None, "limit": SCAN_ROWS, "cursor": None}
        if scan.rows_max:
            query["limit"] = min(scan.rows_max + 1, SCAN_ROWS)
        if scan.step_ns:
            query |= {"step": f"{scan.step_ns}ns", "origin": _text(scan.origin_ns or None), "limit": PAGE_MAX}
        if scan.resets:
            query |= {"increase": True, "resets": scan.resets}
        if scan.states:
            query["states"] = True
        if scan.calendar_step:
            query |= {"step": scan.calendar_step, "time_zone": scan.time_zone}
        path = _http.path("aggregates" if scan.step_ns else "columns", scan.key)
        while query["cursor"] != "":
            try:
                data, query["cursor"] = self._transport.call(Request("GET", path, query, {"Accept": "application/octet-stream"}), _scanned)
            except Error as error:
                if error.status in (400, 403, 404, 422):  # also from a proxy that lacks the route
                    raise Unsuited from None
                raise
            yield data

    def listing(self, prefix: str, clock: Clock, time: int) -> Iterator[Object]:
        pages = self.pages("/v1/objects", {"prefix": prefix, "clock": API_CLOCK[clock], "at": to_text(time)}, "objects", None)
        return (_objects.from_json(each) for page in pages for each in page["objects"])

    def _large(self, wanted: Object) -> Object:
        """A history leaves such a value out."""
        pieces: list[bytes] = []
        request = Request("GET", _http.path("objects", wanted.key), {"version": wanted.version})
        if _large.download(self._transport, request, pieces.append, None, lambda response: response.headers["ETag"]) != wanted.etag:
            raise Gone(f"{wanted.key} version {wanted.version} is no longer kept")
        return _objects.with_value(wanted, b"".join(pieces))

    def _stream(self, versions: Sequence[Object], seconds: float) -> Iterator[Object]:
        """As many of the first versions as one request can name."""
        if versions[0].size > _large.PLAIN_BYTES_MAX:
            yield self._large(versions[0])
            return
        versions = [*itertools.takewhile(lambda each: each.size <= _large.PLAIN_BYTES_MAX, versions)]
        ranges, count, length = [], 0, 0
        for run in consecutive(versions):
            ranges.append(f"{run[0].version}-{run[-1].version}" if len(run) > 1 else str(run[0].version))
            count, length = count + len(run), length + len(ranges[-1]) + 1
            if length > RANGE_CHARACTERS:
                break
        request = Request("GET", _http.path("history", versions[0].key), {"versions": ",".join(ranges)}, {"Accept": "multipart/mixed"})
        with self._transport.attempt(request, seconds) as response:
            for wanted, part in itertools.zip_longest(versions[:count], _parts(response)):
                if part is None or part[0] != wanted.etag.encode():
                    raise Gone(f"{wanted.key} version {wanted.version} is no longer kept")
                yield _objects.with_value(wanted, None if wanted.deleted else part[1])

    def load(self, versions: Sequence[Object]) -> Generator[Object, None, None]:
        """After a broken connection, continues with the first version that has not arrived."""
        attempts, done = _http.Attempts(self._transport.timeout), 0
        while done < len(versions):
            try:
                for each in self._stream(versions[done:], attempts.left):
                    done += 1
                    yield each
                    attempts.restart()
            except NotFound as error:
                raise Gone(f"{versions[done].key} version {versions[done].version} is no longer kept") from error
            except _http.BROKEN as error:
                if not attempts.wait():
                    raise error if isinstance(error, Error) else _http.broken(error) from None

    def load_held(self, versions: Sequence[Object]) -> Iterator[Object]:
        """Like `load`, but the first versions may be ones that only a hold keeps, which the key's history lacks."""
        for done, first in enumerate(versions):
            with contextlib.suppress(Gone):
                yield from [*self.load(versions[done:])]
                return
            yield first if first.deleted else self._large(first)

    def load_range(self, query: dict[str, object], versions: Sequence[Object]) -> dict[tuple[str, int], Object]:
        """Consecutive versions of a prefix's history, in one request if that is cheaper than one for each key. It may lack some."""
        keys = len({each.key for each in versions})
        if keys * REQUEST_BYTES < 2 * REQUEST_BYTES + sum(each.size + LINE_BYTES for each in versions):
            return {}
        bounds = {"cursor": None, "from": versions[0].time_ns, "to": versions[-1].time_ns, "limit": min(len(versions) + BATCH_MAX, PAGE_MAX), "data": True}
        try:
            lines = self._transport.call(Request("GET", "/v1/history", query | bounds | {"gaps": True, "truncate": True}, {"Accept": "application/x-ndjson"}), _http.read_body)
        except Error:
            return {}  # `load` names the version that is the cause
        found = (_objects.from_json(each) for each in map(json.loads, lines.splitlines()) if "data" in each)
        values = {(each.key, each.etag): each.value for each in found}
        return {(each.key, each.version): _objects.with_value(each, values[each.key, each.etag]) for each in versions if (each.key, each.etag) in values}

    def snapshot(self, document: dict[str, object]) -> dict[str, Any]:
        request = Request("POST", "/v1/snapshot", headers={"Content-Type": "application/json"}, body=json.dumps(document).encode())
        response: dict[str, Any] = self._transport.call(request, _http.read_json)
        return response

    def fetch(self, objects: Sequence[Object], at: int) -> Iterable[Object]:
        if len(objects) == 1:
            return list(self.load(objects))
        response = self.snapshot({"keys": [each.key for each in objects], "at": to_text(at)})
        found = {(each.key, each.etag): each for each in map(_objects.from_json, response["objects"])}
        return [found.get((each.key, each.etag)) or list(self.load([each]))[0] for each in objects]
