"""Gives the leading singular vectors of each block their own outer learning rate: see directions.ts."""

from collections.abc import Sequence

import torch
from torch import Tensor

from .layout import Layout


class Pairs:
    """The singular vectors that the sites agree on, as edges. Those of `guessed` blocks only start an iteration."""

    def __init__(self, layout: Layout, pairs: Tensor, guessed: Sequence[int]) -> None:
        self.edges = layout.zeros(layout.edges).index_add_(0, layout.pairs_order, pairs).unsqueeze(0)
        self.has_guesses = len(guessed) > 0
        self.is_guess: Tensor | None = None
        """For each edge, unless all blocks are alike in that."""
        if 0 < len(guessed) < sum(group.blocks for group in layout.groups if group.is_matrix):
            blocks = layout.table([index in guessed for index in range(len(layout.blocks))])
            self.is_guess = blocks.index_select(0, layout.edge_sides // 2).bool()


class Leading:
    """Takes the leading directions out of a change, in place, until `put_back`."""

    def __init__(self, layout: Layout, change: Tensor, pairs: Pairs, iterations: int, *, proposes: bool) -> None:
        self._layout, self._change = layout, change
        self._groups = [group for group in layout.groups if group.is_matrix and group.whole]
        self._matrices = [group.matrices(change, group.whole) for group in self._groups]
        self._transposed = [matrices.mT for matrices in self._matrices]
        both = layout.zeros(2, layout.edges)
        pair, products = both[:1], both[1:]
        of_pair, of_products = self._sides(pair), self._sides(products)
        if pairs.has_guesses:
            source = self._sides(pairs.edges)
            for edges, target in [(products, of_products), (pair, of_pair)] * (iterations // 2):
                self._multiply(source, target)
                self._normalize(edges[0])
                source = target
            if pairs.is_guess is not None:
                pair.copy_(pair.where(pairs.is_guess, pairs.edges))
        else:
            pair.copy_(pairs.edges)
        self._multiply(of_pair, of_products)
        self.proposed: Tensor | None = None
        if proposes:
            self._multiply(of_products, self._sides(following := layout.zeros(1, layout.edges)))
            self.proposed = self._normalize(following[0]).index_select(0, layout.pairs_order)
        # What lies along both vectors must not count twice, so the columns' products lose it.
        along = self._sums(pair[0] * products[0])
        along[1::2].zero_()
        products.addcmul_(pair, along.index_select(0, layout.edge_sides), value=-1)
        # The part to take out is a sum of two outer products, and so a product of two thin matrices.
        self._swapped = both.flip(0)
        self._factors = [
            (group.of_rows(both, group.whole).mT, group.of_columns(self._swapped)) for group in self._groups
        ]
        self._add(-1)

    def put_back(self, rates: Tensor) -> None:
        """`rates` has two factors for each tensor: on the rest, and on what was taken out."""
        layout, (rest, leading) = self._layout, rates.view(-1, 2).unbind(1)
        layout.tiles(self._change).mul_(layout.by_tile(rest))
        self._swapped.mul_(leading.index_select(0, layout.side_tensors).index_select(0, layout.edge_sides))
        self._add(1)

    def _add(self, sign: int) -> None:
        for matrices, factors in zip(self._matrices, self._factors, strict=True):
            matrices.baddbmm_(*factors, alpha=sign)

    def _sides(self, edges: Tensor) -> list[tuple[Tensor, Tensor]]:
        return [(group.of_columns(edges), group.of_rows(edges, group.whole)) for group in self._groups]

    def _multiply(self, source: list[tuple[Tensor, Tensor]], target: list[tuple[Tensor, Tensor]]) -> None:
        """With `out`, a product stays in float32 under the loop's autocast."""
        for matrices, transposed, (right, left), (columns, rows) in zip(
            self._matrices, self._transposed, source, target, strict=True
        ):
            torch.bmm(left, matrices, out=columns)
            torch.bmm(right, transposed, out=rows)

    def _sums(self, edges: Tensor) -> Tensor:
        return self._layout.zeros(2 * len(self._layout.blocks)).index_add_(0, self._layout.edge_sides, edges)

    def _normalize(self, edges: Tensor) -> Tensor:
        """A side that cannot be scaled to length 1 becomes zero."""
        scales = self._sums(edges * edges).rsqrt_().nan_to_num_(0, 0)
        return edges.mul_(scales.index_select(0, self._layout.edge_sides))
