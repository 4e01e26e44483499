"""Labels and label filters, as the REST API spells them."""

from __future__ import annotations

import numbers
import urllib.parse
from collections.abc import Mapping, Sequence
from typing import TypeAlias

Labels: TypeAlias = Mapping[str, str | int]
Filter: TypeAlias = Labels | str | Sequence[str]
HEADER = "Sluice-Labels"


def checked(labels: Labels) -> dict[str, str]:
    """The values as text. The gateway checks the rest."""
    if not isinstance(labels, Mapping):
        raise TypeError(f"labels must be a mapping, not {type(labels).__name__}")
    for name, value in labels.items():
        if not isinstance(name, str) or isinstance(value, bool) or not isinstance(value, str | numbers.Integral):
            raise TypeError(f"a label's name is a str, and its value a str or an int, not {name!r}: {value!r}")
        if not name or name != urllib.parse.quote(name):
            raise ValueError(f"a label's name is 1 to 63 ASCII letters, digits and . _ - /, not {name!r}")
    return {name: f"{value}" for name, value in labels.items()}


def headers(labels: Labels | None) -> dict[str, str]:
    pairs = [] if labels is None else [f"{name}={urllib.parse.quote(value)}" for name, value in checked(labels).items()]
    return {HEADER: ",".join(pairs)} if pairs else {}


def from_header(header: str | None) -> dict[str, str]:
    pairs = (pair.strip().partition("=") for pair in header.split(",")) if header else ()
    return {name: urllib.parse.unquote(value) for name, _, value in pairs}


def requirements(wanted: Filter | None) -> list[str] | None:
    """The values of the parameter `label`."""
    if isinstance(wanted, Mapping):
        return [f"{name}={value}" for name, value in checked(wanted).items()] or None
    return [wanted] if isinstance(wanted, str) else [*(wanted or ())] or None
