"""Keys as a tree of files, folders and links, by the conventions of the mount."""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import functools
import posixpath
import re
from collections.abc import Iterator
from typing import Any

from .._client import Client
from .._errors import ConditionFailed, Forbidden, NotFound
from .._objects import Listing, Object
from . import _paths
from ._paths import OBJECT, failure, translated

FOLDER, LINK = "inode/directory", "inode/symlink"
LINKS_MAX = 40
TARGET_BYTES_MAX = 4096
Info = dict[str, Any]


def is_a(kind: str, found: Object | None) -> bool:
    return found is not None and found.content_type == kind


@dataclasses.dataclass
class Entry:
    """A name in a listing. A folder's object, if it has one, has the type FOLDER."""

    path: str
    object: Object | None
    folder: bool = False

    def info(self) -> Info:
        info: Info = {"name": self.path, "type": "directory" if self.folder else "file", "size": 0, "islink": False}
        if (found := self.object) is None:
            return info
        mtime = found.labels.get("fs.mtime", "")
        current = found.labels.get("fs.size") == str(found.size) and re.fullmatch(r"-?[0-9]{1,11}(\.[0-9]+)?", mtime)
        info["mtime"] = float(mtime) if current else found.time_ns / 1e9
        if not self.folder:
            info.update(size=found.size, version=found.version, etag=found.etag, time=found.time, content_type=found.content_type,
                        content_encoding=found.content_encoding, labels=found.labels)
        if is_a(LINK, found):
            info.update(type="link", islink=True)
        return info


class Node:
    """What the store has at a path without links. It asks only for what the caller looks at."""

    def __init__(self, tree: Tree, path: str, version: int | None = None) -> None:
        self.tree, self.path, self.key, self.version = tree, path, _paths.to_key(path), version
        self.explicit = _paths.name(path) == OBJECT
        self.refusal: Forbidden | None = None
        """Why the object could not be read."""

    @functools.cached_property
    def object(self) -> Object | None:
        if not self.key:
            return None
        try:
            return self.tree.client.head(self.key, version=self.version, at=None if self.version else self.tree.at)
        except NotFound:
            return None
        except Forbidden as error:
            self.refusal = error
            return None

    @functools.cached_property
    def has_children(self) -> bool:
        if not self.key:
            return True
        try:
            # A token for "farm/" has no right to the key "farm". For it, that folder always exists, as the top one does.
            return self.listing(limit=1) is not None or (not self.explicit and self.object is None and self.refusal is not None)
        except Forbidden:
            return False

    def listing(self, **options: Any) -> Listing | None:
        """None if it is empty."""
        if self.explicit or len(self.key.encode()) + len("/x") > _paths.KEY_BYTES_MAX:
            return None
        found = self.tree.client.list(self.key and self.key + "/", at=self.tree.at, **options)
        return found if found or found.prefixes else None

    @property
    def folder(self) -> bool:
        return not self.explicit and (is_a(FOLDER, self.object) or self.has_children)

    @property
    def file(self) -> Object | None:
        """The object that `open` reads, even if the key is also a prefix."""
        return None if is_a(FOLDER, self.object) else self.object

    def missing(self, path: str) -> OSError:
        if self.refusal is None:
            return failure(errno.ENOENT, path, self.version and f"the file has no version {self.version}" or None)
        error = failure(errno.EACCES, path, "the token does not allow reading this")
        error.__cause__ = self.refusal
        return error

    def entry(self, path: str) -> Entry:
        if not (self.version and self.file) and self.folder:
            return Entry(path, None if self.file else self.object, folder=True)
        if self.file is None:
            raise self.missing(path)
        return Entry(path, self.file)


