"""Keeps small gradients from vanishing in float16. src/compute/replica/loss-scale.ts does so for built-in backends."""

from collections.abc import Callable

import torch

from . import Float16Overflow


class LossScale:
    """A step that overflows is repeated with a lower scale, so no batch is skipped."""

    def __init__(self, initial: float = 1, largest: float = 1, patience: int = 1) -> None:
        """murmur sends these. The scale doubles after `patience` steps without overflow, and without them stays 1."""
        self.scale, self._largest, self._patience = float(initial), largest, patience
        self._steps = 0

    def step(self, attempt: Callable[[float], torch.Tensor]) -> torch.Tensor:
        """`attempt` returns the gradient times the scale, then the plain loss."""
        while not (result := attempt(self.scale)).sum().isfinite():
            if self.scale <= 1 or not result[-1].isfinite():
                raise Float16Overflow
            self.scale /= 2
            self._steps = 0
        result[:-1] /= self.scale
        self._steps += 1
        if self._steps % self._patience == 0:
            self.scale = min(self._largest, 2 * self.scale)
        return result
