"""The blocking client."""

from __future__ import annotations

import builtins
import contextlib
import itertools
import json as json_module
import os
import pathlib
import urllib.parse
import uuid
import warnings
import weakref
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from typing import IO, TYPE_CHECKING, Any, Literal, TypeAlias, TypeVar, overload

from . import _alerts, _bulk, _http, _labels, _large, _objects, _query, _shapes, _tensor, _time, _values
from ._errors import CallFailed, Error, Forbidden, Gone, TooLarge, Unavailable, warn
from ._http import Progress, Request, Transport
from ._objects import Listing, Object, Snapshot
from ._query import Query, Row
from ._remote import API_CLOCK, RemoteSource, history_query, range_query
from ._source import Unsuited, portions
from ._time import Clock, Time
from ._watch import Watch
from ._writes import Ack, Copy, Delete, Match, Patch, PatchFormat, Put, Write
from .arrow._history import History
from .video import _reader

if TYPE_CHECKING:
    import numpy.typing
    from typing_extensions import Self

T = TypeVar("T")
AtClock: TypeAlias = Literal["commit", "source"]
DEFAULT_URL = "http://127.0.0.1:8080"
SAMPLED_KEYS = 32  # of a prefix, which decide the Arrow types of its history
HISTORY_ATTEMPTS = 3
HISTORY_BYTES = 8 << 20  # of values that `history` holds at a time
COPY_BYTES_A_SECOND = 4 << 20  # the slowest copy of a large object that is waited for
UPLOAD_SECONDS = 60  # a node loads a lambda before it responds


def _ack(ack: Ack | None) -> dict[str, object]:
    if ack not in (None, "persisted", "delivered"):
        raise ValueError(f"ack must be persisted or delivered, not {ack!r}")
    return {} if ack is None else {"ack": ack}


