"""Conversions between what users give as a time or a duration, and nanoseconds."""

from __future__ import annotations

import numbers
import operator
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, Protocol, SupportsIndex, TypeAlias

if TYPE_CHECKING:
    import numpy


class Timed(Protocol):
    @property
    def time_ns(self) -> int: ...
    @property
    def object_time_ns(self) -> int: ...


Clock: TypeAlias = Literal["commit", "event"]
Duration: TypeAlias = "timedelta | numpy.timedelta64"
Time: TypeAlias = "datetime | timedelta | str | SupportsIndex | Timed | numpy.datetime64 | numpy.timedelta64"

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MICROSECOND = timedelta(microseconds=1)
COMMIT_MIN = 10**16  # April 1970 in nanoseconds; today in seconds, milliseconds or microseconds is less
LATEST = 2**63 - 1
_FRACTION = re.compile(r"(?<=\d\d:\d\d:\d\d)[.,](\d+)")


class _Exact(datetime):
    """Remembers the nanoseconds that it was rounded from. Arithmetic forgets them."""

    exact_ns: int | None = None

    def __repr__(self) -> str:
        return repr(datetime.combine(self.date(), self.timetz()))


def check_clock(clock: str) -> Clock:
    if clock in ("commit", "platform"):
        return "commit"
    if clock in ("event", "object"):
        return "event"
    raise ValueError(f'clock must be "commit" or "event", not {clock!r}')


def _numpy_kind(value: object) -> str:
    return str(getattr(getattr(value, "dtype", None), "kind", ""))


def _from_numpy(value: Any) -> int:
    exact = value.astype(f"{value.dtype.kind}8[ns]")
    if exact.astype(value.dtype) != value:  # also true of NaT
        raise ValueError(f"{value!r} cannot be expressed in nanoseconds")
    return int(exact.astype("int64"))


def is_duration(value: object) -> bool:
    return isinstance(value, timedelta) or _numpy_kind(value) == "m"


def duration_ns(value: Any, name: str) -> int:
    if hasattr(value, "to_timedelta64"):  # pandas has nanoseconds
        value = value.to_timedelta64()
    if isinstance(value, timedelta):
        return value // MICROSECOND * 1000
    if _numpy_kind(value) == "m":
        return _from_numpy(value)
    raise TypeError(f"{name} must be a timedelta, not {value!r}")


def _from_datetime(value: datetime) -> int:
    if isinstance(value, _Exact) and value.exact_ns is not None:
        return value.exact_ns
    if value.tzinfo is None:
        raise ValueError(f"the time {value} has no time zone; use datetime.now(UTC), or .astimezone() for local time")
    return (value - EPOCH) // MICROSECOND * 1000 + int(getattr(value, "nanosecond", 0))


def parse(text: str) -> int:
    """RFC 3339, to the nanosecond."""
    fraction = _FRACTION.search(text)
    try:
        whole = datetime.fromisoformat(_FRACTION.sub("", text.strip().upper()))
    except ValueError:
        raise ValueError(f"{text!r} is not a time such as 2026-11-23T02:40:00.5Z") from None
    return _from_datetime(whole) + (int(fraction[1][:9].ljust(9, "0")) if fraction else 0)


def is_small_number(value: object) -> bool:
    return isinstance(value, numbers.Integral) and not is_duration(value) and int(value) < COMMIT_MIN


def not_a_time(number: int) -> ValueError:
    return ValueError(f"{number} is not a time in nanoseconds since 1970; for a tensor's rows by position, use .iloc")


def _absolute(value: Any, clock: Clock) -> int:
    if isinstance(value, datetime):
        return _from_datetime(value)
    if isinstance(value, str):
        return parse(value)
    if _numpy_kind(value) == "M":
        return _from_numpy(value)
    if hasattr(value, "object_time_ns"):
        return int(value.object_time_ns if clock == "event" else value.time_ns)
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise TypeError(f"a time must be a datetime, a timedelta, RFC 3339 text or whole nanoseconds, not {value!r}")
    number = operator.index(value)
    if number < (COMMIT_MIN if clock == "commit" else 0):
        raise not_a_time(number)
    return number


def time_ns(value: Time, clock: Clock, now: Callable[[], int] | None = None) -> int:
    """A duration is relative to now(), and is refused without it."""
    if not is_duration(value):
        result = _absolute(value, clock)
    elif now is None:
        raise TypeError(f"this time must be absolute, not {value!r}")
    elif (offset := duration_ns(value, "a relative time")) > 0:
        raise ValueError(f"a relative time counts back from now, so it must be negative, not {value!r}")
    else:
        result = max(now() + offset, 0)
    if not 0 <= result <= LATEST:
        raise ValueError(f"a time must be between 1970 and 2262, not {value!r}")
    return result


def to_datetime(nanoseconds: int) -> datetime:
    """Rounds up, so that a read at a version's time sees that version even after a trip through text."""
    result = _Exact(1970, 1, 1, tzinfo=UTC) + -(-nanoseconds // 1000) * MICROSECOND
    result.exact_ns = nanoseconds
    return result


def to_text(nanoseconds: int) -> str:
    """The gateway takes a small number for a version, so times travel as RFC 3339."""
    seconds, fraction = divmod(nanoseconds, 10**9)
    return f"{EPOCH + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%S}.{fraction:09}Z"


def is_text(text: str) -> bool:
    """Whether it is meant as a time, though it may be malformed."""
    return re.match(r"\s*\d{4}-\d\d-\d\d", text) is not None


def tolerance_ns(tolerance: Duration | None) -> int | None:
    result = None if tolerance is None else duration_ns(tolerance, "tolerance")
    if result is not None and result < 0:
        raise ValueError(f"tolerance must not be negative, but is {tolerance!r}")
    return result
