"""Names animals by comparing their embeddings with those of the herd's portraits."""

from typing import Any

import numpy
from numpy.typing import NDArray

Embedding = NDArray[numpy.float32]


def match(seen: list[Embedding], herd: dict[str, Embedding], similarity_min: float) -> list[dict[str, Any]]:
    """A name and a similarity for each animal seen, or None for both. A name goes only to its best match."""
    pairs = [(float(embedding @ portrait), index, name)
             for index, embedding in enumerate(seen) for name, portrait in herd.items()]
    matches: list[dict[str, Any]] = [{"name": None, "similarity": None} for _ in seen]
    taken = set()
    for similarity, index, name in sorted(pairs, reverse=True):
        if similarity >= similarity_min and matches[index]["name"] is None and name not in taken:
            matches[index] = {"name": name, "similarity": similarity}
            taken.add(name)
    return matches
