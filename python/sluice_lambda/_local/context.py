"""The context of a local run. It has the methods that the adapter writes in C, and shares the others with it."""

from __future__ import annotations

import builtins
import contextlib
import hashlib
import operator
import os
import re
import threading
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any

import sluice
from sluice import _folder, _labels, _values, _writes

from .. import _conversions, _host, _queries, _timers
from .events import Event
from .loading import Lambda
from .objects import Facts, Object, Run, Write
from .settings import Settings

KEY_BYTES_MAX = WRITES_MAX = 1024
RUN_BYTES_MAX = 64 << 20
STATE_BYTES_MAX = 1 << 20
PAGE_BYTES, PAGE_VERSIONS = 8 << 20, 1024
ERRORS = {sluice.Invalid: ValueError, sluice.Gone: LookupError, sluice.Forbidden: PermissionError, sluice.Unavailable: ConnectionError}


def _is_key(text: str) -> bool:
    return len(text.encode()) <= KEY_BYTES_MAX and not {"", ".", ".."} & {*text.split("/")} and not re.search(r"[\0-\x1f\x7f-\x9f]", text)


def _encode(context: Context, value: Any, content_type: str | None, call: str) -> tuple[bytes, str]:
    value, content_type = _conversions.encode(context, value, content_type, call)
    if isinstance(value, str):
        return value.encode(), _values.TEXT if content_type is None else content_type
    return _conversions.flatten(value).tobytes(), _values.BYTES if content_type is None else content_type


class State:
    """The given values, or else the deployed lambda's latest ones: state has no history."""

    def __init__(self, context: Context, given: Mapping[str, Any] | None) -> None:
        self._context, self._run = context, context._run
        self._prefix = context._settings.state_prefix if given is None else None
        self._run.state = {name: _encode(context, value, None, "state")[0] for name, value in (given or {}).items()}

    def _check(self, name: str, size: int = 0) -> None:
        self._context._check_writable("state", name)
        if not 0 < len(str.encode(name)) <= KEY_BYTES_MAX or size > STATE_BYTES_MAX:
            raise ValueError(f"state {name:.200}: a name has 1 to 1,024 bytes, and a value at most 1 MiB")

    def get(self, name: str, default: Any = None) -> Any:
        self._check(name)
        if self._prefix and name not in self._run.state and name not in self._run.state_changes:
            key = f"{self._prefix}s/{name}"
            key = key if _is_key(key) else f"{self._prefix}s#{hashlib.sha256(name.encode()).hexdigest()}"
            try:
                self._run.state[name] = self._context._reader.client.get(key).value or b""
            except sluice.NotFound:
                pass
            except sluice.Forbidden:
                raise PermissionError("only an administrator can read a lambda's state; give this run its own with --state or state=") from None
        return bytes(memoryview(self._run.state[name])) if name in self._run.state else default  # a library may write to it

    def put(self, name: str, value: Any) -> None:
        data = _encode(self._context, value, None, "state")[0]
        self._check(name, len(data))
        self._run.state[name] = self._run.state_changes[name] = data

    def remove(self, name: str) -> None:
        self._check(name)
        self._run.state.pop(name, None)
        self._run.state_changes[name] = None


