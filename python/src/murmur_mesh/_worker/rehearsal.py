"""Tries a faster way of computing a pass beside the one in use. No such way is trusted before it has passed."""

import logging
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import PurePath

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
        return relative_difference(self.found.gradient, self.usual.gradient)

    @property
    def is_same(self) -> bool:
        limit = TOLERANCES[self.usual.gradient.dtype]
        # A loss near zero has the rounding of its logits, which are not near zero.
        has_loss = abs(self.found.loss - self.usual.loss) <= limit / 10 * max(1, abs(self.usual.loss))
        return has_loss and self.difference <= limit

    @property
    def passes(self) -> bool:
        return self.is_same and self.found.seconds < self.usual.seconds

    def __str__(self) -> str:
        loss = abs(self.found.loss - self.usual.loss) / max(1, abs(self.usual.loss))
        times = f"{1000 * self.found.seconds:.2f} ms against {1000 * self.usual.seconds:.2f} without it"
        return f"the loss differs by {loss:.0e} and the gradient by {self.difference:.0e}; {times}"


def relative_difference(found: Tensor, usual: Tensor) -> float:
    return float((found.float() - usual.float()).norm() / usual.float().norm().clamp(min=1e-30))


def centred(logits: Tensor) -> Tensor:
    """Takes away what a token's logits have in common, which means nothing and would hide a difference."""
    return logits - logits.mean(1, keepdim=True)


def log_failure(way: str, cause: Exception | Rehearsal | str) -> None:
    """Tells murmur's debug log why a way is not used. People share that log, so an error's text stays out of it."""
    if isinstance(cause, Exception):
        place = traceback.extract_tb(cause.__traceback__)[-1]
        cause = f"{type(cause).__name__} at {PurePath(place.filename).name}:{place.lineno}"
    logging.getLogger(__package__).info("the %s pass: %s", way, str(cause))
