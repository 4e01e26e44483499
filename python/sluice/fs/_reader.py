"""A file that is open for reading: ranges of one version."""

from __future__ import annotations

import errno
from typing import Any

from fsspec.spec import AbstractBufferedFile

from .. import _http
from .._client import Client
from .._errors import Error, NotFound
from .._objects import Object
from ._paths import failure, translated
from ._tree import Entry

REQUEST_BYTES = 16 << 20  # a broken connection costs no more than this
LINE_BYTES = 1024


def read_range(client: Client, path: str, found: Object, start: int, end: int) -> bytes:
    def fetch(first: int, size: int) -> bytes:
        def read(response: _http.Response) -> bytes:
            if response.headers["ETag"] != found.etag:  # version numbers start again after a restore
                raise NotFound("the version has another ETag")
            if response.length != size:
                raise Error(f"expected a range of {size} bytes, but the response has {response.length}")
            return response.read()

        headers = {"Range": f"bytes={first}-{first + size - 1}"}
        return client._transport.call(_http.Request("GET", _http.path("objects", found.key), {"version": found.version}, headers), read)

    end = min(end, found.size)
    with translated(path):
        try:
            return b"".join(fetch(first, min(REQUEST_BYTES, end - first)) for first in range(start, end, REQUEST_BYTES))
        except NotFound as error:
            raise failure(errno.ESTALE, path, f"version {found.version}, which was being read, is no longer kept") from error


class Reader(AbstractBufferedFile):  # type: ignore[misc]
    def __init__(self, fs: Any, path: str, found: Object, options: dict[str, Any], position: int = 0) -> None:
        self._found, self._options = found, options
        self.details = Entry(path, found).info()
        super().__init__(fs, path, "rb", **options)
        self.seek(position)

    def __reduce__(self) -> tuple[Any, ...]:
        return Reader, (self.fs, self.path, self._found, self._options, self.tell())

    def _fetch_range(self, start: int, end: int) -> bytes:
        return read_range(self.fs.client, self.path, self._found, start, end)

    def readline(self, size: int | None = -1) -> bytes:
        """fsspec's own copies a whole block for each line, and takes no size."""
        left, pieces = self.size if size is None or size < 0 else size, []
        while left > 0:
            cached = (getattr(self.cache, "end", None) or 0) - self.loc  # reading past it would drop the next line's start
            piece = self.read(min(left, min(cached, LINE_BYTES) if cached > 0 else LINE_BYTES))
            line, newline, rest = piece.partition(b"\n")
            self.loc -= len(rest)
            pieces.append(line + newline)
            left = 0 if newline or not piece else left - len(piece)
        return b"".join(pieces)
