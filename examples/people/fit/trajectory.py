"""Fits x and y as polynomials of time, by least squares."""

from dataclasses import dataclass
from typing import Any

import numpy
from numpy.polynomial import polynomial
from numpy.typing import NDArray

DEGREE_MAX = 3


@dataclass
class Trajectory:
    coefficients: list[list[float]]
    """[x, y] for each power of the time, in seconds from the last position: first position, then velocity."""
    seconds: float
    """The fit covers the times from -seconds to 0."""
    positions: int
    error: float
    """The root mean square distance of the positions from the curve, in pixels."""

    def at(self, seconds: NDArray[Any]) -> NDArray[Any]:
        return polynomial.polyval(seconds, self.coefficients).T


def fit(times: NDArray[numpy.datetime64], positions: NDArray[Any]) -> Trajectory:
    """With few positions the degree is lower, so that the curve does not follow the detector's noise."""
    seconds = (times - times[-1]) / numpy.timedelta64(1, "s")
    coefficients = polynomial.polyfit(seconds, positions, min(DEGREE_MAX, len(numpy.unique(seconds)) // 2))
    misses = numpy.linalg.norm(polynomial.polyval(seconds, coefficients).T - positions, axis=1)
    return Trajectory(coefficients.tolist(), float(abs(seconds[0])), len(seconds), float(numpy.sqrt(numpy.mean(misses**2))))
