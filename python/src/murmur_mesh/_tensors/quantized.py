"""The moments of bitsandbytes' 8-bit optimizers: a byte for each value, and a scale for each block of values."""

import importlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from .streams import on_default_stream

BLOCK = 256


@dataclass(frozen=True)
class Quantized:
    """Ranges count the values of the whole tensor."""

    codes: Tensor
    scales: Tensor
    levels: Tensor

    @staticmethod
    def of(state: Mapping[str, Any], name: str | None) -> "Quantized | None":
        """`name` is state1 or state2, which has absmax1 and qmap1, or absmax2 and qmap2, beside it."""
        digit = (name or "").removeprefix("state")
        codes, scales, levels = (state.get(key + digit) for key in ("state", "absmax", "qmap"))
        if not (isinstance(codes, Tensor) and isinstance(scales, Tensor) and isinstance(levels, Tensor)):
            return None
        fits = codes.dtype == torch.uint8 and codes.is_contiguous() and len(scales) == -(-codes.numel() // BLOCK)
        return Quantized(codes.view(-1), scales, levels) if fits else None

    def read(self, start: int, stop: int) -> Tensor:
        blocks = torch.arange(start, stop, device=self.codes.device) // BLOCK
        return self.levels[self.codes[start:stop].long()] * self.scales[blocks]

    def write(self, start: int, values: Tensor) -> None:
        """The blocks at both ends keep their other values."""
        first, stop = start // BLOCK, start + len(values)
        low, high = first * BLOCK, min(len(self.codes), -(-stop // BLOCK) * BLOCK)
        whole = self.read(low, high)
        whole[start - low : stop - low] = values.to(whole)
        functional = importlib.import_module("bitsandbytes.functional")  # the optimizer has loaded it
        with on_default_stream(whole.device):
            codes, made = functional.quantize_blockwise(whole, code=self.levels, blocksize=BLOCK)
            self.codes[low:high], self.scales[first : first + len(made.absmax)] = codes, made.absmax
