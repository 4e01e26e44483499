"""Dataclasses as JSON, and back by their type annotations."""

import base64
import enum
import re
import sys
import types
import typing
from collections import abc
from datetime import date, datetime, timedelta
from typing import Any


def is_array_type(kind: object) -> bool:
    return "numpy" in sys.modules and (typing.get_origin(kind) or kind) is sys.modules["numpy"].ndarray


def _is_dataclass(value: object) -> bool:
    """That module is slow to import, and whoever has a dataclass has imported it."""
    return "dataclasses" in sys.modules and sys.modules["dataclasses"].is_dataclass(value)


def simplify(value: Any) -> object:
    """The `default` of json.dumps."""
    if _is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in sys.modules["dataclasses"].fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, bytes | bytearray | memoryview):
        return base64.b64encode(value).decode()
    if isinstance(value, abc.Set):
        return list(value)
    if hasattr(value, "iloc"):
        raise TypeError(f"a pandas {type(value).__name__} would lose its labels; store its to_dict(), to_csv() or to_numpy()")
    if hasattr(value, "tolist"):
        listed = value.tolist()
        if type(listed) is type(value):  # no Python number can hold a numpy.longdouble
            raise TypeError(f"cannot store a {type(value).__name__} as JSON; convert it with astype(float)")
        return listed
    raise TypeError(f"cannot store a {type(value).__name__}; use bytes, text, JSON data, a dataclass, an array or an image")


def _expect(data: object, kinds: Any, what: str, where: str) -> None:
    if not isinstance(data, kinds) or (isinstance(data, bool) and kinds is not bool):
        raise ValueError(f"{where} must be {what}, not {data!r:.60}")


def _unquote(hint: Any, names: dict[str, Any]) -> Any:
    if isinstance(hint, str):
        hint = eval(hint, names)
    origin = typing.get_origin(hint)
    if origin not in (*_CONTAINERS, typing.Union, types.UnionType) or not typing.get_args(hint):
        return hint
    generic: Any = typing.Union if origin is types.UnionType else origin
    return generic[tuple(_unquote(each, names) for each in typing.get_args(hint))]


def _hints(kind: type) -> dict[str, Any]:
    """Python 3.10 does not resolve a quoted name inside a built-in container, as in list["Cow"]."""
    hints = typing.get_type_hints(kind)
    if sys.version_info < (3, 11):
        for name, hint in hints.items():
            owner = next(each for each in kind.__mro__ if name in vars(each).get("__annotations__", ()))
            hints[name] = _unquote(hint, getattr(sys.modules.get(owner.__module__), "__dict__", {}))
    return hints


def _dataclass(data: Any, kind: Any, where: str) -> object:
    """Ignores unknown members, so that writers can add fields before readers know them."""
    _expect(data, dict, "a JSON object", where)
    dataclasses, hints = sys.modules["dataclasses"], _hints(kind)
    given, later = {}, {}
    for field in dataclasses.fields(kind):
        if field.name in data:
            value = build(data[field.name], hints[field.name], f"{where}.{field.name}")
            if field.init:
                given[field.name] = value
            else:
                later[field.name] = value
        elif field.init and field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING:
            raise ValueError(f"{where}.{field.name} is missing")
    result = kind(**given)
    for name, value in later.items():
        object.__setattr__(result, name, value)
    return result


def _union(data: object, options: tuple[Any, ...], where: str) -> object:
    if type(data) in options:
        return data
    errors = []
    for option in options:
        try:
            return build(data, option, where)
        except ValueError as error:
            errors.append(error)
    raise errors[0]


def _collection(data: Any, origin: Any, arguments: tuple[Any, ...], where: str) -> object:
    if issubclass(origin, abc.Mapping):
        _expect(data, dict, "a JSON object", where)
        keys, values = arguments or (Any, Any)
        return {(keys(name) if keys in (int, float) else build(name, keys, where)): build(item, values, f"{where}[{name!r}]")
                for name, item in data.items()}
    _expect(data, list, "a JSON array", where)
    fixed = origin is tuple and arguments and arguments[-1] is not Ellipsis
    kinds = arguments if fixed else (arguments or (Any,))[:1] * len(data)
    if len(kinds) != len(data):
        raise ValueError(f"{where} must have {len(kinds)} items, not {len(data)}")
    items = [build(item, kind, f"{where}[{i}]") for i, (item, kind) in enumerate(zip(data, kinds, strict=True))]
    return origin(items) if origin in (tuple, set, frozenset) else items


_CONTAINERS = (list, tuple, set, frozenset, dict, abc.Sequence, abc.Mapping)
def _datetime(text: str) -> datetime:
    """Python 3.10 reads neither Z, nor an offset without a colon, nor a fraction of other than three or six digits."""
    text = re.sub(r"(:\d\d)[.,](\d+)", lambda found: f"{found[1]}.{found[2]:0<6.6}", text)
    return datetime.fromisoformat(re.sub(r"(:[\d.]+[+-]\d\d)(\d\d)$", r"\1:\2", re.sub(r"(?<=\d)Z$", "+00:00", text)))


# For each type: the JSON types that stand for it, their description, and the conversion.
_SCALARS: dict[object, tuple[Any, str, abc.Callable[[Any], object]]] = {
    type(None): (type(None), "null", lambda data: None),
    bool: (bool, "true or false", bool),
    int: (int, "a whole number", int),
    float: (int | float, "a number", float),
    str: (str, "a string", str),
    bytes: (str, "a base64 string", lambda data: base64.b64decode(data, validate=True)),
    datetime: (str, "an ISO 8601 time", _datetime),
    date: (str, "an ISO 8601 date", date.fromisoformat),
    timedelta: (int | float, "a number of seconds", lambda data: timedelta(seconds=data)),
}


def build(data: Any, kind: Any, where: str) -> Any:
    """Converts parsed JSON to `kind`. Raises a ValueError that names the member that does not fit."""
    origin, arguments = typing.get_origin(kind) or kind, typing.get_args(kind)
    if origin in (typing.Union, types.UnionType):
        return _union(data, arguments, where)
    if origin in _CONTAINERS:
        return _collection(data, origin, arguments, where)
    if _is_dataclass(origin):
        return _dataclass(data, origin, where)
    if is_array_type(origin):
        dtype = typing.get_args(arguments[1])[0] if arguments else None  # of NDArray[dtype]
        return sys.modules["numpy"].array(data, dtype if isinstance(dtype, type) and dtype is not Any else None)
    if origin is typing.Literal and data not in arguments:
        raise ValueError(f"{where} must be one of {arguments}, not {data!r:.60}")
    if origin is int and isinstance(data, float) and data.is_integer() and abs(data) <= 2**53:
        return int(data)
    if isinstance(origin, enum.EnumMeta):
        kinds, what, convert = str | int | float, f"a value of {origin.__name__}", origin
    elif origin in _SCALARS:
        kinds, what, convert = _SCALARS[origin]  # type: ignore[assignment]
    else:
        return data
    _expect(data, kinds, what, where)
    try:
        return convert(data)
    except (ValueError, OverflowError):
        raise ValueError(f"{where} must be {what}, not {data!r:.60}") from None
