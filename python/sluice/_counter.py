"""What each reading adds to a counter's increase. protocol/series/counter.h explains the rule."""

from __future__ import annotations

from typing import Any

from ._values import need

RESETS = ("auto", "always", "never")
LOOKBACK_ROWS = 5000  # before the last number that precedes a range, and after the range


def _near(numbers: Any, references: Any) -> Any:
    return (references > 0) & (abs(numbers - references) <= references / 10)


def _previous(values: Any) -> Any:
    """0 for the first."""
    return need("numpy").append(0.0, values)[:-1]


def _distinct(numbers: Any) -> Any:
    """The positions of the numbers that are neither 0 nor a repetition."""
    places = numbers.nonzero()[0]
    return places[numbers[places] != _previous(numbers[places])]


def _carry(before: Any, start: Any, end: Any) -> Any:
    """What each move of a register adds besides its difference."""
    numpy = need("numpy")
    rise, signed = numpy.where(before != 0, start - before, 0), (start < 0) | (end < 0)
    largest = numpy.where(signed, 2 * numpy.maximum(numpy.maximum(start, end), -1 - numpy.minimum(start, end)), start)
    reach, size = numpy.maximum(256, 4 * rise), numpy.where(largest < 2**16, 2.0**16, 2.0**32)
    fits = (start % 1 == 0) & (end % 1 == 0) & (largest < size)
    resets = (rise > 0) & (-start > reach) & (end >= 0) & (end <= -start / 10)
    wraps = (start >= 0) & numpy.where(signed, start - end > size / 2, (size - start <= reach) & (size - start + end <= size / 4))
    return numpy.select([fits & resets, fits & wraps], [start, size], 0)


def is_enough(numbers: Any, resets: str) -> bool:
    """Whether numbers before these make no difference to later ones."""
    return len(_distinct(numbers)) >= 3 if resets == "auto" else len(numbers) > 0


def judge(numbers: Any, resets: str) -> dict[str, Any]:
    """The increase, the resets and the glitches that each number adds. The last is unconfirmed if another could show it to be a glitch."""
    numpy, previous = need("numpy"), _previous(numbers)
    falls, none = numbers < previous, numpy.zeros(len(numbers), bool)
    reset, glitch, retracted, base = falls if resets == "always" else none, none, none, previous
    unconfirmed = none.copy()
    if resets == "auto":
        places = _distinct(numbers)
        distinct, known = numpy.append([0.0] * 3, numbers[places]), places.searchsorted(numpy.arange(len(numbers)))
        last, second, third = (distinct[known + age] for age in (2, 1, 0))
        jumped = (previous != 0) & (_previous(previous) != 0) & (previous != _previous(previous))
        retracts = jumped & ~_near(last, second) & _near(numbers, second) & _near(third, second)
        returns = (previous == 0) & _near(numbers, last) & ((second == 0) | _near(second, last))
        glitch = retracts | returns | (falls & ((numbers < 0) | _near(numbers, previous)))
        reset = ~glitch & (numbers > 0) & (falls | ((previous == 0) & (last > 0)))
        base = numpy.select([retracts, returns, falls & (numbers == 0)], [second, last, 0], previous)
        older, oldest = numpy.where(previous == 0, [last, second], [second, third])
        carried, carry = _carry(oldest, older, previous), _carry(older, previous, numbers)
        undoes = (carried != 0) & (abs(numbers - older) <= abs(older) / 10)
        register = ~retracts & (undoes | (carry != 0) | ((carried != 0) & (previous == 0)))
        base = numpy.where(register, previous + numpy.where(undoes, carried, -carry), base)
        glitch, reset = numpy.where(register, [undoes, ~undoes & (carry < 0)], [glitch, reset])
        retracted = numpy.append(retracts, False)[1:]
        jumps = (previous != 0) & ~_near(numbers, last) & _near(second, last)
        unconfirmed[-1:] = numpy.where(numbers == 0, (last > 0) & ((second == 0) | _near(second, last)), jumps)[-1:]
    counts = ~retracted
    counts[:1] = False
    return {"increase": numpy.where(counts, numpy.where(reset, numbers, numbers - base), 0), "resets": reset & counts, "glitches": glitch & counts,
            "unconfirmed": unconfirmed}
