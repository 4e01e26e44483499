"""Compares the results of two runs of a network."""

import dataclasses
import math


def agree(a: object, b: object, tolerance: float = 1e-5) -> bool:
    """Threads and processors add a network's float32 numbers in different orders, which changes their last digits."""
    if isinstance(a, float) and isinstance(b, float):
        return math.isclose(a, b, abs_tol=tolerance)
    if dataclasses.is_dataclass(a) and type(a) is type(b):
        return agree(vars(a), vars(b), tolerance)
    if isinstance(a, dict) and isinstance(b, dict):
        return a.keys() == b.keys() and all(agree(a[key], b[key], tolerance) for key in a)
    if isinstance(a, list | tuple) and isinstance(b, list | tuple):
        return len(a) == len(b) and all(agree(x, y, tolerance) for x, y in zip(a, b, strict=True))
    return a == b
