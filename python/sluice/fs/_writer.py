"""A file that is open for writing. It commits one version, or nothing."""

from __future__ import annotations

import contextlib
import errno
import inspect
import io
import opcode
import os
import pathlib
import sys
from collections.abc import Iterator
from typing import Any

from .. import _labels, _large, _values
from .._errors import ConditionFailed, NotFound, add_note
from .._writes import Put
from ._paths import failure, translated
from ._tree import Node

_EXIT_AFTER_EXCEPTION = opcode.opmap["WITH_EXCEPT_START"]


def _failing_blocks() -> set[tuple[int, int]]:
    """The `with` statements of this thread that are calling `__exit__` because of an exception.

    pandas, `fsspec.open`, TextIOWrapper and gzip answer `__exit__` with a plain `close`, so only the stack can tell.
    The current exception alone would also condemn a file that an `except` clause closes on purpose."""
    error = sys.exc_info()[1]
    if error is None or isinstance(error, GeneratorExit) or (isinstance(error, SystemExit) and not error.code):
        return set()
    blocks, frame = set(), inspect.currentframe()
    while frame is not None:
        if frame.f_code.co_code[frame.f_lasti] == _EXIT_AFTER_EXCEPTION:
            blocks.add((id(frame), frame.f_lasti))
        frame = frame.f_back
    return blocks


class Writer(io.BufferedIOBase):
    _pending = False

    def __init__(self, fs: Any, path: str, node: Node, mode: str, *, autocommit: bool = True, content_type: str | None = None,
                 labels: _labels.Labels | None = None) -> None:
        self.fs, self.path, self.mode, self.autocommit = fs, path, mode, autocommit
        self._client, self._key = node.tree.client, node.key
        old = node.file
        self._new_labels = None if labels is None else _labels.checked(labels)
        kept = {name: value for name, value in old.labels.items() if name not in ("fs.mtime", "fs.size")} if old else {}
        self._labels = kept if self._new_labels is None else self._new_labels
        self._content_type = content_type or _values.file_type(pathlib.PurePosixPath("/", node.key))
        if old and not content_type and not old.content_encoding and not pathlib.PurePosixPath(node.key).suffix:
            self._content_type = old.content_type
        self._extends = mode == "ab" and old is not None
        self._start = old.size if old and self._extends else 0
        self._buffer, self._sent = bytearray(), 0
        self._upload: _large.Upload | None = None
        self._failure: BaseException | None = None
        self._process, self._failing_at_open = os.getpid(), _failing_blocks()
        self._pending = True

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._start + self._sent + len(self._buffer)

    def write(self, data: Any) -> int:
        if self._failure is not None:
            raise failure(errno.EIO, self.path, "nothing is written, because an earlier write failed") from self._failure
        if self.closed or not self._pending:
            raise ValueError("write to a closed file")
        if self._process != os.getpid():
            raise failure(errno.EBADF, self.path, "only the process that opened a file can write to it")
        view = memoryview(data)
        view = view.cast("B") if view.c_contiguous and view.nbytes else memoryview(view.tobytes())
        with self._abandoned_on_failure():
            limit, what = (_large.PLAIN_BYTES_MAX, "one append") if self.mode == "ab" else (_large.VALUE_BYTES_MAX, "a file")
            if self._sent + len(self._buffer) + len(view) > limit:
                raise failure(errno.EFBIG, self.path, f"{what} can have at most {limit} bytes")
            for start in range(0, len(view), _large.PART_BYTES):
                self._buffer += view[start:start + _large.PART_BYTES]
                if self._upload is None and len(self._buffer) > _large.PLAIN_BYTES_MAX:
                    self._upload = _large.Upload(self._client._transport, self._key)
                while self._upload is not None and len(self._buffer) >= _large.PART_BYTES:
                    self._upload.send(bytes(memoryview(self._buffer)[:_large.PART_BYTES]))
                    del self._buffer[:_large.PART_BYTES]
                    self._sent += _large.PART_BYTES
        return len(view)

    @contextlib.contextmanager
    def _abandoned_on_failure(self) -> Iterator[None]:
        try:
            with translated(self.path):
                yield
        except BaseException as error:
            self._failure = error
            self.discard()
            raise

    def _put(self, value: bytes) -> None:
        put = Put(self._key, value, self._content_type, if_absent=self.mode != "wb", labels=self._labels)
        self._client._write("PUT", put, None, query=None if self._upload is None else self._upload.query)

    def _append(self, value: bytes) -> None:
        """Other clients may create or delete the file meanwhile."""
        while True:
            if self._extends:
                with contextlib.suppress(NotFound):
                    if value or self._new_labels is not None:
                        self._client.patch(self._key, value, "append", labels=self._new_labels)
                    return
            with contextlib.suppress(ConditionFailed):
                self._put(value)
                return
            self._extends = True

    def commit(self) -> None:
        """Commits what has been written, and ends the writing."""
        if self._failure is not None:
            raise failure(errno.EIO, self.path, "nothing was written, because an earlier write failed") from self._failure
        if self._pending and self._process == os.getpid():
            with self._abandoned_on_failure():
                value, self._buffer = bytes(self._buffer), bytearray()
                (self._append if self.mode == "ab" else self._put)(value)
            self._pending, self._upload, self._sent = False, None, self._sent + len(value)

    def discard(self) -> None:
        """Drops what has been written."""
        upload, self._upload, self._pending, self._buffer = self._upload, None, False, bytearray()
        if upload is not None and self._process == os.getpid():
            upload.abort(None if self._failure is None else self._failure.__cause__)

    def close(self) -> None:
        if self.closed:
            return
        try:
            if _failing_blocks() - self._failing_at_open:
                if self._pending and (error := sys.exc_info()[1]) is not None:
                    add_note(error, f"sluice://{self.path} was not written")
                self.discard()
            elif self.autocommit:
                self.commit()
        finally:
            super().close()

    def __del__(self) -> None:
        """Unlike that of IOBase, this one lets Python print a failure."""
        if self._pending:
            self.close()
