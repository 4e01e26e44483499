"""Makes `sluice://` known to fsspec where the package has no entry point, without importing fsspec."""

import sys


def _register() -> None:
    known = getattr(sys.modules.get("fsspec.registry"), "known_implementations", None)
    if known is not None:
        known.setdefault("sluice", {"class": "sluice.fs.SluiceFileSystem", "err": "cannot import sluice.fs, which lambdas do not have"})


class _Observer:
    """An import finder that finds nothing. fsspec imports more of its modules after its registry, and this sees them."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if name.startswith("fsspec."):
            _register()


def with_fsspec() -> None:
    _register()
    if "fsspec" not in sys.modules:
        sys.meta_path.insert(0, _Observer())