class Client:
    """A connection to a store through one or more of its gateways. Threads can share it.

    The arguments default to $SLUICE_URL, $SLUICE_TOKEN and $SLUICE_CA. A call is retried for `timeout` seconds."""

    def __init__(self, url: str | Sequence[str] | None = None, *, token: str | None = None,
                 ca: str | os.PathLike[str] | None = None, timeout: float | timedelta = 10) -> None:
        url = (os.environ.get("SLUICE_URL") or DEFAULT_URL) if url is None else url
        self._transport = Transport([url] if isinstance(url, str) else url, token, ca,
                                    timeout.total_seconds() if isinstance(timeout, timedelta) else timeout)
        self._source = RemoteSource(self._transport)
        self._video = _reader.Reader()
        self._watches: weakref.WeakSet[Watch] = weakref.WeakSet()

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_watches": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, _watches=weakref.WeakSet())

    def close(self) -> None:
        """Closes the watches and the idle connections."""
        for watch in builtins.list(self._watches):
            watch.close()
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # Writes.

    def _write(self, method: str, write: Write, idempotency_key: str | None, progress: Progress | None = None,
               query: Mapping[str, object] | None = None, work_seconds: float = 0) -> Object:
        body, headers = write._request()
        if method != "POST":
            headers["Idempotency-Key"] = idempotency_key or uuid.uuid4().hex
        request = Request(method, _http.path("objects", write.key), query or {}, headers, body, progress, writes=True, work_seconds=work_seconds)
        facts = self._transport.call(request, _http.read_json)
        sent = int(str(request.query.get("offset", 0))) + len(body or b"")
        if isinstance(write, Put) and facts.get("size", sent) != sent:  # a trigger pool reports no size
            raise Error(f"{write.key}: {sent} bytes were sent, but the store acknowledged {facts['size']}, so the new version is wrong; "
                        "a proxy may have changed the request", code="wrong_size")
        if "labels" not in facts and any(not name.startswith("sluice/") for name in _labels.from_header(headers.get(_labels.HEADER))):
            raise Error(f"{write.key} was written without its labels; upgrade the gateway")
        return _objects.from_json({"content_type": headers["Content-Type"] if isinstance(write, Put) else "", "deleted": method == "DELETE",
                                   "durable": method != "POST", **facts})

    def put(self, key: str, value: Any, content_type: str | None = None, *, event_time: Time | None = None,
            if_match: Match | None = None, if_absent: bool = False, content_encoding: str | None = None,
            labels: _labels.Labels | None = None, progress: Progress | None = None, idempotency_key: str | None = None,
            ack: Ack | None = None) -> Object:
        """Writes a new version and returns its metadata. See `sluice.encode` for the types of value.

        With `ack="delivered"` it may return before the version is on disk; the result's `durable` is then False.

        A path or a binary file over 64 MiB is read and sent in parts, and continues after a broken connection."""
        with _large.opened(value, content_type) as source:
            write = Put(key, b"" if source.large else source.start, source.content_type, event_time=event_time, if_match=if_match, if_absent=if_absent,
                        content_encoding=content_encoding, labels=labels)
            if not source.large:
                return self._write("PUT", write, idempotency_key, progress, _ack(ack))
            write._request()  # refuses bad arguments before the transfer
            _ack(ack)
            return self._write("PUT", write, idempotency_key, query=_large.upload(self._transport, key, source, progress))

    def copy(self, source: str | Object, key: str, content_type: str | None = None, *, version: int | str | None = None,
             event_time: Time | None = None, if_match: Match | None = None, if_absent: bool = False, content_encoding: str | None = None,
             labels: _labels.Labels | None = None, idempotency_key: str | None = None) -> Object:
        """Writes the value of `source` to `key` inside the store, and returns the new version's metadata.

        It copies the latest version, unless `source` is an object or `version` is a number or an ETag. The copy keeps
        the source's content type, labels and event time unless they are given; `labels={}` removes the labels."""
        size = source.size if isinstance(source, Object) and version is None else None
        if isinstance(source, Object):
            version = source.etag if version is None else version
            source = source.key
        write = Copy(key, event_time=event_time, if_match=if_match, content_type=content_type, content_encoding=content_encoding, labels=labels, if_absent=if_absent)
        tag = None if version is None else str(version).strip('"')
        size = self._source_size(source, tag) if size is None else size
        # The gateway may have to write every chunk. It reports an outage itself, when one chunk exceeds the timeout.
        return self._write("PUT", write, idempotency_key, query={"copy": source, "copy_version": tag},
                           work_seconds=size / COPY_BYTES_A_SECOND if size > _large.PLAIN_BYTES_MAX else 0)

    def _source_size(self, key: str, tag: str | None) -> int:
        """0 if the store refuses the read: the copy then reports the reason, or is replayed."""
        number = (tag or "").rpartition(".")[2]
        try:
            return self.head(key, version=int(number) if number.isdecimal() else None).size
        except Unavailable:
            raise
        except Error:
            return 0

    def patch(self, key: str, patch: Any, format: PatchFormat = "merge", *, event_time: Time | None = None,
              if_match: Match | None = None, labels: _labels.Labels | None = None, idempotency_key: str | None = None) -> Object:
        """Applies a patch to the latest version, whose labels it keeps unless `labels` replace them."""
        return self._write("PATCH", Patch(key, patch, format, event_time=event_time, if_match=if_match, labels=labels), idempotency_key)

    def delete(self, key: str, *, event_time: Time | None = None, if_match: Match | None = None,
               idempotency_key: str | None = None, ack: Ack | None = None) -> Object:
        """Writes a tombstone. Older versions stay readable."""
        return self._write("DELETE", Delete(key, event_time=event_time, if_match=if_match), idempotency_key, query=_ack(ack))

    def delete_prefix(self, prefix: str, *, dry_run: bool = False, each: Callable[[str], object] | None = None) -> int:
        """Deletes every object whose key starts with `prefix`, and returns their number. `each` gets each key.

        An object that is written during the call may stay. After an error, call it again.
        """
        count = 0
        step: dict[str, Any] = {"more": True}
        while step["more"]:
            step = self.request("POST", "/v1/delete-prefix", query={"prefix": prefix, "after": step.get("next"), "dry_run": dry_run})
            count += len(step["deleted"])
            if each is not None:
                for key in step["deleted"]:
                    each(key)
        return count

    def purge(self, key: str) -> None:
        """Deletes an object together with all of its versions, for good. Needs the admin role for the key."""
        self.request("POST", _http.path("purge", key))

    def trigger(self, key: str, value: Any, content_type: str | None = None, *, event_time: Time | None = None,
                labels: _labels.Labels | None = None) -> Object:
        """Sends an event to a trigger pool, at most once."""
        return self._write("POST", Put(key, value, content_type, event_time=event_time, labels=labels), None)

    def call(self, key: str, value: Any, content_type: str | None = None, *, result: str, timeout: float | timedelta | None = None,
             event_time: Time | None = None, labels: _labels.Labels | None = None, idempotency_key: str | None = None,
             once: bool = False) -> Object:
        """Writes an object, and returns the first one under the prefix `result` that lambdas put in response to it.

        Raises `CallFailed` if there will be none, or after `timeout` (default: the client's; at most 60 s). With `once`,
        a request whose response is lost is not sent again; in a trigger pool, that would be a second event."""
        seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
        if seconds is not None and not 0 < seconds <= _http.REQUEST_SECONDS_MAX:
            raise ValueError(f"timeout must be above 0 and at most {_http.REQUEST_SECONDS_MAX} seconds, not {seconds}")
        if once and idempotency_key:
            raise TypeError("give either once or idempotency_key")
        with _large.opened(value, content_type) as source:
            if source.large:
                raise TooLarge(f"{key}: the value of a call must be at most 64 MiB")
            body, headers = Put(key, source.start, source.content_type, event_time=event_time, labels=labels)._request()
        if not once:
            headers["Idempotency-Key"] = idempotency_key or os.urandom(16).hex()
        request = Request("POST", _http.path("call", key), {"result": result}, headers, body, writes=True, seconds=seconds or self._transport.timeout)
        try:
            return self._transport.call(request, lambda response: _from_headers(urllib.parse.unquote(response.headers.get("Sluice-Key", "")), response, response.read()))
        except CallFailed as failed:
            failed.idempotency_key = headers.get("Idempotency-Key")
            raise

    def batch(self, writes: Iterable[Put | Patch | Delete], *, idempotency_key: str | None = None,
              ack: Ack | None = None) -> builtins.list[Object]:
        """Applies all writes or none. Their keys must be in one shard."""
        operations = [write._operation() for write in writes]
        headers = {"Content-Type": _values.JSON, "Idempotency-Key": idempotency_key or uuid.uuid4().hex}
        request = Request("POST", "/v1/batch", _ack(ack), headers, json_module.dumps({"operations": operations}).encode(), writes=True)
        response = self._transport.call(request, _http.read_json)
        return [_objects.from_json({"deleted": operation["op"] == "delete", "durable": response.get("durable", True), **facts})
                for operation, facts in zip(operations, response["results"], strict=True)]

    def put_many(self, records: Iterable[_bulk.Record] | Any, key: str | None = None, *, time_column: str | None = None, value_column: str | None = None,
                 replace: bool = False, backfill: bool = False, evict: bool = False, idempotency_key: str | None = None) -> _bulk.BulkResult:
        """Writes many versions, in order for each key, and skips those whose key, event time and value are stored.

        A record is `(key, value)`, `(key, value, event_time)` or a `Put`. A DataFrame, a Series or an Arrow stream needs a `key`, which may
        name columns, as in "barn/{sensor}". Its index or `time_column` has the event times, and the other columns of a
        row become a JSON object, unless `value_column` names the one to store as a bare value. A row with only the
        column `value` stays bare in a key that has bare values.

        With `replace`, records supersede their key's other readings of the same event time.
        Old records never replace a key's current value. Only with `evict` may they make retention remove newer readings."""
        options: dict[str, object] = {"backfill": backfill, "evict": evict or None, "replace": replace or None}
        rows = _bulk.records_of(records, key, time_column, value_column)
        if key is not None and value_column is None and getattr(records, "ndim", 2) == 2:  # a table, and no Series
            rows = _shapes.restore(self.get, rows)
        return _bulk.put_many(self._transport, rows, options, idempotency_key)

    def withdraw(self, key: str, start: Time | None = None, end: Time | None = None, *, backfill: bool = False) -> int:
        """Supersedes the key's readings with event times from start to end inclusive, and returns their number."""
        bounds = {"from": self._resolve(start, "event", key), "to": self._resolve(end, "event", key)}
        query = {name: _time.to_text(time) for name, time in bounds.items() if time is not None}
        response = self.request("POST", _http.path("withdraw", key), query={**query, "backfill": backfill})
        return int(response["withdrawn"])

    def label(self, key: str, labels: Mapping[str, str | int | None], *, version: int | None = None) -> int:
        """Changes these labels of a version, by default of the current value; None removes one. Adds no reading and starts no lambda.
        Returns the number of the copy that has the labels."""
        kept = _labels.checked({name: value for name, value in labels.items() if value is not None})
        changes = {"set": [f"{name}={value}" for name, value in kept.items()], "remove": [name for name in labels if name not in kept]}
        return int(self.request("POST", _http.path("label", key), query={"version": version}, json=changes)["version"])

    # Reads.

    def _resolve(self, time: Time | None, clock: Clock, prefix: str) -> int | None:
        return None if time is None else _time.for_gateway(time, clock, lambda: self._source.now(prefix))

    def _instant(self, prefix: str, at: Time | None, event_time: Time | None, at_clock: AtClock = "commit") -> dict[str, object]:
        if at_clock not in ("commit", "source"):
            raise ValueError(f'clock must be "commit" or "source", not {at_clock!r}; to read by event time, give event_time')
        if at_clock == "source" and event_time is not None:
            raise TypeError('clock="source" takes at, not event_time')
        if at is not None and event_time is not None:
            raise TypeError("give either at or event_time")
        clock: Clock = "commit" if event_time is None else "event"
        time = self._resolve(at if event_time is None else event_time, clock, prefix)
        instant = {"at": None if time is None else _time.to_text(time), "clock": "source" if at_clock == "source" else API_CLOCK[clock]}
        return {name: value for name, value in instant.items() if value is not None}

    def get(self, key: str, *, version: int | None = None, at: Time | None = None, event_time: Time | None = None,
            clock: AtClock = "commit", progress: Progress | None = None) -> Object:
        """The latest version, that version, or the one as of a commit timestamp or event time. Raises NotFound.

        With `clock="source"`, `at` is a commit timestamp at the source of the key's mirror, by default the latest that
        has arrived. If the mirror does not pass `at` within the timeout, the call raises Unavailable."""
        request = Request("GET", _http.path("objects", key), {"version": version, **self._instant(key, at, event_time, clock)})
        pieces: builtins.list[bytes] = []
        found = _large.download(self._transport, request, pieces.append, progress, lambda response: _from_headers(key, response))
        found.value = b"".join(pieces)
        return found

    def download(self, key: str, file: str | os.PathLike[str] | IO[bytes], *, version: int | None = None, at: Time | None = None,
                 event_time: Time | None = None, clock: AtClock = "commit", progress: Progress | None = None) -> Object:
        """Like `get`, but writes the value to a path or a binary file, and returns only the metadata."""
        request = Request("GET", _http.path("objects", key), {"version": version, **self._instant(key, at, event_time, clock)})
        with _large.created(file) as out:
            return _large.download(self._transport, request, out.write, progress, lambda response: _from_headers(key, response))

    def head(self, key: str, *, version: int | None = None, at: Time | None = None, event_time: Time | None = None,
             clock: AtClock = "commit") -> Object:
        """Like `get`, without the value."""
        request = Request("HEAD", _http.path("objects", key), {"version": version, **self._instant(key, at, event_time, clock)})
        return self._transport.call(request, lambda response: _from_headers(key, response, response.read() or None))

    def list(self, prefix: str = "", *, at: Time | None = None, event_time: Time | None = None, delimiter: str | None = None,
             limit: int | None = None, labels: _labels.Filter | None = None, start_after: str | None = None,
             clock: AtClock = "commit", gaps: bool = False) -> Listing:
        """The objects whose keys start with the prefix, at one instant and without values.

        `labels` is a filter: the values that labels must have, or requirements such as "cow!=7" and "!reviewed".
        `start_after` leaves out the keys and groups up to that text, and a group that contains it.
        `clock="source"` is as in `get`; it lists only mirrored keys, and takes no delimiter.
        If a pool below the prefix no longer has the instant, a listing of the present warns and reads that pool later.
        A listing of another time raises Gone; with `gaps`, it warns and leaves out what that pool cannot list."""
        listing = Listing()
        listing.prefixes = []
        query: dict[str, object] = {"prefix": prefix, "delimiter": delimiter, "label": _labels.requirements(labels),
                                    "start_after": start_after, **self._instant(prefix, at, event_time, clock)}
        present = at is None and event_time is None and clock == "commit"
        lost: set[str] = set()
        for page in self._source.pages("/v1/objects", query, "objects", limit, gaps or present):
            lost.update(gap["pool"] for gap in page.get("gaps", ()))
            listing.extend(map(_objects.from_json, page["objects"]))
            listing.prefixes += page["prefixes"]
            listing._describe(page)
        for pool in sorted(lost):
            outcome = "are read at a later time" if present else "may be missing"
            warnings.warn(f"the pool {pool} no longer has the listing's time, so its keys {outcome}", RuntimeWarning, stacklevel=2)
        return listing

    def snapshot(self, keys: Iterable[str] = (), *, prefixes: Iterable[str] = (), at: Time | None = None,
                 event_time: Time | None = None, clock: AtClock = "commit") -> Snapshot:
        """Objects with their values, at one instant. The values must not exceed 64 MiB in total. `clock` is as in `get`."""
        if isinstance(keys, str) or isinstance(prefixes, str):
            raise TypeError("snapshot takes lists of keys and prefixes")
        keys, prefixes = [*keys], [*prefixes]
        response = self._source.snapshot({"keys": keys, "prefixes": prefixes, **self._instant([*keys, *prefixes, ""][0], at, event_time, clock)})
        snapshot = Snapshot((each["key"], _objects.from_json(each)) for each in response["objects"])
        snapshot.missing = response["missing"]
        snapshot._describe(response)
        return snapshot

    def history(self, key: str | None = None, start: Time | None = None, end: Time | None = None, *, prefix: str | None = None,
                clock: Clock = "commit", descending: bool = False, limit: int | None = None, values: bool = True,
                labels: _labels.Filter | None = None) -> History:
        """The versions of a key, or of all keys below a prefix, from start to end inclusive, with deletions.

        A prefix comes in commit order, whichever clock selects them.
        The result is an iterator, and an Arrow stream for DuckDB, Polars and PyArrow."""
        is_part = values and any(each is not None for each in (start, end, limit, labels))
        return History(lambda: self._history(key, start, end, prefix, clock, descending, limit, values, labels),
                       lambda: self._history_columns(key, start, end, prefix, clock, descending, limit, values, labels),
                       lambda: [*map(self.tensor, self._sampled_keys(key, prefix))] if is_part else [])

    def _sampled_keys(self, key: str | None, prefix: str | None) -> Iterator[str]:
        if key is not None:
            yield key
        elif prefix is not None:
            with contextlib.suppress(Gone, Forbidden):
                pages = self._source.pages("/v1/objects", {"prefix": prefix}, "objects", SAMPLED_KEYS)
                yield from (each["key"] for page in pages for each in page["objects"])

    def _history_bounds(self, key: str | None, start: Time | None, end: Time | None, prefix: str | None, clock: Clock,
                        descending: bool) -> tuple[Clock, int | None, int | None]:
        clock = _time.check_clock(clock)
        if (key is None) == (prefix is None):
            raise TypeError("history takes either a key or a prefix")
        if prefix is not None and descending:
            raise ValueError("a prefix can only be read in ascending order")
        low, high = (self._resolve(each, clock, key or prefix or "") for each in (start, end))
        return clock, low, high

    def _history_columns(self, key: str | None, start: Time | None, end: Time | None, prefix: str | None, clock: Clock, descending: bool,
                         limit: int | None, values: bool, labels: _labels.Filter | None) -> Iterator[memoryview]:
        clock, low, high = self._history_bounds(key, start, end, prefix, clock, descending)
        if not values or high == 0:
            raise Unsuited
        if key is None:
            return self._source.columns("/v1/history", range_query(prefix, clock, low, high, _labels.requirements(labels)), limit)
        return self._source.columns(_http.path("history", key), history_query(clock, low, high, descending, _labels.requirements(labels)), limit)

    def _history(self, key: str | None, start: Time | None, end: Time | None, prefix: str | None, clock: Clock, descending: bool,
                 limit: int | None, values: bool, labels: _labels.Filter | None) -> Generator[Object, None, None]:
        clock, low, high = self._history_bounds(key, start, end, prefix, clock, descending)
        if high == 0:  # which to the store means that there is no bound
            return
        required = _labels.requirements(labels)
        query = range_query(prefix, clock, low, high, required)
        if prefix is not None and values:
            query, limit = yield from self._source.small_changes(query, limit)
        for retries in reversed(range(HISTORY_ATTEMPTS)):
            if key is not None:
                found = self._source.history(key, clock, low, high, descending=descending, limit=limit, labels=required)
            else:
                found = self._source.changes("/v1/history", query, limit)
            versions = self._with_values(found, query) if values else iter(found)
            try:
                first = [*itertools.islice(versions, 1)]
                break
            except Gone:
                # Retention can remove the oldest versions before their values are read. Without a start, that leaves no gap.
                if start is not None or "cursor" in query or not retries:
                    raise
        yield from first
        yield from versions

    def _with_values(self, found: Iterable[Object], query: dict[str, object] | None = None) -> Iterator[Object]:
        load = self._source.load if query is None or query["prefix"] is None else self._source.load_held
        for portion in portions(found, HISTORY_BYTES, 1024):
            loaded = {} if query is None else self._source.load_range(query, portion)
            ordered = sorted((each for each in portion if (each.key, each.version) not in loaded), key=lambda each: (each.key, each.version))
            loaded |= {(each.key, each.version): each for _, versions in itertools.groupby(ordered, lambda each: each.key)
                       for each in load([*versions])}
            yield from (loaded[each.key, each.version] for each in portion)

    def watch(self, prefix: str | None = None, *, key: str | None = None, glob: str | None = None, regex: str | None = None,
              start: Time | None = None, values: bool = True, events: Literal["put", "delete"] | None = None,
              content_type: str | None = None, min_size: int | None = None, max_size: int | None = None,
              labels: _labels.Filter | None = None, gaps: bool = False) -> Watch:
        """Follows the changes after `start`, which is a cursor or a time; by default, from now.

        With `gaps`, a pool that no longer has all its changes causes a warning instead of an error.
        """
        if [prefix, key, glob, regex].count(None) != 3:
            raise TypeError("watch takes exactly one of prefix, key, glob and regex")
        if start is not None and (not isinstance(start, str) or _time.is_text(start)):
            start = str(self._resolve(start, "commit", prefix or key or (glob or "").partition("*")[0]))
        query: dict[str, object] = {"prefix": prefix, "key": key, "glob": glob, "regex": regex, "data": values, "events": events, "gaps": gaps or None,
                                    "content_type": content_type, "min_size": min_size, "max_size": max_size, "label": _labels.requirements(labels)}
        watch = Watch(self._transport, self._source, query, start)
        self._watches.add(watch)
        return watch

    def tensor(self, key: str, *, clock: Clock = "event", at: Time | None = None, dtype: Any = None,
               shape: Sequence[int] | None = None, decode: Callable[[Object], Any] | None = None,
               cache_bytes: int = _tensor.CACHE_BYTES) -> _tensor.Tensor:
        """The key's history as an array whose first axis is time. Raw values need `dtype`, other formats `decode`."""
        return _tensor.create(self._source, key, clock=clock, at=at, dtype=dtype, shape=shape, decode=decode, cache_bytes=cache_bytes)

    @overload
    def query(self, prefix: str = "", kind: None = None, *, at: Time | None = None, event_time: Time | None = None) -> Query[Row[Any]]: ...
    @overload
    def query(self, prefix: str, kind: type[T], *, at: Time | None = None, event_time: Time | None = None) -> Query[Row[T]]: ...
    def query(self, prefix: str = "", kind: Any = None, *, at: Time | None = None, event_time: Time | None = None) -> Query[Row[Any]]:
        """The objects below a prefix at one instant, in key order. Each row's `data` is its value, decoded as `kind`."""
        return _query.create(self._source, prefix, kind, at=at, event_time=event_time)

    def picture(self, found: Object) -> Any:
        """The video frame or image of a version from `get`, `history` or `watch`, as RGB. Raises Gone if its key frame is gone."""
        return self._video.picture(self._source, found)

    def clip(self, key: str, file: str | os.PathLike[str] | IO[bytes], start: Time | None = None, end: Time | None = None) -> int:
        """Writes the key's video between two event times as MP4, without re-encoding. Returns the number of frames."""
        from .video import _clip

        with _large.created(file) as out:
            return _clip.write(self._source, key, start, end, out)

    # Administration.

    def request(self, method: str, path: str, *, query: Mapping[str, object] | None = None, json: Any = None) -> Any:
        """Makes any call of openapi.yaml that takes and returns JSON, such as `request("GET", "/v1/cluster")`."""
        body = None if json is None else _values.encode(json, _values.JSON)[0]
        request = Request(method.upper(), path, query or {}, {} if body is None else {"Content-Type": _values.JSON}, body, writes=method.upper() != "GET")
        return self._transport.call(request, _http.read_json)

    def put_pool(self, prefix: str, **policy: Any) -> dict[str, Any]:
        """Creates a pool, or replaces the members that you name; None resets one. `lateness` and a retention's `age` and `ttl` can be timedeltas."""
        return dict(self.request("PUT", _http.path("pools", prefix.rstrip("/") or "/"), json=_nanoseconds(policy)))

    def set_pool(self, prefix: str, **policy: Any) -> dict[str, Any]:
        """Changes only what is named, also inside `retention` and `deltas`. None returns a member to its default."""
        return dict(self.request("PATCH", _http.path("pools", prefix.rstrip("/") or "/"), json=_nanoseconds(policy)))

    def put_quota(self, prefix: str, **limits: int | str | None) -> dict[str, Any]:
        """Sets the limits that you name: `bytes` (a number, or a size such as "10G"), `objects`, `shards`, `rate`. None removes one."""
        return dict(self.request("PUT", _http.path("quotas", prefix.strip("/") or "/"), json=limits))

    def get_quota(self, prefix: str) -> dict[str, Any]:
        """The limits that are set, and the usage in `used`."""
        return dict(self.request("GET", _http.path("quotas", prefix.strip("/") or "/")))

    def list_quotas(self) -> builtins.list[dict[str, Any]]:
        return list(self.request("GET", "/v1/quotas")["quotas"])

    def delete_quota(self, prefix: str) -> None:
        self.request("DELETE", _http.path("quotas", prefix.strip("/") or "/"))

    def list_alerts(self, rule: str | None = None, *, key: str | None = None, start: Time | None = None, end: Time | None = None,
                    state: Literal["open", "closed", "retracted", "all"] | None = None) -> builtins.list[dict[str, Any]]:
        """The alerts that overlap those event times, the newest first. By default, retracted ones come only if they are marked."""
        bounds = {"from": self._resolve(start, "commit", "alerts/"), "to": self._resolve(end, "commit", "alerts/")}
        query = {"rule": rule, "key": key, "state": state, "limit": 10000, **{name: time for name, time in bounds.items() if time is not None}}
        page = self.request("GET", "/v1/alerts", query=query)
        alerts = list(page["alerts"])
        while "cursor" in page:
            page = self.request("GET", "/v1/alerts", query={**query, "cursor": page["cursor"]})
            alerts += page["alerts"]
        return alerts

    def mark_alert(self, alert: str | Mapping[str, Any], verdict: bool | None) -> None:
        """Says whether an alert, or the one with that ID, was real. None removes the mark."""
        if verdict is not None and verdict not in (True, False):
            raise TypeError(f"verdict must be True, False or None; got {verdict!r}")
        self.label(alert if isinstance(alert, str) else alert["id"], {"verdict": None if verdict is None else str(bool(verdict)).lower()})

    def marks(self, rule: str, key: str, times: Iterable[Any]) -> numpy.typing.NDArray[numpy.float64]:
        """A training label for each event time: 1 within an alert of the watched key that is marked true, 0 if false, else NaN."""
        return _alerts.marks_at(self.list_alerts(rule, key=key), times)

    def put_rule(self, name: str, rule: Mapping[str, Any]) -> dict[str, Any]:
        """Creates or replaces the rule of an alert. It has the fields of a site file's entry."""
        return dict(self.request("PUT", _http.path("rules", name), json=dict(rule)))

    def list_rules(self) -> builtins.list[dict[str, Any]]:
        return list(self.request("GET", "/v1/rules")["rules"])

    def delete_rule(self, name: str) -> None:
        self.request("DELETE", _http.path("rules", name))

    def put_expectation(self, prefix: str, *, every: str | timedelta | None = None, notify: str | None = None,
                        reset: Literal["every", "notify"] | None = None) -> dict[str, Any]:
        """Says how often each key at or below the prefix is written, and where notices of silence go. `reset` removes one of them."""
        members = {"every": None if every is None else _duration_text(every, "every"), "notify": notify, "reset": reset and [reset]}
        return dict(self.request("PUT", _expectation_path(prefix), json={name: value for name, value in members.items() if value is not None}))

    def get_expectation(self, prefix: str) -> dict[str, Any]:
        return dict(self.request("GET", _expectation_path(prefix)))

    def list_expectations(self) -> builtins.list[dict[str, Any]]:
        return list(self.request("GET", "/v1/expectations")["expectations"])

    def delete_expectation(self, prefix: str) -> None:
        self.request("DELETE", _expectation_path(prefix))

    def heartbeat(self, name: str, every: str | timedelta, *, kind: Literal["job", "backup", "bridge", "camera"] = "job",
                  error: str | None = None) -> dict[str, Any]:
        """Says that an input works, and when its next heartbeat is due. With `error`, it says why it does not work."""
        members = {"every": _duration_text(every, "every"), "kind": kind} | ({} if error is None else {"error": error})
        return dict(self.request("PUT", _http.path("inputs", name), json=members))

    def list_inputs(self, prefix: str = "", *, state: Literal["ok", "silent", "dismissed"] | None = None) -> builtins.list[dict[str, Any]]:
        """The cameras, bridges, backups, jobs and sensors whose names start with the prefix."""
        return list(self.request("GET", "/v1/inputs", query={"prefix": prefix, "state": state})["inputs"])

    def dismiss_input(self, name: str) -> dict[str, Any]:
        """Stops reporting an input until it delivers again."""
        return dict(self.request("DELETE", _http.path("inputs", name)))

    def report_progress(self, source: str, until: Time) -> builtins.list[str]:
        """Says that the source has sent everything up to this event time. Returns the pools that list it, or raises NotFound."""
        query = {"until": _time.to_text(_time.for_gateway(until, "event"))}
        return list(self._transport.call(Request("POST", _http.path("progress", source), query), _http.read_json)["pools"])  # safe to retry

    def list_progress(self, prefix: str = "", *, source: str | None = None) -> builtins.list[dict[str, Any]]:
        """The pools with sources that hold keys with the prefix, and how far each source has got."""
        return list(self.request("GET", "/v1/progress", query={"prefix": prefix, "source": source})["pools"])

    def _resolve_range(self, manifest: dict[str, Any]) -> None:
        if "start" in manifest:
            start = manifest.pop("start")
            manifest["from"] = "0" if isinstance(start, int) and start == 0 else str(self._resolve(start, "commit", ""))
        if "end" in manifest:
            end = manifest.pop("end")
            manifest["to"] = end if end == "now" else str(self._resolve(end, "commit", ""))

    def put_lambda(self, path: str | os.PathLike[str] | None = None, *, source: str | bytes | None = None,
                   progress: Progress | None = None, **manifest: Any) -> dict[str, Any]:
        """Uploads a file, or `source` with a `name`, and returns its status. `start` and `end` stand for the manifest's `from` and `to`.

        A new version keeps the settings that you omit. None returns one to its default, and `inherit=False` all of them."""
        if [path, source, manifest.get("object")].count(None) != 2:
            raise TypeError("put_lambda takes exactly one of path, source and object")
        self._resolve_range(manifest)
        file_name = "-"  # the gateway names the lambda after its file, unless a manifest has a name
        if path is not None:
            file = pathlib.Path(path)
            if file.is_dir():
                raise IsADirectoryError(f"{file} is a folder; upload a zip archive, or use `sluice lambda put {file}`, which also adds its packages")
            if file.stat().st_size > _large.PLAIN_BYTES_MAX:
                raise TooLarge(f"{file} has {file.stat().st_size} bytes; a lambda's file is limited to 64 MiB", status=413)
            source, file_name = file.read_bytes(), urllib.parse.quote(file.name)
        boundary = uuid.uuid4().hex
        body = b""
        for name, filename, value in ("manifest", "", manifest), ("file", f'; filename="{file_name}"', source):
            if value is not None:
                body += f'--{boundary}\r\nContent-Disposition: form-data; name="{name}"{filename}\r\n\r\n'.encode() + _values.encode(value)[0] + b"\r\n"
        request = Request("POST", "/v1/lambdas", {}, {"Content-Type": f"multipart/form-data; boundary={boundary}"},
                          body + f"--{boundary}--\r\n".encode(), progress, writes=True, seconds=max(UPLOAD_SECONDS, self._transport.timeout))
        status = dict(self._transport.call(request, _http.read_json))
        if "warning" in status:
            warn(status["warning"])
        return status

    def get_lambda(self, name: str) -> dict[str, Any]:
        """The lambda's state, counters and errors."""
        return dict(self.request("GET", _http.path("lambdas", name)))

    def list_lambdas(self) -> builtins.list[dict[str, Any]]:
        return [*self.request("GET", "/v1/lambdas")["lambdas"]]

    def configure_lambda(self, name: str, config: Mapping[str, Any]) -> dict[str, Any]:
        """Runs the same code with another configuration."""
        return dict(self.request("PUT", _http.path("lambdas", name) + "/config", json=dict(config)))

    def set_lambda(self, name: str, **settings: Any) -> dict[str, Any]:
        """Changes these fields of the manifest, and keeps the code and the others. `start` and `end` are as in `put_lambda`."""
        self._resolve_range(settings)
        status = dict(self.request("PATCH", _http.path("lambdas", name), json=settings))
        if "warning" in status:
            warn(status["warning"])
        return status

    def control_lambda(self, name: str, action: Literal["enable", "disable", "rollback", "promote", "replay", "skip", "cancel-backfill"], *,
                       key: str | None = None, version: int | None = None, pins: Mapping[str, int | str] | None = None) -> dict[str, Any]:
        """`key` and `version` select among the parked events for "replay" and "skip".

        For "replay", `pins` maps the keys of resources to a version or to "latest"."""
        query = {"key": key, "version": version, "pins": json_module.dumps(dict(pins)) if pins else None}
        status = dict(self.request("POST", f"{_http.path('lambdas', name)}/{action}", query=query))
        if action == "cancel-backfill" and "warning" in status:
            warn(status["warning"])
        return status

    def delete_lambda(self, name: str, *, force: bool = False) -> None:
        self.request("DELETE", _http.path("lambdas", name), query={"force": force})

    def cause(self, key: str, *, version: int | None = None) -> dict[str, Any]:
        """Who wrote a version, by default the latest. A lambda's result has the `event`, and in `run` the code, models and reads."""
        return dict(self.request("GET", _http.path("cause", key), query={"version": version}))

    def create_token(self, subject: str, grants: str | Iterable[str], *, expires_in: str | timedelta | None = None,
                     expires_at: Time | None = None) -> dict[str, Any]:
        """Grants look like "write:farm/". The result has the `id`, and the `token`, which cannot be read again."""
        body = {"subject": subject, "grants": [grants] if isinstance(grants, str) else [*grants], **_expiry(expires_in, expires_at)}
        return dict(self.request("POST", "/v1/tokens", json=body))

    def list_tokens(self) -> builtins.list[dict[str, Any]]:
        return [*self.request("GET", "/v1/tokens")["tokens"]]

    def expire_token(self, token_id: str, *, expires_in: str | timedelta | None = None, expires_at: Time | None = None) -> dict[str, Any]:
        """Makes a token expire then, by default now, unless it expires earlier."""
        return dict(self.request("POST", _token_path(token_id) + "/expire", json=_expiry(expires_in, expires_at)))

    def revoke_token(self, token_id: str) -> None:
        """Also ends its streams, its tickets and the tokens that were created with it."""
        self.request("DELETE", _token_path(token_id))

    def create_ticket(self, prefix: str | None = None, *, key: str | None = None, expires_in: str | timedelta | None = None) -> str:
        """A short-lived, read-only credential that a browser sends as `?ticket=`."""
        if (prefix is None) == (key is None):
            raise TypeError("create_ticket takes either a prefix or a key")
        body = {**({"prefix": prefix} if key is None else {"key": key}), **_expiry(expires_in, None)}
        request = Request("POST", "/v1/tickets", {}, {"Content-Type": _values.JSON}, json_module.dumps(body).encode())
        return str(self._transport.call(request, _http.read_json)["ticket"])


