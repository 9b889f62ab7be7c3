"""Tells a skipped update from gradient accumulation. In both cases a loop reports a batch without an optimizer step."""

import math
from collections.abc import Iterable

import torch
from torch import Tensor

from .._base.errors import warn
from .._tensors.ranks import Site
from .._tensors.sharding import local
from .._tensors.transfer import Number
from .optimizer import WatchedOptimizer

# Skipped updates in a row that loss scaling does not explain: it halves a scale of 2^16 with each.
LONG_SERIES = 20
KEEPS_SKIPPING = (
    "The loop has skipped {} updates in a row, so this site learns nothing: its loss or gradients keep overflowing or "
    "are NaN. Try bfloat16 or a lower learning rate, and check the data"
)


class Skips:
    """A skipped update counts as a step, because the loop's schedule and its number of batches count it too."""

    def __init__(self, optimizer: WatchedOptimizer, site: Site) -> None:
        self._optimizer, self._site = optimizer, site
        self.in_a_row = 0
        self._rate: Number = math.nan
        self._has_warned = False

    def is_found(self, *, batches: int, usual: int | None, loss: Number) -> bool:
        """Whether a loop that has not stepped its optimizer has given up the present update. All ranks call this.

        `batches` have been reported since the last step, with the summed `loss`. A step has taken `usual` ones so far.
        """
        optimizer = self._optimizer
        # All-reduce steps the optimizer even after an overflow, and Opacus leaves out steps in order to accumulate.
        if optimizer.average or optimizer.noisy:
            return False
        if optimizer.overflows:
            return True
        # A script's own test, as for a finite loss, shows only in what it leaves behind when the step was due.
        if batches < (usual or 1) or (usual is None and optimizer.partitioned):
            return False
        return self._site.sum(self._has_given_up(float(loss), is_first=usual is None))[0] > 0

    def end_step(self) -> None:
        self._optimizer.overflows = 0
        self._rate = self._optimizer.learning_rate

    def count(self, *, is_skipped: bool) -> None:
        """Called for each step, once it is known whether it was skipped."""
        self.in_a_row = self.in_a_row + 1 if is_skipped else 0
        if self.in_a_row >= LONG_SERIES and not self._has_warned:
            self._has_warned = True
            warn(KEEPS_SKIPPING.format(self.in_a_row))

    def _has_given_up(self, loss: float, *, is_first: bool) -> bool:
        optimizer = self._optimizer
        if is_first and math.isfinite(loss):
            return False
        size = _largest(local(value.grad) for value in optimizer.updated if value.grad is not None)
        if size == 0:
            # With a finite loss the batch may have served something else, unless the loop's schedule has counted it.
            return not math.isfinite(loss) or abs(float(optimizer.learning_rate) - float(self._rate)) > 0
        # GradScaler will still decide about gradients that have overflowed.
        return not (is_first or optimizer.has_scaler or math.isfinite(size))


def _largest(gradients: Iterable[Tensor]) -> float:
    """The largest magnitude, which is NaN if any value is, with one wait for the device."""
    dense = (each.coalesce().values() if each.is_sparse else each for each in gradients)
    sizes = [torch.linalg.vector_norm(each, math.inf).float() for each in dense if each.numel()]
    return float(torch.stack([each.to(sizes[0].device) for each in sizes]).max()) if sizes else 0
