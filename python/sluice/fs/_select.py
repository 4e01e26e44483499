"""The files that the arguments of `get`, `copy`, `mv` and `rm` stand for, and where each one goes.

The rules are those that fsspec documents for copying. Its own code differs between releases, and takes a file named
`a[1]` for a pattern that matches `a1`."""

from __future__ import annotations

import glob
import os
import posixpath
from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from . import _paths
from ._paths import translated
from ._tree import Entry, Tree

Path: TypeAlias = str | os.PathLike[str]
Paths: TypeAlias = Path | Sequence[Path]


def listed(paths: Paths) -> list[Path]:
    return [paths] if isinstance(paths, str | os.PathLike) else [*paths]


def check_depth(maxdepth: int | None) -> None:
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")


def is_pattern(fs: Any, path: str) -> bool:
    return glob.has_magic(path) and not fs.lexists(path)


def _entries(tree: Tree, path: str, depth: int | None, follow: bool) -> list[Entry]:
    """The path's own entry, and its contents. At depth 0, a key that is also a prefix is its object."""
    node = tree.locate(path, follow=follow)
    with translated(path):
        top = Entry(path, node.file) if depth == 0 and node.file else node.entry(path)
    return [top, *tree.below(node, path, depth)] if top.folder and depth != 0 else [top]


def select(fs: Any, path: str, recursive: bool, maxdepth: int | None, *, follow: bool) -> tuple[str | None, list[Entry]]:
    """Returns the folder that all matches of a pattern are in, or None for a plain path, and the entries."""
    check_depth(maxdepth)
    depth = maxdepth if recursive else 0
    if not is_pattern(fs, path):
        return None, _entries(fs._tree, path, depth, follow)
    matches = sorted(fs.glob(path))
    if maxdepth is not None and "**" in path:
        limit = path[:path.index("**")].count("/") + maxdepth
        matches = [each for each in matches if each.count("/") < limit]
    if not matches:
        raise FileNotFoundError(f"nothing matches sluice://{path}")
    found: dict[str, Entry] = {}
    for match in matches:
        if match not in found or depth is not None:
            found.update((each.path, each) for each in _entries(fs._tree, match, depth and depth - 1, False))
    entries = [found[each] for each in sorted(found)]
    if not recursive or maxdepth is not None:
        entries = [each for each in entries if not each.folder]
    return posixpath.commonpath([each.path if len(entries) > 1 else _paths.parent(each.path) for each in entries] or [""]), entries


def pairs(fs: Any, sources: Paths, targets: Paths, recursive: bool, maxdepth: int | None, *, follow: bool,
          is_folder: Callable[[str], bool]) -> list[tuple[Entry, str]]:
    """Each source with its target. Folders precede their contents, and are left out unless all of those are in."""
    several = not isinstance(sources, str | os.PathLike)
    if not isinstance(targets, str | os.PathLike):
        if len(listed(sources)) != len(targets):
            raise ValueError(f"there are {len(listed(sources))} sources, but {len(targets)} targets")
        return [(_entries(fs._tree, fs._strip_protocol(source), 0, follow)[0], os.fspath(target))
                for source, target in zip(listed(sources), targets, strict=True)]
    target, result = os.fspath(targets), []
    into = several or target.endswith("/") or is_folder(target)
    for source in (os.fspath(each) for each in listed(sources)):
        path = fs._strip_protocol(source)
        base, entries = select(fs, path, recursive, maxdepth, follow=follow)
        if base is None:
            contents_only = entries[0].folder and source.endswith(("/", "/."))
            base = _paths.parent(path) if into and not contents_only else path
        for each in entries:
            if not each.folder or (recursive and maxdepth is None):
                below = each.path[len(base):].lstrip("/")
                result.append((each, posixpath.join(target, below) if below else target))
    return result