def _from_headers(key: str, response: _http.Response, value: bytes | None = None) -> Object:
    headers = {name.lower(): text for name, text in reversed([*response.headers.raw_items()])}  # a Message scans for each name
    if "sluice-version" not in headers:
        raise Error("the response is not from a Sluice gateway: it has no Sluice-Version header", status=response.status)
    time_ns, event_time = _time.parse(headers["sluice-time"]), headers.get("sluice-object-time")
    return Object(key.removeprefix("/"), int(headers["sluice-version"]), time_ns, _time.parse(event_time) if event_time else time_ns,
                  int(headers["content-length"]) if value is None else len(value), headers.get("content-type", _values.BYTES), value, False,
                  int(headers["sluice-revision"]), response.headers["ETag"], headers.get("content-encoding"),
                  _labels.from_header(headers.get(_labels.HEADER.lower())))


def _token_path(token_id: str) -> str:
    """A whole token stands for its ID, so that its secret never gets into a URL."""
    return _http.path("tokens", token_id.removeprefix("sluice_").partition("_")[0])


def _expectation_path(prefix: str) -> str:
    return _http.path("expectations", prefix.strip("/") or "/")


def _duration_text(duration: str | timedelta, name: str) -> str:
    return duration if isinstance(duration, str) else f"{_time.duration_ns(duration, name) // 10**6}ms"


def _expiry(expires_in: str | timedelta | None, expires_at: Time | None) -> dict[str, str]:
    members = {}
    if expires_in is not None:
        members["expires_in"] = _duration_text(expires_in, "expires_in")
    if expires_at is not None:
        members["expires_at"] = _time.to_text(_time.time_ns(expires_at, "commit"))
    return members


def _nanoseconds(policy: Any) -> Any:
    if isinstance(policy, Mapping):
        return {name: _nanoseconds(value) for name, value in policy.items()}
    return str(_time.duration_ns(policy, "a duration")) if _time.is_duration(policy) else policy
