"""fsspec's methods."""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta, timezone
from glob import has_magic
from typing import IO, Any

from fsspec.callbacks import NoOpCallback
from fsspec.spec import AbstractFileSystem
from fsspec.utils import stringify_path, tokenize

from .. import _labels, _large, _time
from .._client import DEFAULT_URL, Client
from .._errors import ConditionFailed, Forbidden, NotFound
from .._objects import Object
from . import _paths, _select
from ._paths import failure, translated
from ._reader import Reader, read_range
from ._select import Path, Paths
from ._tree import FOLDER, Entry, Info, Node, Tree, is_a
from ._writer import Writer

# fsspec, pandas and Zarr pass these to any file system.
_IGNORED_OPTIONS = {"anon", "asynchronous", "auto_mkdir", "listings_expiry_time", "loop", "max_paths", "use_listings_cache"}


@functools.lru_cache(maxsize=16)
def _shared_client(urls: tuple[str, ...], token: str, ca: str | None, timeout: float | timedelta) -> Client:
    return Client(urls, token=token, ca=ca, timeout=timeout)


class SluiceFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """Objects as files. `url`, `token`, `ca` and `timeout` are those of sluice.Client. `at` and `version` show the past."""

    protocol = "sluice"
    cachable = False  # an instance depends on the environment and the time; instances share their connections instead

    def __init__(self, url: str | Sequence[str] | None = None, *, token: str | None = None, ca: Path | None = None,
                 timeout: float | timedelta = 30, at: _time.Time | None = None, version: int | None = None, **options: Any) -> None:
        if unknown := sorted(options.keys() - _IGNORED_OPTIONS):
            raise TypeError(f"unknown storage option {unknown[0]!r}; the options are url, token, ca, timeout, at and version")
        if at is not None and version is not None:
            raise TypeError("give either at or version")
        super().__init__()
        url = (os.environ.get("SLUICE_URL") or DEFAULT_URL) if url is None else url
        self._urls = (url,) if isinstance(url, str) else tuple(url)
        self.client = _shared_client(self._urls, os.environ.get("SLUICE_TOKEN", "") if token is None else token,
                                     os.fspath(ca) if ca else os.environ.get("SLUICE_CA"), timeout)
        self._version = _checked(version)
        self._tree = Tree(self.client, None if at is None else _time.for_gateway(at, "commit", self._now))

    def _now(self) -> int:
        """The store's clock, which can be ahead of ours."""
        with translated(""):
            try:
                return self.client._source.now("")
            except Forbidden:  # a token for a prefix may still see the nodes' clocks
                nodes = self.client.request("GET", "/v1/cluster")["nodes"]
                return max((int(each["clock"]["time_ns"]) for each in nodes if "time_ns" in each.get("clock", {})), default=time.time_ns())

    @property
    def storage_options(self) -> dict[str, Any]:
        """What a pickle holds. A relative time must stay the same instant in it."""
        return self._given if self._tree.at is None else {**self._given, "at": int(self._tree.at)}

    @storage_options.setter
    def storage_options(self, given: dict[str, Any]) -> None:
        self._given = given

    @property
    def _fs_token(self) -> str:
        return str(tokenize(self._urls, self._tree.at, self._version, self._given.get("token")))

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        return [cls._strip_protocol(each) for each in path] if isinstance(path, list) else _paths.normalized(stringify_path(path))

    # Metadata.

    def info(self, path: Path, version: int | None = None, **_: Any) -> Info:
        name = self._strip_protocol(path)
        node = self._tree.locate(name, version=_checked(version) or self._version)
        with translated(name):
            return node.entry(name).info()

    def _type(self, path: Path, follow: bool = True) -> str | None:
        """fsspec's own `exists` would report an outage as a missing file."""
        name = self._strip_protocol(path)
        try:
            with translated(name):
                return str(self._tree.locate(name, follow=follow, version=self._version).entry(name).info()["type"])
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.EINVAL, errno.ENAMETOOLONG, errno.ELOOP):
                raise
            return None

    def exists(self, path: Path, **_: Any) -> bool:
        return self._type(path) is not None

    def lexists(self, path: Path, **_: Any) -> bool:
        return self._type(path, follow=False) is not None

    def isdir(self, path: Path) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: Path) -> bool:
        return self._type(path) == "file"

    def modified(self, path: Path) -> datetime:
        if (mtime := self.info(path).get("mtime")) is None:
            raise failure(errno.EISDIR, self._strip_protocol(path), "a folder that is only a prefix has no modification time")
        return datetime.fromtimestamp(mtime, timezone.utc)

    def versions(self, path: Path) -> list[Info]:
        """The retained versions of a file, oldest first, without its deletions."""
        name = self._strip_protocol(path)
        key = self._tree.locate(name).key
        with translated(name):
            found = [Entry(name, each).info() for each in self.client.history(key, end=self._tree.at, values=False)
                     if not each.deleted and not is_a(FOLDER, each)]
        if not found:
            raise failure(errno.ENOENT, name)
        return found

    # Listings.

    def _listing(self, name: str, depth: int | None) -> tuple[Entry, list[Entry]]:
        node = self._tree.locate(name)
        with translated(name):
            top = node.entry(name)
        return top, self._tree.below(node, name, depth) if top.folder else [top]

    def ls(self, path: Path, detail: bool = True, **_: Any) -> list[Any]:
        entries = self._listing(self._strip_protocol(path), 1)[1]
        return [self._tree.listed(each) if detail else each.path for each in entries]

    def find(self, path: Path, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **_: Any) -> Any:
        """Without `maxdepth` this is one listing, and so one consistent cut."""
        _select.check_depth(maxdepth)
        try:
            top, entries = self._listing(self._strip_protocol(path), maxdepth)
        except FileNotFoundError:
            return {} if detail else []
        entries = [each for each in ([top, *entries] if top.folder and top.path else entries) if withdirs or not each.folder]
        return {each.path: self._tree.listed(each) for each in entries} if detail else [each.path for each in entries]

    def walk(self, path: Path, maxdepth: int | None = None, topdown: bool = True, on_error: str | Callable[[OSError], object] | None = None,
             detail: bool = False, **_: Any) -> Iterator[tuple[str, Any, Any]]:
        """By default it omits a folder that does not exist, and raises other errors."""
        _select.check_depth(maxdepth)
        name = self._strip_protocol(path)
        try:
            found = {_paths.name(each["name"]) if each["name"] != name else "": each for each in self.ls(name)}
        except OSError as error:
            if callable(on_error):
                on_error(error)
            elif on_error == "raise" or (on_error is None and not isinstance(error, FileNotFoundError)):
                raise
            return
        kind: Any = dict if detail else list
        folders, files = (kind({each: info for each, info in found.items() if (info["type"] == "directory") == wanted}) for wanted in (True, False))
        if topdown:
            yield name, folders, files
        for each in folders if maxdepth != 1 else ():
            yield from self.walk(_paths.join(name, each), maxdepth and maxdepth - 1, topdown, on_error, detail)
        if not topdown:
            yield name, folders, files

    def glob(self, path: Path, *arguments: Any, **options: Any) -> Any:
        """fsspec 2022.11 globs each URL that it opens, and would read `a1.csv` for `a[1].csv`."""
        name = self._strip_protocol(path)
        if "*" not in name and has_magic(name) and self.isfile(name):
            return {name: self.info(name)} if options.get("detail") else [name]
        return super().glob(stringify_path(path), *arguments, **options)

    def du(self, path: Path, total: bool = True, maxdepth: int | None = None, withdirs: bool = False, **_: Any) -> Any:
        sizes = {name: info["size"] for name, info in self.find(path, maxdepth, withdirs, detail=True).items()}
        return sum(sizes.values()) if total else sizes

    def expand_path(self, path: Paths, recursive: bool = False, maxdepth: int | None = None, **_: Any) -> list[str]:
        found: set[str] = set()
        for name in self._strip_protocol(_select.listed(path)):
            if not recursive and not _select.is_pattern(self, name):
                found.add(name)
                continue
            with contextlib.suppress(FileNotFoundError):
                found.update(each.path for each in _select.select(self, name, recursive, maxdepth, follow=True)[1])
        if not found:
            raise FileNotFoundError(path)
        return sorted(found)

    # Reading.

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True, cache_options: Any = None, *,
              cache_type: str = "readahead", version: int | None = None, content_type: str | None = None,
              labels: _labels.Labels | None = None, **_: Any) -> Any:
        if mode == "rb":
            options = {"block_size": block_size, "cache_type": cache_type, "cache_options": cache_options}
            return Reader(self, path, self._tree.file(path, _checked(version) or self._version), options)
        if mode not in ("wb", "xb", "ab"):
            raise ValueError(f"the mode must be r, w, x or a, without +, not {mode!r}")
        if version is not None:
            raise failure(errno.EROFS, path, "a version cannot be changed")
        node = self._target(path, follow=mode != "xb")
        if mode == "xb" and node.file is not None:
            raise failure(errno.EEXIST, path)
        return Writer(self, path, node, mode, autocommit=autocommit, content_type=content_type, labels=labels)

    def cat_file(self, path: Path, start: int | None = None, end: int | None = None, version: int | None = None, **_: Any) -> bytes:
        name = self._strip_protocol(path)
        found = self._tree.file(name, _checked(version) or self._version)
        return read_range(self.client, name, found, *slice(start, end).indices(found.size)[:2])

    def cat(self, path: Paths, recursive: bool = False, on_error: str = "raise", **options: Any) -> Any:
        """Leaves out the folders of a recursive call, at which fsspec's own fails."""
        if recursive and (not isinstance(path, str | os.PathLike) or not self.isfile(path)):
            files = [each.path for name in self._strip_protocol(_select.listed(path))
                     for each in _select.select(self, name, True, None, follow=True)[1] if not each.folder]
            return super().cat(files, on_error=on_error, **options) if files else {}
        return super().cat(path, on_error=on_error, **options)

    def get_file(self, rpath: Path, lpath: Path | IO[bytes] | None = None, callback: Any = None, outfile: IO[bytes] | None = None,
                 version: int | None = None, **_: Any) -> None:
        """A local file is replaced only by a complete one."""
        name, target, callback = self._strip_protocol(rpath), outfile or lpath, callback or NoOpCallback()
        if target is None:
            raise TypeError("get_file takes lpath or outfile")
        try:
            found = self._tree.file(name, _checked(version) or self._version)
        except IsADirectoryError:
            if not isinstance(target, str | os.PathLike):
                raise
            os.makedirs(target, exist_ok=True)
            return
        if isinstance(target, str | os.PathLike):
            os.makedirs(os.path.dirname(target) or ".", exist_ok=True)
        callback.set_size(found.size)
        with translated(name):
            self.client.download(found.key, target, version=found.version, progress=lambda done, _: callback.absolute_update(done))

    def get(self, rpath: Paths, lpath: Paths, recursive: bool = False, callback: Any = None, maxdepth: int | None = None, **options: Any) -> None:
        callback = callback or NoOpCallback()
        if isinstance(lpath, str | os.PathLike):
            lpath = os.path.expanduser(os.fspath(lpath).removeprefix("file://"))
        pairs = _select.pairs(self, rpath, lpath, recursive, maxdepth, follow=True, is_folder=os.path.isdir)
        callback.set_size(len(pairs))
        for source, target in callback.wrap(pairs):
            if source.folder:
                os.makedirs(target, exist_ok=True)
            else:
                callback.branch(source.path, target, branched := dict(options))
                self.get_file(source.path, target, **branched)

    # Writing.

    def _writable(self, path: str) -> None:
        if self._tree.at is not None or self._version is not None:
            raise failure(errno.EROFS, path, "a file system with the option at or version is read-only")

    def _target(self, path: str, *, follow: bool) -> Node:
        """Where a file may be written."""
        self._writable(path)
        node = self._tree.locate(path, follow=follow)
        with translated(path):
            if node.file is None and node.folder:
                raise failure(errno.EISDIR, path)
        return node

    def pipe_file(self, path: Path, value: bytes, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, _write_mode(mode), **options) as file:
            file.write(value)

    def put_file(self, lpath: Path, rpath: Path, callback: Any = None, mode: str = "overwrite", **options: Any) -> None:
        if os.path.isdir(lpath):
            if not os.path.exists(os.path.join(lpath, _paths.OBJECT)):  # which takes the place of the folder's object
                self.makedirs(rpath, exist_ok=True)
            return
        callback = callback or NoOpCallback()
        options = {name: options[name] for name in ("content_type", "labels") if name in options}
        with open(lpath, "rb") as source, self.open(rpath, _write_mode(mode), **options) as target:
            callback.set_size(os.fstat(source.fileno()).st_size)
            while piece := source.read(_large.PART_BYTES):
                callback.relative_update(target.write(piece))

    def put(self, lpath: Paths, rpath: Paths, recursive: bool = False, callback: Any = None, **options: Any) -> None:
        """fsspec's own takes a local file `a[1]` for a pattern."""
        callback = callback or NoOpCallback()
        if not (isinstance(lpath, str | os.PathLike) and isinstance(rpath, str | os.PathLike) and os.path.isfile(lpath)):
            lpath, rpath = (os.fspath(each) if isinstance(each, os.PathLike) else each for each in (lpath, rpath))
            super().put(lpath, rpath, recursive=recursive, callback=callback, **options)
            return
        into = os.fspath(rpath).endswith("/") or self.isdir(rpath)
        target = _paths.join(self._strip_protocol(rpath), os.path.basename(lpath) if into else "")
        callback.set_size(1)
        callback.branch(os.fspath(lpath), target, options)
        self.put_file(lpath, target, **options)
        callback.relative_update(1)

    def touch(self, path: Path, truncate: bool = True, **options: Any) -> None:
        with self.open(path, "wb" if truncate else "ab", **options):
            pass

    def mkdir(self, path: Path, create_parents: bool = True, **_: Any) -> None:
        name = self._strip_protocol(path)
        self._writable(name)
        node = self._tree.locate(name, follow=False)
        with translated(name):
            if node.explicit or node.object is not None or node.has_children:
                raise failure(errno.EEXIST, name)
            missing, above = [], Node(self._tree, _paths.parent(node.path))
            while not above.folder and above.refusal is None:
                if above.object is not None:
                    raise failure(errno.ENOTDIR, name)
                missing.append(above)
                above = Node(self._tree, _paths.parent(above.path))
        if missing and not create_parents:
            raise failure(errno.ENOENT, name, "the parent folder does not exist")
        for each in reversed(missing):
            self._tree.make_folder(each)
        if not self._tree.make_folder(node):
            raise failure(errno.EEXIST, name)

    def makedirs(self, path: Path, exist_ok: bool = False) -> None:
        # fsspec.open calls this before every write. A file needs no folder, and watchers should see only the file.
        if exist_ok and sys._getframe(1).f_globals.get("__name__") == "fsspec.core":
            return
        try:
            self.mkdir(path)
        except FileExistsError:
            if not exist_ok or not self.isdir(path):
                raise

    # Deleting, copying and moving.

    def _delete(self, path: str, found: Object, *, if_unchanged: bool = False) -> None:
        with translated(path), contextlib.suppress(NotFound, ConditionFailed):
            self.client.delete(found.key, if_match=found if if_unchanged else None)

    def rmdir(self, path: Path) -> None:
        name = self._strip_protocol(path)
        self._writable(name)
        node = self._tree.locate(name, follow=False)
        with translated(name):
            if node.has_children:
                raise failure(errno.ENOTEMPTY, name)
        if node.object is None:
            raise node.missing(name)
        if node.file is not None:
            raise failure(errno.ENOTDIR, name)
        self._delete(name, node.object, if_unchanged=True)

    def rm_file(self, path: Path) -> None:
        name = self._strip_protocol(path)
        node = self._target(name, follow=False)
        if node.file is None:
            raise node.missing(name)
        self._delete(name, node.file)

    def rm(self, path: Paths, recursive: bool = False, maxdepth: int | None = None) -> None:
        names = self._strip_protocol(_select.listed(path))
        for name in names:
            self._writable(name)
            if not name:
                raise failure(errno.EINVAL, name, "rm does not delete the whole store; name its folders")
        if len(names) == 1 and recursive and maxdepth is None and self._type(names[0], follow=False) == "directory":
            node = self._tree.locate(names[0], follow=False)
            with translated(names[0]):
                self.client.delete_prefix(node.key + "/")
            if node.object is not None:
                self._delete(names[0], node.object)
            return
        # All are looked up first: a folder that is only a prefix vanishes with its last file.
        for base, entries in [_select.select(self, name, recursive, maxdepth, follow=False) for name in names]:
            if base is None and entries[0].folder and not recursive:
                raise failure(errno.EISDIR, entries[0].path)
            for each in reversed(entries):
                if each.object is not None and not (each.folder and maxdepth is not None):
                    self._delete(each.path, each.object)

    def _copy(self, source: Entry, target: str) -> bool:
        """False if both are the same object."""
        if source.folder:
            if source.object is not None and target:
                self._writable(target)
                node = self._tree.locate(target)
                if node.key == source.object.key:
                    return False
                if not self._tree.make_folder(node, source.object.labels) and not node.folder:
                    raise failure(errno.ENOTDIR, target)
            return True
        node, found = self._target(target, follow=False), source.object
        if found is None or node.key == found.key:
            return False
        with translated(target):
            self.client.copy(found, node.key)
        return True

    def cp_file(self, path1: Path, path2: Path, **_: Any) -> None:
        self.copy([path1], [path2])

    def _pairs(self, sources: Paths, targets: Paths, recursive: bool, maxdepth: int | None) -> list[tuple[Entry, str]]:
        pairs = _select.pairs(self, sources, targets, recursive, maxdepth, follow=False, is_folder=self.isdir)
        return [(source, self._strip_protocol(target)) for source, target in pairs]

    def copy(self, path1: Paths, path2: Paths, recursive: bool = False, maxdepth: int | None = None, on_error: str | None = None, **_: Any) -> None:
        for source, target in self._pairs(path1, path2, recursive, maxdepth):
            try:
                self._copy(source, target)
            except FileNotFoundError:
                if on_error != "ignore":
                    raise

    def mv(self, path1: Paths, path2: Paths, recursive: bool = True, maxdepth: int | None = None, **_: Any) -> None:
        if self._strip_protocol(_select.listed(path1)) == self._strip_protocol(_select.listed(path2)):
            return
        pairs = self._pairs(path1, path2, recursive, maxdepth)
        for source, target in pairs:
            if source.folder and target.startswith(source.path and source.path + "/"):
                raise failure(errno.EINVAL, target, f"cannot move {source.path} into itself")
        for source in reversed([source for source, target in pairs if self._copy(source, target)]):
            if source.object is not None:
                self._delete(source.path, source.object, if_unchanged=True)


def _checked(version: int | None) -> int | None:
    if version is not None and (not str(version).isdecimal() or int(version) < 1):
        raise ValueError(f"a version is a whole number from 1, not {version!r}")
    return None if version is None else int(version)


def _write_mode(mode: str) -> str:
    if mode not in ("overwrite", "create"):
        raise ValueError(f'mode must be "overwrite" or "create", not {mode!r}')
    return "xb" if mode == "create" else "wb"
