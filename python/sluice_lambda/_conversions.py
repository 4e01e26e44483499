"""Gives a context the client's conventions for values and times.

The package `sluice` is slow to import, so bytes, text, codecs and whole nanoseconds do without it."""

from __future__ import annotations

import operator
import sys

TYPE_CHECKING = False  # the typing module is slow to import
if TYPE_CHECKING:
    from typing import Any

SECOND = 10**9
DAY_SECONDS = 86_400
WRONG_UNIT = range(10**9, 10**16)  # today in seconds, milliseconds or microseconds; as nanoseconds, early 1970
UNIX_SECONDS = range(10**9, 2**32)  # 2001 to 2106; as nanoseconds, only 1 to 4.3 s
FILE_TYPES = {"application/json", "application/x-npy", *(f"image/{name}" for name in ("avif", "bmp", "gif", "jpeg", "jpg", "png", "tiff", "webp"))}
SIGNATURES = (b"\x93NUMPY", b"\xff\xd8\xff", b"\x89PNG", b"GIF8", b"RIFF", b"II*\0", b"MM\0*", b"II+\0", b"MM\0+")


def _media_type(text: str) -> str:
    return text.partition(";")[0].strip().lower()


def holds(found: Any, kind: Any) -> bool:
    return not found.deleted and _media_type(found.content_type) == _media_type(kind.type)


def decode(found: Any, kind: Any = None) -> Any:
    if not (hasattr(kind, "type") and hasattr(kind, "decode")):
        import sluice

        return sluice.decode(found, kind)
    if found.deleted:
        raise LookupError(f"{found.key} is deleted")
    if not holds(found, kind):
        raise ValueError(f"{found.key} is {found.content_type}, not {kind.type}")
    try:
        return kind.decode(found.value)
    except ValueError as error:
        raise ValueError(f"{found.key} version {found.version}: {error}") from error


def array(context: Any, shape: Any, dtype: Any = None) -> Any:
    """An output buffer as a NumPy array, by default of uint8."""
    import numpy

    # A view of one element has the shape and size of the array, and validates both.
    like = numpy.broadcast_to(numpy.empty((), numpy.uint8 if dtype is None else dtype), shape)
    if like.dtype.hasobject:
        raise TypeError("array: Python objects cannot be stored; use a numeric dtype")
    return numpy.ndarray(like.shape, like.dtype, context.buffer(like.nbytes))


def _has_buffer(value: Any) -> bool:
    try:
        memoryview(value).release()
    except TypeError:
        return False
    return True


def flatten(value: Any) -> Any:
    """Something with a buffer, as one whose memory is in C order. Raises if that memory would not represent it."""
    numpy = sys.modules.get("numpy")
    if numpy is not None and isinstance(value, (numpy.ndarray, numpy.void)):
        if "numpy.ma" in sys.modules and isinstance(value, numpy.ma.MaskedArray) and any(numpy.ma.getmask(value).tobytes()):
            raise TypeError("a masked array would lose its mask; store array.filled(...)")
        has_objects, flat = value.dtype.hasobject, numpy.ascontiguousarray(value)
    else:
        view = memoryview(value)
        codes = "".join(view.format.split(":")[::2])  # the names of fields stand between colons
        for complex_number in "Zf", "Zd", "Zg":
            codes = codes.replace(complex_number, "")
        has_objects = any(code in codes for code in "OzZ&")  # or the pointers of ctypes
        flat = view if view.c_contiguous else memoryview(view.tobytes())
    if has_objects:
        raise TypeError("an array of Python objects or pointers cannot be stored as bytes; store array.tolist(), or use a numeric dtype")
    return flat


def _is_file(array: Any, content_type: str) -> bool:
    """Whether the array has the bytes of a file, as from cv2.imencode, rather than flags, class IDs or a column of pixels."""
    if array.dtype.itemsize != 1 or array.ndim == 0 or array.shape[1:] not in ((), (1,)):
        return False
    if "sluice-encoding=" in content_type:  # compressed
        return True
    if not _media_type(content_type).endswith("json"):
        head: bytes = array[:8].tobytes()
        return head.startswith((*SIGNATURES, b"BM" + len(array).to_bytes(8, "little")[:4])) or head[4:] == b"ftyp"
    import json

    try:
        return isinstance(json.loads(array.tobytes()), (dict, list))  # the class ID 49 is also the JSON text 1
    except (ValueError, RecursionError):
        return False


def _refuse_if_outdated(context: Any, former_meaning: str, remedy: str) -> None:
    """For a call whose meaning has changed since the lambda was uploaded."""
    if context._is_outdated():
        raise ValueError(f"this lambda may have been written for a release before 0.6.0, which {former_meaning}. To keep that, {remedy}. "
                         "In any case, upload it again with `sluice lambda put`, and apply its graphs again, without the setting conventions")


