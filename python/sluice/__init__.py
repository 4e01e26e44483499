"""Client for the Sluice object store, with time tensors and queries. The manual is docs/reference/python.md."""

import importlib
from typing import TYPE_CHECKING

from . import _register
from ._align import Aligned, align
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
from ._objects import Listing, Object, Snapshot
from ._query import Group, Query, Row
from ._resample import Resampler
from ._tensor import Tensor
from ._values import decode, encode
from ._writes import Delete, Patch, Put
from .signals._join import Signal

__version__ = "0.8.0"
__all__ = [
    "Aligned", "AsyncClient", "AsyncWatch", "BulkResult", "Busy", "CallFailed", "Client", "ConditionFailed", "Conflict", "Delete", "Deleted", "Error",
    "Forbidden", "Gone", "Group", "InputWarning", "Invalid", "Listing", "NotFound", "Object", "OutcomeUnknown", "Patch", "Put",
    "Query", "QuotaExceeded", "Resampler", "Row", "Signal", "Snapshot", "StorageFull", "Tensor", "TooLarge", "Unauthenticated", "Unavailable",
    "Unprocessable", "Watch", "align", "decode", "encode",
]

_register.with_fsspec()

if TYPE_CHECKING:
    from ._async import AsyncClient, AsyncWatch
    from ._bulk import BulkResult
    from ._client import Client
    from ._watch import Watch
else:
    # Lambdas import this package too, and should not have to load http, ssl and asyncio.
    _ON_DEMAND = {"Client": "._client", "Watch": "._watch", "AsyncClient": "._async", "AsyncWatch": "._async", "BulkResult": "._bulk"}

    def __getattr__(name: str) -> object:
        if name not in _ON_DEMAND:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(importlib.import_module(_ON_DEMAND[name], __name__), name)
