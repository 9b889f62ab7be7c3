"""Temporary vectors of a range's length."""

import torch
from torch import Tensor


class Buffers:
    """On a CPU they are reused, because fresh pages cost more than the arithmetic.

    A device's allocator reuses them by itself, and lends their memory to the loop's activations meanwhile.
    """

    def __init__(self, longest: int, device: torch.device) -> None:
        self._longest, self._device = longest, device
        self._free: list[Tensor] = []

    def take(self, length: int) -> Tensor:
        """Its values are arbitrary."""
        whole = self._free.pop() if self._free else torch.empty(self._longest, dtype=torch.float32, device=self._device)
        return whole[:length]

    def give(self, buffer: Tensor) -> None:
        """Nothing may use it afterwards."""
        if buffer.is_cpu:
            self._free.append(buffer.as_strided((self._longest,), (1,)))
