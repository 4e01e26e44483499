"""Several tensors on one time axis."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, overload

from . import _time
from ._source import Cut
from ._tensor import Tensor
from ._timeline import Rows
from ._values import need

if TYPE_CHECKING:
    from numpy.typing import NDArray


def align(tensors: Mapping[str, Tensor], *, tolerance: _time.Duration | None = None) -> Aligned:
    """Each row shows every tensor as of one time, unless that version is older than `tolerance`.

    The times are those of the first tensor's rows, or of a slice with a step. All tensors read at the first one's
    commit timestamp, except those with an `at` of their own."""
    if not isinstance(tensors, Mapping) or not tensors or not all(isinstance(each, Tensor) for each in tensors.values()):
        raise TypeError("align takes a dict of one or more tensors")
    return Aligned(dict(tensors), next(iter(tensors.values())), _time.tolerance_ns(tolerance))


class Aligned:
    """Index it with a slice of times, with one time for a dict of frames, or with a name for that tensor."""

    def __init__(self, tensors: dict[str, Tensor], axis: Tensor, tolerance_ns: int | None) -> None:
        self._tensors, self._axis, self._tolerance_ns = tensors, axis, tolerance_ns
        self._known: dict[str, Tensor] | None = None

    def _follow(self, tensor: Tensor, axis: Tensor, *, leads: bool) -> Tensor:
        def plan(cut: Cut) -> Rows:
            # The first tensor keeps its own rows, of which several can have the same time.
            rows = axis._rows() if leads else tensor._as_of(axis._rows().times, cut)
            return rows.fresh(tensor._timeline.clock, self._tolerance_ns)

        return tensor._view(plan, tensor._own_cut().adopt(axis._cut))

    def _columns(self) -> dict[str, Tensor]:
        if self._known is not None:
            return self._known
        axis = self._axis[:] if self._axis._cut is None else self._axis
        columns = {name: self._follow(tensor, axis, leads=i == 0) for i, (name, tensor) in enumerate(self._tensors.items())}
        if axis is self._axis:
            self._known = columns
        return columns

    @overload
    def __getitem__(self, index: slice) -> Aligned: ...
    @overload
    def __getitem__(self, index: object) -> Any: ...
    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, str) and not _time.is_text(index):
            return self._columns()[index]
        if isinstance(index, slice):
            return Aligned(self._tensors, self._axis[index], self._tolerance_ns)
        return next(iter(Aligned(self._tensors, self._axis.at([index]), self._tolerance_ns)))

    def __len__(self) -> int:
        return len(self._axis)

    @property
    def times(self) -> NDArray[Any]:
        """The rows' times as datetime64[ns], in UTC."""
        return self._axis.times

    def __iter__(self) -> Iterator[dict[str, Any]]:
        columns = self._columns()
        return (dict(zip(columns, frames, strict=True)) for frames in zip(*columns.values(), strict=True))

    def numpy(self, *, fill: Any = None) -> dict[str, NDArray[Any]]:
        return {name: tensor.numpy(fill=fill) for name, tensor in self._columns().items()}

    def torch(self, *, fill: Any = None) -> dict[str, Any]:
        return {name: tensor.torch(fill=fill) for name, tensor in self._columns().items()}

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """For DuckDB, Polars and PyArrow. The columns are `time`, and `name` or `name.member` for each tensor."""
        from .arrow import _batches

        return _batches.export_tensors(self, self._axis, self._columns())

    def pandas(self) -> Any:
        """A DataFrame indexed by time. A tensor of JSON objects or vectors has the columns `name.member`."""
        parts = [(name, tensor.pandas()) for name, tensor in self._columns().items()]
        tables = [part.to_frame(name) if part.ndim == 1 else part.add_prefix(f"{name}.") for name, part in parts]
        return need("pandas").concat([table.reset_index(drop=True) for table in tables], axis=1).set_index(tables[0].index)
