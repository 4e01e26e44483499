"""Bulk writes: records and DataFrames as requests of bounded size, each of which can be retried."""

from __future__ import annotations

import base64
import collections
import dataclasses
import functools
import json
import math
import string
import sys
import uuid
from collections.abc import Iterable, Iterator
from typing import Any, TypeAlias

from . import _errors, _http, _json, _time
from ._tensor import Tensor
from ._writes import Put

Record: TypeAlias = "Put | tuple[str, Any] | tuple[str, Any, _time.Time | None]"
Line: TypeAlias = tuple[str | None, str]  # a record's event time, and the record in JSON

REQUEST_BYTES = 900_000  # below the default limit of common proxies
TIED_BYTES = 16 << 20  # equal records with one event time all count only within one request
WORK_SECONDS = 60  # the gateway's timeout is for each step of a request
FRAME_ROWS = 10_000  # that are converted at a time

_to_json = json.JSONEncoder(default=_json.simplify, allow_nan=False, ensure_ascii=False, separators=(",", ":")).encode
_quoted = functools.lru_cache(4096)(json.dumps)


@dataclasses.dataclass
class BulkResult:
    """How many records were stored, and how many were skipped because they were stored already or left out.

    `left_out` counts the records that are older than the readings which fill their key's history. `displaced` counts
    those over an hour old that were stored beyond a pool's limit, so that retention removes about as many older versions.
    `replaced` counts superseded readings, and `conflicts` the records whose key also has another value at their time."""

    stored: int = 0
    skipped: int = 0
    left_out: int = dataclasses.field(default=0, compare=False)
    displaced: int = dataclasses.field(default=0, compare=False)
    replaced: int = dataclasses.field(default=0, compare=False)
    conflicts: int = dataclasses.field(default=0, compare=False)


def _line(record: Record) -> Line:
    if isinstance(record, Put):
        if record.if_match is not None or record.if_absent:
            raise ValueError("put_many takes no conditions; use put or batch")
        operation = record._operation()
        del operation["op"]
        return operation.get("object_time"), json.dumps(operation)
    if not isinstance(record, tuple | list) or len(record) not in (2, 3):
        raise TypeError(f"a record is (key, value), (key, value, event_time) or a Put, not {record!r:.80}")
    key, value, time = (*record, None)[:3]
    if time is None or not isinstance(value, dict | float | int):
        return _line(Put(key, value, event_time=time))
    number = _time.for_gateway(time, "event")
    text = str(int(number)) if isinstance(number, _time.Unitless) else f"{number}ns"
    data = base64.b64encode(_to_json(value).encode()).decode()
    return text, f'{{"key":{_quoted(key)},"object_time":"{text}","content_type":"application/json","data":"{data}"}}'


def _bodies(records: Iterable[Record]) -> Iterator[bytes]:
    lines: list[str] = []
    size, previous = 0, None
    for time, line in map(_line, records):
        if size >= (TIED_BYTES if time is not None and time == previous else REQUEST_BYTES):
            yield "\n".join(lines).encode()
            lines, size = [], 0
        lines.append(line)
        size, previous = size + len(line) + 1, time
    if lines:
        yield "\n".join(lines).encode()


def _warn_of_losses(result: BulkResult) -> None:
    losses = []
    if result.left_out:
        losses.append(f"{result.left_out} records were left out, because they would push newer readings out; evict=True stores them")
    if result.displaced:
        losses.append(f"{result.displaced} records exceed their pools' limits, so retention removes about as many of the oldest versions")
    if result.conflicts:
        losses.append(f"{result.conflicts} records have the time of a reading with another value, and both count; replace=True supersedes those readings")
    if losses:
        _errors.warn(". ".join(losses))


def put_many(transport: _http.Transport, records: Iterable[Record], options: dict[str, object], idempotency_key: str | None) -> BulkResult:
    result, identity = BulkResult(), idempotency_key or uuid.uuid4().hex
    try:
        for number, body in enumerate(_bodies(records)):
            headers = {"Content-Type": "application/x-ndjson", "Idempotency-Key": f"{identity}/{number}"}
            request = _http.Request("POST", "/v1/bulk", options, headers, body, writes=True, work_seconds=WORK_SECONDS)
            counts = transport.call(request, _http.read_json)
            result.stored += counts["stored"]
            result.skipped += counts["skipped"]
            result.left_out += counts.get("left_out", 0)
            result.displaced += counts.get("displaced", 0)
            result.replaced += counts.get("replaced", 0)
            result.conflicts += counts.get("conflicts", 0)
    except Exception as error:
        if isinstance(error, _errors.OutcomeUnknown):
            error.idempotency_key = identity
        if idempotency_key is None:
            _errors.add_note(error, f"A retry skips stored records without an event time only with idempotency_key={identity!r}.")
        if done := result.stored + result.skipped:
            _errors.add_note(error, f"The first {done} records are stored; a record number in this error counts from there.")
        raise
    _warn_of_losses(result)
    return result


