"""The loop's gradients as one float32 vector, which `all-reduce` replaces by the mean of all sites'."""

import numpy as np
import torch
from torch import Tensor

from .parameters import Parameters, Piece
from .ranks import Site
from .sharding import own_rank
from .transfer import Floats, batches, download, move


class Gradients:
    """The loop's thread calls `stage` and `commit`. In between it waits, and any thread may `read` and `write`."""

    def __init__(self, parameters: Parameters, site: Site) -> None:
        self._parameters, self._site = parameters, site
        self._values = np.zeros(0, np.float32)
        self._pieces: list[Piece] = []
        self._sparse: dict[Tensor, int] = {}  # with the number of sparse dimensions

    def stage(self, updated: set[Tensor], scale: float) -> None:
        """A parameter without a gradient counts as zero. `scale` is the loss scale that the gradients still have."""
        # New, so that a rank takes memory only for the pages that it writes.
        self._values = np.zeros(self._parameters.length, np.float32)
        pieces = self._parameters.pieces
        self._pieces = [piece for piece in pieces if piece.entry.role == "trained" and piece.entry.get() in updated]
        for value in {piece.entry.get() for piece in self._pieces}:
            if value.grad is not None and value.grad.is_sparse:
                self._sparse[value] = value.grad.sparse_dim()
                value.grad = value.grad.to_dense()
        own = [piece for piece in self._pieces if piece.rank == own_rank() and piece.entry.get().grad is not None]
        for batch in batches(own, lambda piece: piece.length):
            for piece, values in download({piece: _gradient(piece) for piece in batch}).items():
                self._part(piece).copy_(values).div_(scale)

    def read(self, offset: int, into: Floats) -> Floats:
        into[:] = self._values[offset : offset + len(into)]
        return into

    def write(self, offset: int, values: Floats) -> None:
        for index, span, part in self._parameters.split(offset, values):
            if (piece := self._parameters.pieces[index]).rank == own_rank():
                self._part(piece).numpy()[span] = part

    def hide_own(self, *, has_mean: bool) -> None:
        """In a secure run a step must not depend on this site's batch, not even by which parameters that has used."""
        if not has_mean:
            self._values = np.zeros(self._parameters.length, np.float32)
        for value in (piece.entry.get() for piece in self._pieces):
            if value.grad is None and value.requires_grad:
                value.grad = torch.zeros_like(value)

    def commit(self, scale: float) -> None:
        """All ranks call this together. As under DDP, a parameter that no site has used keeps `grad` None."""
        own = [piece for piece in self._pieces if piece.rank == own_rank()]
        unused = list(dict.fromkeys(piece.entry.get() for piece in self._pieces if piece.entry.get().grad is None))
        if unused:
            heard = {piece.entry.get() for piece in own if piece.entry.get().grad is None and self._part(piece).any()}
            for value, count in zip(unused, self._site.sum(*(value in heard for value in unused)), strict=True):
                value.grad = torch.zeros_like(value) if count else None
        used = [piece for piece in self._pieces if piece.entry.get().grad is not None]
        for batch in batches((piece for piece in used if piece.rank == own_rank()), lambda piece: piece.length):
            means = {piece: self._part(piece) * scale for piece in batch}
            for piece, mean in move(means, lambda piece: piece.tensor().device).items():
                _gradient(piece).copy_(mean.view(_gradient(piece).shape))
        for piece in used:
            if not piece.is_shard:
                self._site.share_tensor(_gradient(piece))
        for value, dimensions in self._sparse.items():
            if value.grad is not None and not value.grad.is_sparse:
                value.grad = value.grad.to_sparse(dimensions)

    def _part(self, piece: Piece) -> Tensor:
        return torch.from_numpy(self._values[piece.offset : piece.offset + piece.length])


def _gradient(piece: Piece) -> Tensor:
    gradient = piece.entry.get().grad
    assert gradient is not None
    return piece.rows_of(gradient)
