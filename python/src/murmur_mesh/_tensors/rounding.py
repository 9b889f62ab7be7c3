"""Stochastic rounding, by which changes below the resolution of a 16-bit type add up on average."""

import numpy as np
import torch
from torch import Tensor

DROPPED_BITS = {torch.bfloat16: 16, torch.float16: 13}
WINDOW = 2**18


class Rounding:
    """Takes random windows of one table: that is faster than drawing, and leaves the script's generators alone."""

    def __init__(self) -> None:
        self._random = np.random.default_rng()
        self._tables: dict[tuple[torch.device, int], Tensor] = {}

    def apply(self, value: Tensor, dtype: torch.dtype) -> None:
        """Changes contiguous float32 values in place. Those that `dtype` can hold stay as they are."""
        unit = 2 ** DROPPED_BITS[dtype]
        if (key := (value.device, unit)) not in self._tables:
            noise = self._random.integers(unit, size=2 * WINDOW, dtype=np.int32)
            self._tables[key] = torch.from_numpy(noise).to(value.device)
        flat = value.view(-1).view(torch.int32)
        whole = len(flat) - len(flat) % WINDOW
        # Values that lie whole windows apart share their offset, so that the number of kernels does not grow.
        for bits in filter(Tensor.numel, (flat[:whole].view(-1, WINDOW), flat[whole:])):
            start = int(self._random.integers(WINDOW))
            # CUDA's NaN has all bits set, and would overflow to -0.
            bits.clamp_(max=2**31 - unit).add_(self._tables[key][start : start + bits.shape[-1]]).bitwise_and_(-unit)
