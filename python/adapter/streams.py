"""sys.stdout and sys.stderr of Python lambdas: text streams whose lines go to the log of the lambda that wrote them.

Lambdas in the node's process share one interpreter, and so these streams. A line belongs to the lambda that is running
on the calling thread. On other threads it belongs to the innermost lambda on the call stack, or else to the lambda
that started the thread.
"""

import functools
import io
import os
import sys
import threading
import types
from collections.abc import Callable

LINE_BYTES_MAX = 1000
# The global variable of a lambda's module that holds the handle of its log.
LOG_VARIABLE = "__sluice_log__"

loaded: list[object] = []  # the handles of all loaded lambdas
_current: Callable[[], object]
_emit: Callable[[object, bytes], None]
_local = threading.local()


def _owner() -> object:
    """The handle of the log that the calling thread writes to, or None."""
    log = _current()
    frame: types.FrameType | None = sys._getframe()
    while log is None and frame is not None:
        log, frame = frame.f_globals.get(LOG_VARIABLE), frame.f_back
    if log is None:
        log = getattr(threading.current_thread(), LOG_VARIABLE, None)
    return loaded[0] if log is None and len(loaded) == 1 else log


class _Line:
    """The unfinished line of one thread. It is written at the latest when the thread exits."""

    def __init__(self) -> None:
        self.log: object = None
        self.data = b""

    def add(self, log: object, data: bytes) -> None:
        if log is not self.log:
            self.finish()
            self.log = log
        *lines, rest = (self.data + data).split(b"\n")
        self.data = b""
        for line in lines:
            self._send(self._send_overflow(line))
        self.data = self._send_overflow(rest)

    def finish(self) -> None:
        data, self.data = self.data, b""
        self._send(data)

    __del__ = finish

    def _send_overflow(self, line: bytes) -> bytes:
        """Splits an overlong line between characters, and returns its last piece."""
        start = 0
        while len(line) - start > LINE_BYTES_MAX:
            end = start + LINE_BYTES_MAX
            while end > start + LINE_BYTES_MAX - 3 and line[end] & 0xC0 == 0x80:
                end -= 1
            self._send(line[start:end])
            start = end
        return line[start:]

    def _send(self, line: bytes) -> None:
        if line and self.log is None:
            os.write(2, line + b"\n")
        elif line:
            # Each invalid byte becomes one question mark, so the line stays within its limit.
            _emit(self.log, line.decode(errors="surrogateescape").encode(errors="replace").replace(b"\0", b" "))


def _line() -> _Line:
    line: _Line = _local.__dict__.get("line") or _local.__dict__.setdefault("line", _Line())
    return line


class _Buffer(io.BufferedIOBase):
    def __init__(self, name: str) -> None:
        self.name = name
        self.mode = "wb"

    def writable(self) -> bool:
        return True

    def write(self, data: bytes) -> int:  # type: ignore[override]
        data = memoryview(data).tobytes()
        _line().add(_owner(), data)
        return len(data)

    def flush(self) -> None:
        _line().finish()

    def close(self) -> None:
        """Stays open: other lambdas use the stream, and a discarded TextIOWrapper closes its buffer."""


def flush() -> None:
    """Writes what the calling thread has left unfinished, also in streams that a lambda put in the place of ours."""
    for stream in sys.stdout, sys.stderr:
        try:
            stream.flush()
        except Exception:  # a closed or incomplete replacement must not change the result of a run
            pass
    _line().finish()


def install(current: Callable[[], object], emit: Callable[[object, bytes], None]) -> None:
    """`current` returns the log of the lambda that runs on the calling thread, or None. `emit` writes one line."""
    global _current, _emit
    _current, _emit = current, emit
    for name in "stdout", "stderr":
        stream = io.TextIOWrapper(_Buffer(f"<{name}>"), "utf-8", "backslashreplace", "\n", write_through=True)  # type: ignore[arg-type,type-var]
        stream.mode = "w"  # type: ignore[misc]
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)

    start = threading.Thread.start

    @functools.wraps(start)
    def start_with_owner(thread: threading.Thread) -> None:
        setattr(thread, LOG_VARIABLE, _owner())
        start(thread)

    threading.Thread.start = start_with_owner  # type: ignore[method-assign,assignment]
