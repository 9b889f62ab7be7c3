"""The numbers of a step, which a card may still be computing when the loop goes on to the next."""

import math
from collections.abc import Iterable, Sequence

import torch
from torch import Tensor

from .._tensors.transfer import Late, Number


class Measured:
    """Each method waits until the step has ended on these devices. Any thread may call them."""

    def __init__(
        self, devices: Iterable[torch.device], *, losses: Number, rate: Number, skipped: Number, norms: Sequence[Number]
    ) -> None:
        self._numbers = [losses, rate, skipped, *norms]
        late = {at: each.float() for at, each in enumerate(self._numbers) if isinstance(each, Tensor)}
        self._late = Late(late, devices)
        self.is_late = self._late.is_late

    def losses(self) -> float:
        """The sum over the step's batches."""
        return self._get()[0]

    def rate(self) -> float:
        return self._get()[1]

    def is_skipped(self) -> bool:
        return self._get()[2] > 0

    def norm(self) -> float:
        """Of all that was clipped for the last batch; NaN if nothing was."""
        norms = self._get()[3:]
        return math.hypot(*norms) if norms else math.nan

    def _get(self) -> list[float]:
        arrived = self._late.get()
        return [float(arrived.get(at, each)) for at, each in enumerate(self._numbers)]