def _event_times(frame: Any, column: str | None) -> Any:
    pandas = sys.modules["pandas"]
    times = frame.index if column is None else pandas.Index(frame[column])
    if not isinstance(times, pandas.DatetimeIndex):
        raise TypeError("the index is not a DatetimeIndex; give time_column" if column is None else
                        f"the column {column!r} has the type {times.dtype}; convert it with pandas.to_datetime")
    if times.tz is None:
        raise ValueError('the times have no time zone; add one with tz_localize("UTC")')
    if times.hasnans or (times <= _time.EPOCH).any():
        raise ValueError("every row needs a time after the start of 1970")
    return times.tz_convert(None).to_numpy("datetime64[ns]").view("int64")


def _rows(frame: Any) -> list[dict[str, Any]]:
    """Without missing cells. Each column keeps its own type."""
    rows: list[dict[str, Any]] = [{} for _ in range(len(frame))]
    for name, column in frame.items():
        for row, cell, present in zip(rows, column.tolist(), column.notna().tolist(), strict=True):
            if present:
                row[str(name)] = cell
    return rows


def _levels_as_columns(frame: Any, used: list[str], time_column: str | None, bare: bool) -> Any:
    """Keeps the levels of the index that tell rows apart. One without a name, beside `time_column`, only numbers them."""
    names = list(frame.index.names)
    if time_column is None:
        is_time = sys.modules["pandas"].api.types.is_datetime64_any_dtype
        times = [i for i, name in enumerate(names) if name not in used and is_time(frame.index.get_level_values(i))]
        names = [name for i, name in enumerate(names) if [i] != times]
    if None in names and frame.index.nlevels > 1 and (time_column is None or time_column in names):
        raise ValueError("a level of the index has no name; name it with rename_axis, or remove it with droplevel")
    levels = [name for name in names if name is not None and name not in frame.columns]
    if bare and (unused := [name for name in levels if name not in used]):
        raise ValueError(f"a Series stores bare values, which would lose the index level {unused[0]!r}; name it in the key, or use to_frame()")
    return frame.reset_index(levels) if levels else frame


def check_header(names: list[Any], needed: list[str | None]) -> None:
    """Reports all its problems at once."""
    problems = [f"there is no column {name!r}" for name in dict.fromkeys(needed) if name is not None and name not in names]
    problems += [f"two columns have the same name, {name!r}" for name, count in collections.Counter(names).items() if count > 1]
    if problems:
        raise ValueError(f"{'; '.join(problems)}; the columns are {names}")


def _frame_records(frame: Any, key: str, time_column: str | None, value_column: str | None, bare: bool) -> Iterator[Record]:
    named = list(dict.fromkeys(name for _, name, _, _ in string.Formatter().parse(key) if name is not None))
    used = named if time_column is None else [*named, time_column]
    frame = _levels_as_columns(frame, used, time_column, bare)
    check_header(list(frame.columns), [*used, value_column])
    if frame[named].isna().any(axis=None):
        raise ValueError(f"a row has no value for the key {key!r}")
    if frame.select_dtypes("floating").isin([math.inf, -math.inf]).any(axis=None):
        raise ValueError("JSON has no infinity; replace it with NaN to leave those cells out")
    if bare and len(frame.columns) == len(used):
        raise ValueError(f"the key {key!r} takes the Series' values, which leaves none to store")
    times = _event_times(frame, time_column)
    if len(times) and times[0] > times[-1] and (times[1:] <= times[:-1]).all():  # the newest reading becomes the latest version
        frame, times = frame.iloc[::-1], times[::-1]
    for start in range(0, len(frame), FRAME_ROWS):
        part = frame.iloc[start:start + FRAME_ROWS]
        values = part.drop(columns=used) if value_column is None else part[[value_column]]
        for names, row, time in zip(_rows(part[named]), _rows(values), times[start:start + FRAME_ROWS].tolist(), strict=True):
            yield key.format_map(names), next(iter(row.values()), None) if bare or value_column is not None else row, time if time >= _time.COMMIT_MIN else f"{time}ns"


def records_of(source: Any, key: str | None, time_column: str | None, value_column: str | None) -> Iterable[Record]:
    pandas = sys.modules.get("pandas")
    if pandas is None or not isinstance(source, pandas.DataFrame | pandas.Series):
        if hasattr(source, "__arrow_c_stream__") and key is not None:
            from .arrow import _records

            return _records.records(source, key, time_column, value_column)
        if hasattr(source, "__arrow_c_stream__") and not isinstance(source, Tensor):  # whose frames may be records
            raise TypeError('an Arrow stream needs a key, such as key="barn/{sensor}"')
        if key is not None or time_column is not None or value_column is not None:
            raise TypeError("value_column, key and time_column are for a DataFrame, a Series or an Arrow stream; other records have their own")
        records: Iterable[Record] = source.items() if isinstance(source, dict) else source
        return records
    if key is None:
        raise TypeError('a DataFrame or a Series needs a key, such as key="barn/{sensor}"')
    bare = isinstance(source, pandas.Series)
    return _frame_records(source.to_frame() if bare else source, key, time_column, value_column, bare)
