"""Tensors to and from Debian's torch. `make test-libraries` installs it and runs this file."""

import numpy
import sluice
import torch


def test_torch(store, key):
    for i in range(2):
        store.put(f"{key}/own", torch.full((2, 3), float(i), requires_grad=True).T, event_time=i + 1)
        store.put(f"{key}/big-endian", numpy.array([i], ">i2"), event_time=i + 1)
    both = sluice.align({name: store.tensor(f"{key}/{name}", clock="event") for name in ("own", "big-endian")}).torch()
    assert torch.equal(both["own"], torch.stack([torch.zeros(3, 2), torch.ones(3, 2)]))
    assert torch.equal(both["big-endian"], torch.tensor([[0], [1]], dtype=torch.int16))
