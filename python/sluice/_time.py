"""Conversions between what users give as a time or a duration, and nanoseconds."""

from __future__ import annotations

import numbers
import operator
import re
from collections.abc import Callable
from datetime import date, datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Literal, Protocol, SupportsIndex, TypeAlias

if TYPE_CHECKING:
    import numpy


class Timed(Protocol):
    @property
    def time_ns(self) -> int: ...
    @property
    def object_time_ns(self) -> int: ...


Clock: TypeAlias = Literal["commit", "event"]
Form: TypeAlias = Literal["bare", "decimal", "unit", "calendar"]
Duration: TypeAlias = "timedelta | numpy.timedelta64"
Time: TypeAlias = "datetime | timedelta | str | float | SupportsIndex | Timed | numpy.datetime64 | numpy.timedelta64"

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MICROSECOND = timedelta(microseconds=1)
COMMIT_MIN = 10**16  # April 1970 in nanoseconds; today in seconds, milliseconds or microseconds is less
LATEST = 2**63 - 1
SECOND = 10**9
DAY_SECONDS = 86400
UNITS = {"s": SECOND, "ms": 10**6, "us": 1000, "\u00b5s": 1000, "\u03bcs": 1000, "ns": 1}

# The grammar of core/base/timestamp.c. The patterns are compiled on first use, because every lambda imports this module.
_RESEMBLES = r"(?a)\s*(\d{4}-\d\d-\d\d|\d{8}[Tt]\d|\d{10,}(\.\d+)? ?(.?[sS])?\s*$)"
_NUMBER = rf"(?ai)(\d+)(?:\.(\d+))?(?: ?({'|'.join(UNITS)}))?"
_DATE = r"(?a)\d{4}-\d\d-\d\d"
_EXTENDED = r"(?as)(\d{4})-(\d\d)-(\d\d)[Tt +](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(.*)"
_BASIC = r"(?as)(\d{4})(\d\d)(\d\d)[Tt](\d\d)(\d\d)(?:(\d\d)(?:[.,](\d+))?)?(.*)"
# In a query, a plus and a space may stand for each other.
_ZONE = r"(?ai)[ +]?(?:Z|UTC|GMT|(?P<sign>[+-]| (?=\d\d.))(?P<hour>\d\d)(?::?(?P<minute>\d\d))?)"

_NOT_A_TIME = "not a time such as 2026-11-23T02:40:00Z, 2026-11-23 03:40+01:00, 1795401600s, or nanoseconds since 1970"
_NO_SUCH_TIME = "no such date, time of day or time zone"


class Unitless(int):
    """A small event time that was given without a unit. It travels as a number, so that the pool's unit applies."""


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
        raise ValueError(f"the time {value} has no time zone; use datetime.now(timezone.utc), or .astimezone() for local time")
    return (value - EPOCH) // MICROSECOND * 1000 + int(getattr(value, "nanosecond", 0))


def _fraction(digits: str | None, unit: int) -> int:
    digits = (digits or "").rstrip("0")
    if len(digits) >= len(str(unit)):
        raise ValueError("more precise than a nanosecond")
    return int(digits or "0") * unit // int(10 ** len(digits))


def _number(whole: str, decimals: str | None, suffix: str | None) -> tuple[int, Form]:
    form: Form = "unit" if suffix else "decimal" if decimals else "bare"
    unit = UNITS[suffix.lower()] if suffix else SECOND if decimals else 1
    return int(whole) * unit + _fraction(decimals, unit), form


def _calendar(match: re.Match[str]) -> int:
    year, month, day, hour, minute, second = (int(field or 0) for field in match.groups()[:6])
    if not match[8]:
        raise ValueError("the time zone is missing; add Z for UTC, or an offset such as +01:00")
    zone = re.fullmatch(_ZONE, match[8])
    if zone is None:
        raise ValueError(_NOT_A_TIME)
    zone_hour, zone_minute = int(zone["hour"] or 0), int(zone["minute"] or 0)
    try:
        days = (date(year, month, day) - date(1970, 1, 1)).days
    except ValueError:
        raise ValueError(_NO_SUCH_TIME) from None
    offset = (zone_hour * 60 + zone_minute) * (-60 if zone["sign"] == "-" else 60)
    seconds = days * DAY_SECONDS + (hour * 60 + minute) * 60 + second - offset
    # A leap second ends a day of UTC. It counts as the next day's first, as in POSIX.
    last_second = 59 if seconds % DAY_SECONDS else 60
    if max(hour, zone_hour) > 23 or max(minute, zone_minute) > 59 or second > last_second:
        raise ValueError(_NO_SUCH_TIME)
    return seconds * SECOND + _fraction(match[7], SECOND)


