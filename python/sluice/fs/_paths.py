"""Paths and their keys, and the store's errors as those of a file system."""

from __future__ import annotations

import contextlib
import errno
import hashlib
import os
import re
from collections.abc import Iterator

from .. import _errors

KEY_BYTES_MAX = 1024
OBJECT = "@object"
"""The name of a key's own object in the folder that the key also is."""
_ALIAS = f"{OBJECT}~{hashlib.sha256(OBJECT.encode()).hexdigest()[:32]}"  # of a real segment "@object", as in the mount
_FORBIDDEN = re.compile("[\x00-\x1f\x7f\ud800-\udfff]")
_ERRNO = {
    _errors.NotFound: errno.ENOENT, _errors.Unauthenticated: errno.EACCES, _errors.Forbidden: errno.EACCES,
    _errors.ConditionFailed: errno.EEXIST, _errors.Gone: errno.ESTALE, _errors.TooLarge: errno.EFBIG,
    _errors.Invalid: errno.EINVAL, _errors.QuotaExceeded: errno.EDQUOT, _errors.StorageFull: errno.ENOSPC,
}


def failure(number: int, path: str, message: str | None = None) -> OSError:
    """OSError picks the subclass that belongs to the number."""
    return OSError(number, message or os.strerror(number), f"sluice://{path}")


@contextlib.contextmanager
def translated(path: str) -> Iterator[None]:
    try:
        yield
    except _errors.Unavailable as error:
        raise ConnectionError(errno.EIO, error.detail, f"sluice://{path}") from error
    except _errors.Error as error:
        number = next((number for kind, number in _ERRNO.items() if isinstance(error, kind)), errno.EIO)
        raise failure(number, path, error.detail) from error


def normalized(path: str) -> str:
    return "/".join(each for each in path.removeprefix("sluice://").split("/") if each not in ("", "."))


def join(folder: str, name: str) -> str:
    return f"{folder}/{name}" if folder and name else folder or name


def parent(path: str) -> str:
    return path.rpartition("/")[0]


def name(path: str) -> str:
    return path.rpartition("/")[2]


def to_key(path: str) -> str:
    segments = path.split("/")
    if len(segments) > 1 and segments[-1] == OBJECT:
        segments.pop()
    if ".." in segments or _FORBIDDEN.search(path):
        raise failure(errno.EINVAL, path, "a path must be UTF-8, without control characters or a segment '..'")
    if OBJECT in segments:
        raise failure(errno.EINVAL, path, f"{OBJECT} can only be a file in a folder; a key's segment {OBJECT} is written {_ALIAS}")
    key = "/".join(OBJECT if each == _ALIAS else each for each in segments)
    if (size := len(key.encode())) > KEY_BYTES_MAX:
        raise failure(errno.ENAMETOOLONG, path, f"the key has {size} bytes; the limit is {KEY_BYTES_MAX}")
    return key


def from_key(key: str) -> str:
    return "/".join(_ALIAS if each == OBJECT else each for each in key.split("/")) if OBJECT in key else key