class Context:
    """Implements `sluice_lambda.Context`."""

    def __init__(self, code: Lambda, settings: Settings, event: Event, state: Mapping[str, Any] | None) -> None:
        self._code, self._settings, self._event, self._run = code, settings, event, Run()
        self._cut, self._reader = event.cut, event.cut.reader
        self._thread: int | None = threading.get_ident()
        self._final = False
        self._selected = event.object
        self._relative_clock = event.cut.origin.object_time_ns < _conversions.WRONG_UNIT.stop
        self.state = State(self, state)
        self._got: dict[str, tuple[int, int]] = {}  # the version of a key's first plain get, and the number of writes before it

    def _check_usable(self) -> None:
        if self._thread != threading.get_ident():
            raise RuntimeError("the run of this context is over" if self._thread is None else "a context can be used only by the thread that received it")

    def _check_writable(self, call: str, name: str) -> None:
        self._check_usable()
        if self._settings.options.get("placement") == "all" and call != "trigger":
            raise PermissionError(f'{call} {name}: the placement is "all", and each replica would do it')

    @contextlib.contextmanager
    def _access(self, call: str, given: str, *, is_prefix: bool = False, writes: bool = False) -> Iterator[str]:
        """Checks a key, and turns the client's exceptions into those that a node raises."""
        self._check_usable()
        if not isinstance(given, str):
            raise TypeError(f"{call}: a key must be a str, not {given!r}")
        key = given.removeprefix("/")
        if key.startswith("_sluice/") or not (is_prefix or _is_key(key)):
            raise ValueError(f"{call} {given}: a bad key")
        if not self._settings.allows(key, writes):
            raise PermissionError(f"{call} {given}: the lambda's permissions do not allow it")
        try:
            yield key
        except sluice.Error as error:
            kind = next((ERRORS[each] for each in ERRORS if isinstance(error, each)), RuntimeError)
            raise kind(f"{call} {given}: {error}") from None

    # Reads.

    def _objects(self, versions: builtins.list[Facts], values: bool, **details: Any) -> builtins.list[Object]:
        loaded = self._reader.values(versions) if values else [None] * len(versions)
        found = [Object(facts, value, **details) for facts, value in zip(versions, loaded, strict=True)]
        self._relative_clock |= any(0 < (each.object_time_ns or 0) < _conversions.WRONG_UNIT.stop for each in found)
        return found

    def get(self, key: str, **instant: Any) -> Any:
        if "event_time" in instant:
            return _queries.get(self, key, **instant)
        found = self._get_committed(key, **instant)
        return found if instant.get("version") or instant.get("at") is not None else self._rewritten(key.removeprefix("/"), found)

    def _rewritten(self, key: str, found: Object | None) -> Object | None:
        """A plain get returns the run's own write of a key that it had read."""
        version, before = self._got.setdefault(key, (found.version if found else 0, len(self._run.writes)))
        writes = [each for each in self._run.writes[before:] if each.key == key and each.kind != "trigger"]
        if not writes or (last := writes[-1]).kind == "patch" or last.if_version or last.if_absent:
            return found
        facts = {"key": key, "version": version + len(writes), "time_ns": self._cut.until, "size": len(last.value or b""),
                 "object_time_ns": last.object_time_ns or self._cut.until, "content_type": last.content_type}
        return None if last.kind == "remove" else Object(facts, last.value)

    def _get_committed(self, key: str, *, version: int = 0, at: Any = None) -> Object | None:
        with self._access("get", key) as key:
            if operator.index(version):
                found = self._reader.version(key, version)
                found = found if found and not found["deleted"] and self._event.cut_for(key).sees(found) else None
            else:
                found = self._cut.earlier(_conversions.read_time(self, at)).get(key)
            return None if found is None else self._objects([found], True)[0]

    def list(self, prefix: str, **instant: Any) -> Any:
        return _queries.listing(self, prefix, **instant) if "event_time" in instant else self._list_committed(prefix, **instant)

    def _list_committed(self, prefix: str, *, at: Any = None) -> builtins.list[Object]:
        with self._access("list", prefix, is_prefix=True) as prefix:
            return self._objects(self._cut.earlier(_conversions.read_time(self, at)).listing(prefix), False)

    def snapshot(self, keys: Iterable[str], **instant: Any) -> Any:
        if "event_time" in instant:
            return _queries.snapshot(self, keys, **instant)
        return [self._get_committed(key, version=0, **instant) for key in keys]

    def history(self, key: str, limit: int = 100, *, values: bool = False) -> builtins.list[Object]:
        with self._access("history", key) as key:
            return self._objects([*islice(self._cut.history(key, descending=True), None if limit < 0 else limit)], values)

    def _query(self, kind: int, flags: int, key: str, time: int, tolerance: int, start: int, end: int) -> Iterable[Facts | None]:
        is_prefix, descending = bool(flags & _queries.PREFIX), bool(flags & _queries.DESCENDING)
        if kind == _queries.SERIES:
            raise ValueError("a local run reads a tensor version by version")
        cut = self._event.cut_for(key, is_prefix=is_prefix)
        if not flags & _queries.EVENT_TIME:
            cut = cut if end else self._cut
            return cut.changes(key, start, end) if is_prefix else cut.history(key, start, end, descending=descending)
        if kind == _queries.NEAREST:
            found, self._final = cut.nearest(key, time, tolerance)
            return [found]
        if flags & _queries.KNOWN:
            cut, time = cut.earlier(min(time, cut.until)), 0
        self._final = cut.is_final(key, time or end, is_prefix=is_prefix)
        if kind == _queries.AT:
            return [*cut.listing(key, time)] if is_prefix else [cut.get(key, time)]
        return cut.event_history(key, start, end, descending=descending)

    def last_read_final(self) -> bool:
        return self._final

    def _page(self, position: Any, call: str, kind: int, flags: int, key: str, time: int, tolerance: int, start: int, end: int,
              limit: int, *_series: object) -> tuple[builtins.list[Object], Any]:
        """The position is an iterator over the remaining versions, and whether they are final."""
        if kind == _queries.TIME_UNIT:
            return [Object({"key": "", "time_ns": 0, "size": self._reader.time_unit(str.removeprefix(key, "/"))})], None
        if kind == _queries.ALLOW_PARTIAL:
            self._reader.allows_partial = True
            return [], None
        if kind == _queries.LOST_POOLS:
            return [Object({"key": pool, "time_ns": 0}) for pool in sorted(self._reader.lost_pools)], None
        with self._access(call, key, is_prefix=bool(flags & _queries.PREFIX)) as key:
            if not position:
                versions = islice(filter(None, self._query(kind, flags, key, time, tolerance, start, end)), limit or None)
                position = versions, self._final if flags & _queries.EVENT_TIME else None
            versions, final = position
            page, size = [], 0
            for facts in versions:
                page.append(facts)
                size += facts["size"]
                if size >= PAGE_BYTES or len(page) == PAGE_VERSIONS:
                    break
            else:
                position = None
            return self._objects(page, bool(flags & _queries.VALUES), labels=bool(flags & _queries.LABELS), final=final), position

    def _resource(self, resource: _host.Resource[Any], key: str | None) -> Any:
        if key is None:
            raise ValueError("this resource has no key, so get needs one")
        with self._access("resource", key) as key:
            pin = self._event.pins.get(key)
            facts = self._cut.get(key) if pin is None else self._reader.version(key, pin)
        if facts is None or facts["deleted"]:
            raise LookupError(f"the resource {key} does not exist at the run's cut; put it before the event, or pin a version")
        name = resource, key, facts["time_ns"], facts["version"]
        if name not in self._code.resources:
            devices = [each.strip() for each in (resource._device or "cpu").split(",")]
            device = "cpu" if "cpu" in devices else devices[0] if ":" in devices[0] else f"{devices[0]}:0"
            (found,) = self._objects([facts], True)
            path = self._code.unpack(found.value) if found.value is not None and found.content_type == _folder.CONTENT_TYPE else None
            self._code.resources[name] = resource._load(key, found.version, found.value if path is None else memoryview(b""),
                                                        found.content_type.encode(), found.time_ns, device, path, os.cpu_count() or 1)[0]
        return self._code.resources[name]

    # Writes.

    def _record(self, kind: str, key: str, value: bytes | None, content_type: str, *, event_time: Any = None, if_version: int | None = None,
                if_absent: bool = False, labels: _labels.Labels | None = None) -> None:
        self._check_writable(kind, key)
        if if_version is not None and operator.index(if_version) <= 0:
            raise ValueError(f"if_version must be a version above 0 (put has if_absent=True for a missing object), not {if_version}")
        if if_absent and if_version:
            raise ValueError(f"put {key}: if_version and if_absent exclude each other")
        time = None if event_time is None else _conversions.write_time(self, event_time, key)
        self._relative_clock |= bool(time and time < _conversions.WRONG_UNIT.start and time == event_time)
        if time is None and kind != "remove" and self._settings.options.get("cut") == "origin":
            time = self._cut.origin.object_time_ns
        elif time is None and kind != "remove" and self._selected.object_time_ns != self._selected.time_ns:
            time = self._selected.object_time_ns
        writes, size = self._run.writes, len(value or b"")
        if len(writes) == WRITES_MAX or size > RUN_BYTES_MAX:
            raise ValueError(f"{kind} {key}: a run makes at most 1,024 writes, and a value has at most 64 MiB")
        if size + sum(len(each.value or b"") for each in writes) > RUN_BYTES_MAX:
            raise MemoryError(f"{kind} {key}: a run writes at most 64 MiB")
        with self._access(kind, key, writes=True) as key:
            writes.append(Write(kind, key, value, content_type, time, {} if labels is None else _labels.checked(labels), if_version, bool(if_absent)))

    def put(self, key: str, value: Any, content_type: str | None = None, **options: Any) -> None:
        self._record("put", key, *_encode(self, value, content_type, "put"), **options)

    def trigger(self, key: str, value: Any, content_type: str | None = None, *, labels: _labels.Labels | None = None) -> None:
        self._record("trigger", key, *_encode(self, value, content_type, "trigger"), labels=labels)

    def patch(self, key: str, patch: Any, format: str, **options: Any) -> None:
        if format not in _writes.PATCH_TYPES:
            raise ValueError(f"patch {key}: the format is append, merge, zstd or custom, not {format}")
        data = _encode(self, patch, None, "merge" if format == "merge" else "patch")[0]
        self._record("patch", key, data, _writes.PATCH_TYPES[format], if_absent=False, **options)

    def remove(self, key: str, *, if_version: int | None = None) -> None:
        self._record("remove", key, None, "", if_version=if_version)

    def _timer_change(self, cancels: bool, name: str, key: str | None, time: int, relative: bool) -> None:
        self._check_writable("timer", name)
        now, key = self._cut.until, self._event.object.key if key is None else key.removeprefix("/")
        if not any((each.kind, each.pattern) == ("timer", name) for each in self._code.handlers) or (key and not _is_key(key)):
            raise ValueError(f"timer {name}: it needs an @on_timer handler and a valid key")
        self._run.timers[name, key] = None if cancels else _conversions.to_datetime(now + time if relative else max(now, time))

    def buffer(self, size: int, /) -> memoryview:
        if operator.index(size) > RUN_BYTES_MAX:
            raise MemoryError(f"buffer of {size} bytes: a buffer has at most 64 MiB")
        return memoryview(bytearray(operator.index(size)))

    def log(self, text: object, /) -> None:
        self._check_usable()
        print(text)

    def count(self, name: str, delta: int = 1, /) -> None:
        self._check_usable()
        self._run.counters[name] = self._run.counters.get(name, 0) + operator.index(delta)

    # What the shared methods know of the event.

    def _for_event(self, cut_ns: int, key: str | None = None, version: int = 0) -> bool:
        self._check_usable()
        last = self._event.object
        if key is not None and (cut_ns, key, version) not in [(each.time_ns, each.key, each.version) for each in (*self._event.earlier, last)]:
            return False
        self._selected = next((each for each in self._event.earlier if (each.time_ns, each.key) == (cut_ns, key)), last)
        self._cut = self._event.cut.earlier(cut_ns) if self._event.earlier and cut_ns < last.time_ns else self._event.cut
        return True

    def _extend_deadline(self, nanoseconds: int) -> None:
        """A local run has no deadline."""

    def _cut_ns(self) -> int:
        return self._cut.until

    def _is_outdated(self) -> bool:
        return self._settings.options.get("conventions") == "level-5"

    def _event_times(self) -> tuple[int, int, bool]:
        return self._event.object.time_ns, self._event.object.object_time_ns, self._relative_clock

    def _timed_details(self) -> tuple[int, int, builtins.list[Object | None]]:
        return *self._event.window, [None if each is None else self._objects([each], True)[0] for each in self._event.inputs]


for _methods in _conversions.METHODS, _queries.METHODS, _timers.METHODS:
    for _name, _method in _methods.items():  # type: ignore[attr-defined]
        setattr(Context, _name, _method)