def _parse(text: str) -> tuple[int, Form]:
    form: Form
    if match := re.fullmatch(_EXTENDED, text) or re.fullmatch(_BASIC, text):
        nanoseconds, form = _calendar(match), "calendar"
    elif match := re.fullmatch(_NUMBER, text):
        nanoseconds, form = _number(*match.groups())
    elif re.fullmatch(_DATE, text):
        raise ValueError("the time of day and the time zone are missing; add T00:00Z for midnight in UTC")
    else:
        raise ValueError(_NOT_A_TIME)
    if 0 <= nanoseconds < 2**64:
        return nanoseconds, form
    if form == "decimal":
        raise ValueError("out of range as seconds; add the unit, as in 1795401600123.5ms")
    raise ValueError("out of range; a time must be between 1970 and 2554")


def parse_form(text: str) -> tuple[int, Form]:
    """The nanoseconds since 1970, and how they were written. A bare number is returned as it is."""
    try:
        return _parse(text.strip(" \t\r\n"))
    except ValueError as error:
        raise ValueError(f"{text!r}: {error}") from None


def parse(text: str) -> int:
    return parse_form(text)[0]


def is_small_number(value: object) -> bool:
    return isinstance(value, numbers.Integral) and not is_duration(value) and int(value) < COMMIT_MIN


def not_a_time(number: int) -> ValueError:
    advice = "for a tensor's rows by position, use .iloc"
    if number > 10**9:
        unit, suffix = ("seconds", "s") if number < 10**11 else ("milliseconds", "ms") if number < 10**14 else ("microseconds", "us")
        advice = f'it looks like {unit}, so write "{number}{suffix}"; {advice}'
    return ValueError(f"{number} is not a time in nanoseconds since 1970; {advice}")


def _from_number(number: int, clock: Clock) -> int:
    if number < (COMMIT_MIN if clock == "commit" else 0):
        raise not_a_time(number)
    return Unitless(number) if 0 < number < COMMIT_MIN else number


def _from_text(text: str, clock: Clock) -> int:
    nanoseconds, form = parse_form(text)
    if form == "bare":
        return _from_number(nanoseconds, clock)
    if clock == "commit" and form != "calendar" and nanoseconds < COMMIT_MIN:
        raise ValueError(f"{text!r}: a number counts from 1970, so this is {to_text(nanoseconds)[:19]}Z; check its unit")
    return nanoseconds


def _absolute(value: Any, clock: Clock) -> int:
    if isinstance(value, datetime):
        return _from_datetime(value)
    if isinstance(value, str):
        return _from_text(value, clock)
    if isinstance(value, float):  # it has no digits below a microsecond for a recent time
        return _from_text(f"{value:.6f}", clock)
    if _numpy_kind(value) == "M":
        return _from_numpy(value)
    if hasattr(value, "object_time_ns"):
        return int(value.object_time_ns if clock == "event" else value.time_ns)
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise TypeError(f"a time must be a datetime, a timedelta, text, whole nanoseconds or seconds as a float, not {value!r}")
    return _from_number(operator.index(value), clock)


def time_ns(value: Time, clock: Clock, now: Callable[[], int] | None = None) -> int:
    """Like `for_gateway`, for times that the package compares itself: every number is nanoseconds."""
    return int(for_gateway(value, clock, now))


def definite_ns(value: Time, now: Callable[[], int] | None = None) -> int:
    """An event time that the package compares itself. It does not know the pool's unit, so it refuses a number that could have another."""
    result = for_gateway(value, "event", now)
    if isinstance(result, Unitless) and result > 10**9:
        raise ValueError(f'the event time {int(result)} needs a unit here, as in "{int(result)}s", "{int(result)}ms" or "{int(result)}ns"')
    return int(result)


def for_gateway(value: Time, clock: Clock, now: Callable[[], int] | None = None) -> int:
    """Nanoseconds or a Unitless. A duration is relative to now(), and is refused without it."""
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
    result = _Exact(1970, 1, 1, tzinfo=timezone.utc) + -(-nanoseconds // 1000) * MICROSECOND
    result.exact_ns = nanoseconds
    return result


def to_text(nanoseconds: int) -> str:
    """The gateway takes a small number for a version, so times travel as RFC 3339."""
    if isinstance(nanoseconds, Unitless):
        return str(int(nanoseconds))
    seconds, fraction = divmod(nanoseconds, 10**9)
    return f"{EPOCH + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%S}.{fraction:09}Z"


def is_text(text: str) -> bool:
    """Whether it is meant as a time, though it may be malformed. A short number is not: a field may be named 5s."""
    return re.match(_RESEMBLES, text) is not None


def tolerance_ns(tolerance: Duration | None) -> int | None:
    result = None if tolerance is None else duration_ns(tolerance, "tolerance")
    if result is not None and result < 0:
        raise ValueError(f"tolerance must not be negative, but is {tolerance!r}")
    return result