def _is_raw(context: Any, value: Any, content_type: str | None, call: str) -> bool:
    """Whether the value's own memory is stored. Patches and state have no content type that could tell a reader otherwise."""
    numpy = sys.modules.get("numpy")
    if numpy is None or not isinstance(value, (numpy.ndarray, numpy.number, numpy.bool_, numpy.datetime64, numpy.void)):
        return isinstance(value, str) or _has_buffer(value)
    if call not in ("put", "trigger"):
        return True
    media = _media_type(content_type or "")
    if isinstance(value, (numpy.datetime64, numpy.void)):
        is_raw = not media.endswith("json")
    elif not isinstance(value, numpy.ndarray):
        is_raw = media != "" and not media.startswith("text/") and not media.endswith("json")
    else:
        is_raw = not (media in FILE_TYPES or media.endswith("+json")) or _is_file(value, content_type or "")
    if not is_raw:
        _refuse_if_outdated(context, "stored this NumPy value as raw bytes instead of encoding it", "put value.tobytes()")
    return is_raw


def encode(context: Any, value: Any, content_type: str | None, call: str) -> tuple[Any, str | None]:
    """Text or a buffer, and its content type if it has one. `call` is put, trigger, state, merge or patch."""
    if _is_raw(context, value, content_type, call):
        return value, content_type
    if hasattr(value, "encode") and hasattr(value, "type"):
        return value.encode(), value.type if content_type is None else content_type
    if value is None:  # usually the value of a deleted object
        raise TypeError('the value is None; check event.deleted, or store the text "null"')
    if call == "merge" and isinstance(value, (list, tuple)):
        raise TypeError("a merge patch is a dict; a list, such as a JSON Patch, would replace the whole value")
    import sluice

    return sluice.encode(value, content_type)


def to_datetime(nanoseconds: int) -> Any:
    from sluice import _time

    return _time.to_datetime(nanoseconds)


def _whole(given: Any) -> int | None:
    try:
        return operator.index(given)
    except TypeError:
        return None


def _unit(context: Any, number: int, key: str, is_prefix: bool, writes: bool) -> int:
    """The unit of a small event time, in nanoseconds. A relative clock gives the same numbers, and those must pass unchanged.

    A read can tell them apart by what the key has. A write can be the key's first, so of the times far from the event
    it takes only seconds, which a relative clock resembles for 3.3 s."""
    committed, happened, relative = context._event_times()
    if 0 < happened < WRONG_UNIT.stop:
        return 1
    declared: int = context._time_unit(key)
    unit = declared or next((SECOND // per_second for per_second in (1, 1000, 10**6) if number // per_second in UNIX_SECONDS), 1)
    if any(abs(number * unit - time) <= DAY_SECONDS * SECOND for time in (committed, happened)):
        return unit
    if relative or (not declared and (number < WRONG_UNIT.start or context._has_relative_clock(key, is_prefix))):
        return 1
    if (unit == 1 or (writes and unit != SECOND)) and not declared and number > WRONG_UNIT.start:
        if unit != 1:
            _refuse_if_outdated(context, f"took the event time {number} as nanoseconds", f'write "{number}ns"')
        raise ValueError(f'{number} has no unit, and is not within a day of the event in any; add s, ms, us or ns, as in "{number}ns", or set the '
                         f"event_time_unit of the pool of {key}")
    return unit


def time_ns(context: Any, given: Any, clock: Any, key: str = "", *, relative: bool = True, is_prefix: bool = False, writes: bool = False) -> int:
    """Any time that the client takes, as nanoseconds. If `relative`, a timedelta counts back from the run's cut."""
    number = _whole(given)
    if number is None:
        from sluice import _time

        parsed = _time.for_gateway(given, clock, context._cut_ns if relative else None)
        number = int(parsed)
        if not isinstance(parsed, _time.Unitless):
            return number
    if clock == "commit" and number in WRONG_UNIT:
        raise ValueError(f"commit timestamps are nanoseconds since 1970; {number} looks like seconds, milliseconds or microseconds")
    if clock == "commit" or not 0 < number < WRONG_UNIT.stop:
        return number
    time = number * _unit(context, number, key, is_prefix, writes)
    if time != number:
        _refuse_if_outdated(context, f"took the event time {number} as nanoseconds", f'write "{number}ns"')
    if time >= 2**63:
        raise ValueError(f'{number} is after the year 2262 in the event_time_unit of the pool of {key}; add its unit, as in "{number}ns"')
    return time


def write_time(context: Any, given: Any, key: str) -> int:
    time = time_ns(context, given, "event", key, relative=False, writes=True)
    if not 0 < time < 2**63:
        raise ValueError(f"event_time must be above 0 and below 2**63 nanoseconds since 1970, not {given!r}")
    return time


def read_time(context: Any, given: Any) -> int:
    """The argument `at`. 0 stands for the run's cut."""
    if given is None or _whole(given) == 0:
        return 0
    time = time_ns(context, given, "commit")
    if not 0 <= time < 2**64:
        raise ValueError(f"at must be a time between 1970 and the run's cut, not {given!r}")
    return max(time, 1)


METHODS = {"array": array, "_encode": encode, "_write_time": write_time, "_read_time": read_time}
