"""Tries a faster way of computing a pass beside the one in use. No such way is trusted before it has passed."""

import time
from collections.abc import Callable
from dataclasses import dataclass

import torch
from torch import Tensor

TOLERANCES = {torch.float32: 1e-3, torch.float16: 0.02, torch.bfloat16: 0.1}
"""The relative difference of two gradients that rounding explains. Losses may differ by a tenth of it."""

HOST_LIMITS = 0.05
"""The host is the limit if it waits for the device during less than this share of a pass."""


@dataclass(frozen=True)
class Outcome:
    loss: float
    gradient: Tensor
    seconds: float
    host_limits: bool
    """Whether the device had almost finished by the time the host had queued everything."""


def observe(compute: Callable[[], object], loss: Tensor, gradient: Tensor) -> Outcome:
    """Times a pass that overwrites `loss` and `gradient`."""
    # A pass that writes nothing must not be credited with the results of the last.
    gradient.fill_(torch.nan)
    loss.fill_(torch.nan).item()
    began = time.perf_counter()
    compute()
    queued = time.perf_counter()
    value = loss.item()
    ended = time.perf_counter()
    return Outcome(value, gradient.clone(), ended - began, ended - queued < HOST_LIMITS * (ended - began))


@dataclass(frozen=True)
class Rehearsal:
    usual: Outcome
    found: Outcome

    @property
    def difference(self) -> float:
        usual = self.usual.gradient.float()
        return float((self.found.gradient - usual).norm() / usual.norm().clamp(min=1e-30))

    @property
    def is_same(self) -> bool:
        limit = TOLERANCES[self.usual.gradient.dtype]
        # A loss near zero has the rounding of its logits, which are not near zero.
        has_loss = abs(self.found.loss - self.usual.loss) <= limit / 10 * max(1, abs(self.usual.loss))
        return has_loss and self.difference <= limit

    @property
    def passes(self) -> bool:
        return self.is_same and self.found.seconds < self.usual.seconds
