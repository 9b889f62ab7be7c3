"""Divides a packed pass into pieces that a device can compute at once."""

from collections.abc import Sequence
from dataclasses import dataclass

import torch


@dataclass(frozen=True)
class Piece:
    """Consecutive examples of a pass, with the `prefix` that all begin with. Their own rows follow from `start` on."""

    prefix: int
    start: int
    sizes: Sequence[int]

    @property
    def padded_tokens(self) -> int:
        """The tokens that the blocks compute, since each example becomes a row with the prefix and padding."""
        return len(self.sizes) * (self.prefix + max(self.sizes))

    @property
    def own(self) -> slice:
        return slice(self.start, self.start + sum(self.sizes))

    def of(self, rows: torch.Tensor) -> torch.Tensor:
        """Selects this piece's rows from those of the pass, [1, rows, ...]."""
        if self.start == self.prefix:
            return rows[:, : self.own.stop]
        return torch.cat([rows[:, : self.prefix], rows[:, self.own]], 1)

    def indices(self) -> tuple[list[int], list[int]]:
        """Returns the piece's row for each padded token, and the padded token for each row."""
        length = self.prefix + max(self.sizes)
        spread: list[int] = []
        packed = list(range(self.prefix))
        for size in self.sizes:
            start = len(spread) + self.prefix
            padding = [0] * (length - self.prefix - size)
            spread += [*range(self.prefix), *range(len(packed), len(packed) + size), *padding]
            packed += range(start, start + size)
        return spread, packed


def divide(whole: Piece, most_tokens: int) -> list[Piece]:
    """Each piece has at most `most_tokens` padded tokens, or else one example."""
    pieces = [Piece(whole.prefix, whole.start, whole.sizes[:1])]
    for size in whole.sizes[1:]:
        last = pieces[-1]
        longer = Piece(last.prefix, last.start, [*last.sizes, size])
        if longer.padded_tokens <= most_tokens:
            pieces[-1] = longer
        else:
            pieces.append(Piece(last.prefix, last.own.stop, [size]))
    return pieces
