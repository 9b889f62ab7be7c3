"""Reduces second moments to the means of rows and columns, and rescales them to the swarm's: see moment-sums.ts."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import torch
from torch import Tensor

from ..moments import Key
from .crossing import Arrays
from .layout import Layout
from .weights import flattened, paired

FindMoments = Callable[[Iterable[Key]], Mapping[Key, tuple[Tensor, float]]]
"""Returns those of the moments that the optimizer has, each with its ratio to the bias-corrected one."""


class SecondMoments:
    """A bias-corrected copy of a range's second moments, with zeros where the optimizer has none."""

    def __init__(self, layout: Layout, pieces: list[int], find: FindMoments, room: Tensor) -> None:
        self._layout, self._pieces, self._find = layout, pieces, find
        self.values = room.zero_()
        found = self._found()
        # Momentum alone travels as a multiple of its own size.
        for (index, _), (first, bias) in find((index, "first") for index in pieces if index not in found).items():
            found[index] = first.float().square().mean().expand(first.numel()), bias**2
        flats = {index: tensor.flatten() for index, (tensor, _) in found.items()}
        for section in layout.sections:
            views, own = paired(section, self.values, flats)
            if views:
                torch._foreach_copy_(views, own)
                torch._foreach_div_(views, [found[index][1] for index, _, _ in section.parts if index in found])

    def means(self) -> Tensor:
        means = self._layout.zeros(1, self._layout.edges)
        for group in self._layout.groups:
            matrices = group.matrices(self.values, group.rows)
            torch.mean(matrices, 1, out=group.of_columns(means)[:, 0])
            torch.mean(matrices, 2, out=group.of_rows(means, group.rows)[:, 0])
        return means[0].index_select(0, self._layout.sums_order)

    def mix(self, arrays: Arrays, rules: Mapping[str, Any]) -> list[Key]:
        """Turns the copy into the target, and moves the optimizer towards that. Returns what has changed."""
        layout, share = self._layout, rules["momentShare"]
        ratios, means = (
            layout.zeros(layout.edges).index_add_(0, layout.sums_order, arrays[name]).unsqueeze(0)
            for name in ("ratios", "means")
        )
        for group in layout.groups:
            scales = (group.of_rows(ratios, group.rows).mT * group.of_columns(ratios)).clamp_(max=rules["mostScaled"])
            target = group.matrices(self.values, group.rows).mul_(scales)
            target.addcmul_(group.of_rows(means, group.rows).mT, group.of_columns(means))
        found = self._found()
        with flattened({index: tensor for index, (tensor, _) in found.items()}) as flats:
            for section in layout.sections:
                targets, own = paired(section, self.values, flats)
                if targets:
                    biases = [found[index][1] for index, _, _ in section.parts if index in found]
                    torch._foreach_mul_(targets, [share * bias for bias in biases])
                    # Paged and offloading optimizers keep their moments on the host.
                    torch._foreach_add_(targets, [each.to(layout.device) for each in own], alpha=1 - share)
                    torch._foreach_copy_(own, targets)
        return [(index, "second") for index in found]

    def _found(self) -> dict[int, tuple[Tensor, float]]:
        return {index: each for (index, _), each in self._find((index, "second") for index in self._pieces).items()}
