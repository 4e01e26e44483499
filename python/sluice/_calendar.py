"""Where the steps of an aggregate start. core/base/calendar.cc has the same rules."""

from __future__ import annotations

import bisect
import re
from collections.abc import Iterator
from datetime import datetime, timedelta, timezone, tzinfo
from typing import Any

from . import _time
from ._time import SECOND
from ._timeline import grid
from ._values import need

MINUTE, HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86400 * SECOND
OFFSET_UNIT = 15 * MINUTE  # of all zones since 1980
SHIFT_MAX = 3 * HOUR  # by which clocks are put back
SHIFTS_MAX = 24
# With those spellings of pandas that mean the same. Its W, M and Y label a step by its end.
UNITS = {**_time.UNITS, "S": SECOND, "m": MINUTE, "min": MINUTE, "T": MINUTE, "h": HOUR, "H": HOUR, "d": DAY, "D": DAY, "w": 7 * DAY}
MONTHS = {"mo": 1, "MS": 1, "QS": 3, "y": 12, "YS": 12}


def _parse(step: str) -> tuple[int, str]:
    """The length, with months of 30 days, and the unit."""
    match = re.fullmatch(r"(?a)(?:(\d+)(?:\.(\d+))?)? *(\D+)", step.strip())
    whole, decimals, unit = match.groups("") if match else ("", "", "")
    if unit not in UNITS | MONTHS or (decimals and unit in ("w", *MONTHS)):
        raise ValueError(f'a step is a duration such as "10s" or "1h", or whole days, weeks, months or years, such as "1d", "1w", "3mo" or "1y", not {step!r}')
    return int(whole + decimals or 1) * (UNITS.get(unit) or MONTHS[unit] * 30 * DAY) // int(10 ** len(decimals)), unit


def _parse_shifts(text: str) -> list[timedelta]:
    matches = [re.fullmatch(r"(?a)([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?", each) for each in text.replace(",", " ").split()]
    shifts = [timedelta(hours=int(each[1]), minutes=int(each[2]), seconds=int(each[3] or 0)) for each in matches if each]
    if len(shifts) < len(matches) or len(shifts) > SHIFTS_MAX:
        raise ValueError(f'shifts are up to {SHIFTS_MAX} times of day, such as "06:00,14:00,22:00", not {text!r}')
    return shifts


def find_zone(name: str) -> tzinfo:
    if name == "UTC":
        return timezone.utc
    if match := re.fullmatch(r"(?a)([+-])([01]\d|2[0-3]):?([0-5]\d)?", name):
        return timezone(int(match[1] + "1") * timedelta(hours=int(match[2]), minutes=int(match[3] or 0)))
    import zoneinfo

    try:
        return zoneinfo.ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        raise ValueError(f'time_zone must be an offset such as "+01:00", or a name such as "Europe/Berlin" from the package tzdata, not {name!r}') from None


class Steps:
    """A division of time into steps, which are fixed or follow the clocks of a zone."""

    def __init__(self, step: _time.Duration | str, origin: _time.Time | None, time_zone: str | tzinfo | None) -> None:
        self._shifts = _parse_shifts(step) if isinstance(step, str) and ":" in step else []
        if self._shifts:
            if origin is not None:
                raise ValueError("shifts name their own starts, so they take no origin")
            step, time_zone = "1d", time_zone or "UTC"
        self.ns, unit = _parse(step) if isinstance(step, str) else (_time.duration_ns(step, "step"), "ns")
        if not 0 < self.ns <= _time.LATEST:
            raise ValueError(f"a step must be positive and at most 292 years, not {step!r}")
        self._months = self.ns // (30 * DAY) if unit in MONTHS else 0
        if isinstance(time_zone, timezone):
            time_zone = str(timezone(time_zone.utcoffset(None))).removeprefix("UTC") or "UTC"
        self._zone = find_zone("UTC" if time_zone is None else str(time_zone))
        self.time_zone = str(self._zone).removeprefix("UTC") or "UTC"
        self.origin_ns = 0 if origin is None else _time.definite_ns(origin)
        usual_offset = _time.duration_ns(self._zone.utcoffset(None) or timedelta(), "offset") % OFFSET_UNIT == 0
        self.calendar_step = ""
        """For the gateway. It is empty for fixed steps."""
        if (time_zone is None and unit not in ("w", *MONTHS)) or (OFFSET_UNIT % self.ns == 0 and usual_offset):
            self.origin_ns %= self.ns
            return
        self.calendar_step = f"{self._months}mo" if self._months else f"{self.ns // UNITS['w']}w" if unit == "w" else f"{self.ns}ns"
        self.calendar_step = ",".join(map(str, self._shifts)) or self.calendar_step
        self._origin = self._local(self.origin_ns // SECOND) if self.origin_ns else datetime(1970, 1, 5 if unit == "w" else 1, tzinfo=self._zone)
        self._check_calendar()

    def _check_calendar(self) -> None:
        if self._months > 1200 or self.ns > 36525 * DAY:
            raise ValueError("a step of a calendar must be at most 100 years")
        if self.ns % DAY and (DAY % self.ns or self.ns % MINUTE):
            raise ValueError("with a time zone, a step must be whole days, or whole minutes that divide a day")
        if self.origin_ns % SECOND:
            raise ValueError("the origin of a calendar's steps must be a whole second")
        if self._months and self._origin.day > 28:
            raise ValueError("the origin of months must be on one of the days 1 to 28, in the time zone of the steps")

    def _local(self, seconds: int) -> datetime:
        """Python subtracts and compares times of one zone by what the clocks show."""
        return (_time.EPOCH + timedelta(seconds=seconds)).astimezone(self._zone)

    def _index(self, time: int) -> int:
        local, origin = self._local(time // SECOND), self._origin
        if self._months:
            return (12 * (local.year - origin.year) + local.month - origin.month) // self._months
        return _time.duration_ns(local - origin, "time") // self.ns

    def _borders(self, index: int, shift: timedelta) -> Iterator[int]:
        """In seconds."""
        if self._months:
            years, month = divmod(self._origin.month - 1 + index * self._months, 12)
            local = self._origin.replace(year=self._origin.year + years, month=month + 1)
        else:
            local = self._origin + timedelta(seconds=index * self.ns // SECOND) + shift
        first, second = (int(local.replace(fold=fold).timestamp()) for fold in (0, 1))
        if first > second:  # the clocks jump over it, between these two
            yield second + bisect.bisect_left(range(second, first), local, key=self._local)
        else:
            yield from (first, second) if self.ns < DAY else (first,)

    def starts(self, times: Any) -> Any:
        """The start of each step from that of the first to that of the last of these sorted times."""
        numpy = need("numpy")
        if not len(times):
            return numpy.zeros(0, "int64")
        low, high = int(times[0]), int(times[-1])
        fixed = grid(low - (low - self.origin_ns) % self.ns, high, self.ns)  # also limits the steps of a calendar
        if not self.calendar_step:
            return numpy.arange(len(fixed)) * self.ns + fixed.start
        margin = 2 + SHIFT_MAX // self.ns
        indexes = range(self._index(low) - margin, self._index(high) + margin + 1)
        shifts = self._shifts or [timedelta()]
        borders = numpy.unique(numpy.fromiter((each for index in indexes for shift in shifts for each in self._borders(index, shift)), "int64"))
        first, end = borders.searchsorted([low // SECOND, high // SECOND], "right")
        return borders[first - 1:end] * SECOND
