"""Makes the sources in package.c importable."""

from __future__ import annotations

import sys

from _sluice_lambda import _package_source  # type: ignore[import-not-found]

TYPE_CHECKING = False  # the typing module is slow to import
if TYPE_CHECKING:
    from typing import Any


class _BuiltInPackage:
    """Imports the runtime's copy of `sluice`. It is the last finder, so an installed package of that name wins."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> Any:
        package, _, module = name.partition(".")
        if package != "sluice" or (module and path != []) or self.get_source(name) is None:
            return None
        from importlib.machinery import ModuleSpec

        return ModuleSpec(name, self, origin="built-in", is_package=self._file(name).endswith("__init__"))  # type: ignore[arg-type]

    def _file(self, name: str) -> str:
        parts = name.split(".")[1:]
        package = "/".join([*parts, "__init__"])
        return "/".join(parts) if _package_source(package) is None else package

    def get_source(self, name: str) -> Any:
        return _package_source(self._file(name))

    def create_module(self, spec: object) -> None:
        return None

    def exec_module(self, module: Any) -> None:
        name = module.__name__
        exec(compile(self.get_source(name), f"sluice/{self._file(name)}.py", "exec", dont_inherit=True), module.__dict__)


sys.meta_path.append(_BuiltInPackage())  # type: ignore[arg-type]
