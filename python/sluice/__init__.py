"""Client for the Sluice object store, with time tensors and queries. The manual is docs/reference/python.md."""

import importlib
from typing import TYPE_CHECKING

from . import _register
from ._errors import (
    Busy,
    CallFailed,
    ConditionFailed,
    Conflict,
    Deleted,
    Error,
    Forbidden,
    Gone,
    InputWarning,
    Invalid,
    NotFound,
    OutcomeUnknown,
    QuotaExceeded,
    StorageFull,
    TooLarge,
    Unauthenticated,
    Unavailable,
    Unprocessable,
)
from ._values import decode, encode

__version__ = "0.8.0"
__all__ = [
    "Aligned", "AsyncClient", "AsyncWatch", "BulkResult", "Busy", "CallFailed", "Client", "ConditionFailed", "Conflict", "Delete", "Deleted", "Error",
    "Forbidden", "Gone", "Group", "InputWarning", "Invalid", "Listing", "NotFound", "Object", "OutcomeUnknown", "Patch", "Put",
    "Query", "QuotaExceeded", "Resampler", "Row", "Signal", "Snapshot", "StorageFull", "Tensor", "TooLarge", "Unauthenticated", "Unavailable",
    "Unprocessable", "Watch", "align", "decode", "encode",
]

_register.with_fsspec()

if TYPE_CHECKING:
    from ._align import Aligned, align
    from ._async import AsyncClient, AsyncWatch
    from ._bulk import BulkResult
    from ._client import Client
    from ._objects import Listing, Object, Snapshot
    from ._query import Group, Query, Row
    from ._resample import Resampler
    from ._tensor import Tensor
    from ._watch import Watch
    from ._writes import Delete, Patch, Put
    from .signals._join import Signal
else:
    # Each sandbox of a lambda imports this package from its source, and most of them only encode and decode.
    _MODULES = {"._align": "Aligned align", "._async": "AsyncClient AsyncWatch", "._bulk": "BulkResult", "._client": "Client",
                "._objects": "Listing Object Snapshot", "._query": "Group Query Row", "._resample": "Resampler", "._tensor": "Tensor",
                "._watch": "Watch", "._writes": "Delete Patch Put", ".signals._join": "Signal"}
    _ON_DEMAND = {name: module for module, names in _MODULES.items() for name in names.split()}

    def __getattr__(name: str) -> object:
        if name not in _ON_DEMAND:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        globals()[name] = found = getattr(importlib.import_module(_ON_DEMAND[name], __name__), name)
        return found

    def __dir__() -> list[str]:
        return [*{*globals(), *_ON_DEMAND}]