class Tree:
    def __init__(self, client: Client, at: int | None) -> None:
        self.client, self.at = client, at

    def target(self, link: Object) -> str:
        if link.size > TARGET_BYTES_MAX:
            raise failure(errno.ENAMETOOLONG, link.key, f"the link's target has {link.size} bytes; the limit is {TARGET_BYTES_MAX}")
        return (self.client.get(link.key, version=link.version).value or b"").decode(errors="surrogateescape")

    def _link_above(self, node: Node) -> Node | None:
        """The link among the parents of a path at which there is nothing."""
        path = node.path
        while path := _paths.parent(path):
            above = Node(self, path)
            if above.has_children:
                break
            if above.object is not None:
                return above if is_a(LINK, above.object) else None
        return None

    def locate(self, path: str, *, follow: bool = True, version: int | None = None) -> Node:
        """Resolves the links in a path; the last segment only with `follow`."""
        real = path
        with translated(path):
            for _ in range(LINKS_MAX):
                node = Node(self, real)
                if node.object is None:
                    link = None if node.has_children else self._link_above(node)
                else:
                    link = node if follow and is_a(LINK, node.object) and not node.has_children else None
                if link is None or link.object is None:
                    return node if version is None else Node(self, real, version)
                target = self.target(link.object)
                resolved = posixpath.normpath(posixpath.join(_paths.parent(link.path), target))
                if resolved.partition("/")[0] in ("", ".."):
                    raise failure(errno.ENOENT, path, f"the link {link.path} points to {target}, outside the store")
                real = _paths.normalized(resolved + real[len(link.path):])
        raise failure(errno.ELOOP, path)

    def file(self, path: str, version: int | None = None) -> Object:
        node = self.locate(path, version=version)
        with translated(path):
            if node.file is None:
                raise failure(errno.EISDIR, path) if node.folder else node.missing(path)
        return node.file

    def below(self, node: Node, path: str, depth: int | None) -> list[Entry]:
        """The contents of a folder, which is shown as `path`, down to a depth. Folders precede their contents."""
        with translated(path):
            listing = node.listing(delimiter=None if depth is None else "/")
            entries = {each.path: each for each in _entries(listing, len(node.key) + bool(node.key), path, depth is None)} if listing is not None else {}
            if entries and node.file is not None:
                entries[_paths.join(path, OBJECT)] = Entry(_paths.join(path, OBJECT), node.file)
        found = [*entries.values()]
        if depth is not None and depth > 1:
            for each in entries.values():
                if each.folder:
                    found += self.below(Node(self, _paths.join(node.path, _paths.name(each.path))), each.path, depth - 1)
        return sorted(found, key=lambda each: each.path)

    def listed(self, entry: Entry) -> Info:
        """A link to a file looks like that file. Other links keep the type "link", so that nothing descends into them."""
        info = entry.info()
        if info["islink"] and entry.object is not None:
            with translated(entry.path):
                info["destination"] = self.target(entry.object)
            try:
                info.update(Entry(entry.path, self.file(entry.path)).info(), islink=True)
            except OSError as error:
                if error.errno == errno.EIO:
                    raise
        return info

    def make_folder(self, node: Node, labels: dict[str, str] | None = None) -> bool:
        """False if the key has an object already."""
        with translated(node.path), contextlib.suppress(ConditionFailed):
            self.client.put(node.key, b"", FOLDER, if_absent=True, labels=labels)
            return True
        return False


def _entries(listing: Listing, skipped: int, base: str, recursive: bool) -> Iterator[Entry]:
    """Of two entries with one path, the later one counts."""
    objects = {_paths.from_key(each.key[skipped:]): each for each in listing}
    folders = {_paths.from_key(each[skipped:-1]) for each in listing.prefixes}
    for path in objects:
        while (path := _paths.parent(path)) and path not in folders:
            folders.add(path)
    for path in folders:
        yield Entry(_paths.join(base, path), None, folder=True)
    for path, found in objects.items():
        if is_a(FOLDER, found) or path not in folders:
            yield Entry(_paths.join(base, path), found, folder=is_a(FOLDER, found))
        elif recursive:
            yield Entry(_paths.join(base, f"{path}/{OBJECT}"), found)
