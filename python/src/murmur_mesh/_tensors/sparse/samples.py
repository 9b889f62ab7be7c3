"""Tracks each tensor's change at the places that all sites sample: see change-sample.ts."""

import torch
from torch import Tensor

from .layout import Layout


class Samples:
    def __init__(self, layout: Layout, places: Tensor, projection: Tensor) -> None:
        self._places, self._projection = places.flatten(), projection
        # The whole change, what of it counts as delivered, what is unsent, and the latest change.
        self._all = layout.zeros(4, *places.shape)
        self._changed, self._sent, self._owed, self._fresh = self._all.flatten(1)

    def clear(self) -> None:
        self._all.zero_()

    def signs(self, change: Tensor, bits: int) -> Tensor:
        """The bits of each tensor's sketch."""
        sampled = change.index_select(0, self._places).view(-1, len(self._projection)).mul_(self._projection)
        return (sampled.view(len(sampled), -1, bits).sum(1) > 0).to(torch.uint8)

    def on_change(self, change: Tensor) -> None:
        self._changed += torch.index_select(change, 0, self._places, out=self._fresh)

    def on_unsent(self, unsent: Tensor, *, is_delivered: bool) -> None:
        """`is_delivered` says whether what has left the unsent change since the last call counts as that."""
        owed = unsent.index_select(0, self._places)
        if is_delivered:
            self._sent.add_(self._owed).sub_(owed)
        self._owed.copy_(owed)

    def sizes(self) -> Tensor:
        return self._all[2:].abs().sum(2)

    def sums(self, sizes: Tensor) -> Tensor:
        """A row for each tensor, with the fields of `SampleSums`. The last two are `sizes` of an earlier moment."""
        products = self._all[:3] * self._all[:1]
        torch.mul(self._all[2], self._all[2], out=products[2])
        return torch.cat([products.sum(2), sizes]).T
