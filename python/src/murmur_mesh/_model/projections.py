"""A few numbers that stand for all values of a tensor, and that rounding changes only a little."""

import zlib

import numpy as np
import torch
from torch import Tensor

from .._tensors.sharding import local, rows_by_rank
from .._tensors.transfer import BATCH_VALUES

PROJECTIONS = 2
# A mask holds the lowest number of its format, which differs between sites.
LOWEST = -1e4
# Sums of squares stay finite below this.
HIGHEST = 1e12


def projections(name: str, value: Tensor, rank: int = 0) -> list[float]:
    """This rank's share of the sum of squares, and of each random projection."""
    counts = rows_by_rank(value)
    if rank >= len(counts):
        return [0.0] * (1 + PROJECTIONS)
    rows = local(value).reshape(counts[rank], value.shape[1:].numel())
    random = np.random.RandomState(zlib.crc32(name.encode()))  # the only generator whose stream never changes
    down, across = (
        torch.from_numpy(random.standard_normal((PROJECTIONS, size))).float().to(rows.device)
        for size in (sum(counts), rows.shape[1])
    )
    first, sums = sum(counts[:rank]), []
    for batch in rows.split(max(1, BATCH_VALUES // rows.shape[1])):
        part = batch.float().clamp(LOWEST, HIGHEST).nan_to_num()
        # No matrix product, which a GPU may compute in fewer bits.
        projected = torch.stack([(part * each).sum(1) for each in across]) * down[:, first : first + len(part)]
        sums.append(torch.cat([part.square().sum()[None], projected.sum(1)]))
        first += len(part)
    return torch.stack(sums).sum(0).tolist()
