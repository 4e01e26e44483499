"""Starts `python -m sluice_lambda` from the sources in the `sluice` command, so that the interpreter needs no package.

The first argument is a file descriptor with pairs of a path and its source, each NUL-terminated."""

import sys

if sys.hexversion < 0x030A0000:
    sys.exit(f"sluice lambda run: {sys.executable} is older than Python 3.10; choose another with --python")
if sys.path[:1] == [""]:  # a node does not import from the working directory either
    del sys.path[0]

import importlib.abc
import importlib.machinery
import importlib.util
import runpy


class Sources(importlib.abc.MetaPathFinder, importlib.abc.SourceLoader):
    def __init__(self, descriptor: int) -> None:
        with open(descriptor, "rb") as file:
            parts = file.read().split(b"\0")
        self._files = {parts[i].decode().replace("python/", "(built-in)/", 1): parts[i + 1] for i in range(0, len(parts) - 1, 2)}

    def get_filename(self, name: str) -> str:
        stem = "(built-in)/" + name.replace(".", "/")
        return f"{stem}.py" if f"{stem}.py" in self._files else f"{stem}/__init__.py"

    def get_data(self, path: "str | bytes") -> bytes:
        return self._files[str(path)]

    def find_spec(self, name: str, path: object = None, target: object = None) -> "importlib.machinery.ModuleSpec | None":
        return importlib.util.spec_from_loader(name, self) if self.get_filename(name) in self._files else None


sys.meta_path.insert(0, Sources(int(sys.argv.pop(1))))
runpy.run_module("sluice_lambda", run_name="__main__")
