"""Picks the largest values of a range, and applies entries to it: see selection.ts and entries.ts.

The number of picked values is known only on the device. So they fill a fixed number of slots, found by binary search in
a running count, where `nonzero` would make the loop wait.
"""

from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor

from .crossing import Arrays
from .layout import Layout

# An entry crosses as a word with its place in its chunk, then a bit that says negative, and one for the high magnitude.
PLACE_BITS = 14
# Bounds the temporary tensors of a threshold's estimate.
SAMPLED_AT_ONCE = 2**21


def select(
    layout: Layout, values: Tensor, scratch: Tensor, call: Mapping[str, Any], arrays: Arrays, rules: Mapping[str, Any]
) -> dict[str, Tensor]:
    """The entries in the order of their chunks, each chunk's count and sums of magnitudes, and their norm."""
    most, sampled, ranks = arrays["quotas"].view(-1, 3).unbind(1)
    thresholds = _thresholds(layout, values, (sampled, ranks, arrays["phases"]), call, rules["jitter"])
    # Without their signs, floats are ordered as their bits are. So one vector serves from here to the running count.
    running = torch.bitwise_and(values.view(torch.int32), 2**31 - 1, out=scratch.view(torch.int32))
    layout.tiles(running).ge_(layout.by_tile(thresholds.clamp_(min=rules["leastSelected"]).view(torch.int32)))
    is_first_large = running.index_select(0, layout.chunk_starts)
    before = running.cumsum_(0).index_select(0, layout.chunk_starts).sub_(is_first_large)
    found = running.index_select(0, layout.chunk_lasts) - before
    # A tensor's chunks take from its quota in order.
    earlier = found.cumsum(0, dtype=torch.int32) - found
    left = most.index_select(0, layout.chunk_tensors) - earlier + earlier.index_select(0, layout.chunk_firsts)
    counts = torch.minimum(found, left.clamp_(min=0))
    ends = counts.cumsum(0, dtype=torch.int32)
    slots = torch.arange(call["slots"], dtype=torch.int32, device=layout.device)
    is_filled = slots < ends[-1]
    # Empty slots add zeros to the chunks' sums. A GPU would add them one by one if they all named the same chunk.
    chunks = torch.searchsorted(ends, slots, right=True, out_int32=True).where(is_filled, slots % len(ends))
    wanted = (before + counts - ends).index_select(0, chunks).add_(slots).mul_(is_filled)
    places = torch.searchsorted(running, wanted, right=True, out_int32=True).clamp_(max=layout.trained - 1)
    picked = values.index_select(0, places).mul_(is_filled)
    sizes = picked.abs()
    sums = layout.zeros(len(ends)).index_add_(0, chunks, sizes)
    is_high = sizes > (sums / counts).index_select(0, chunks)
    words = places.sub_(layout.chunk_starts.index_select(0, chunks))
    words.add_(picked < 0, alpha=1 << PLACE_BITS).add_(is_high, alpha=-(2 << PLACE_BITS))
    return {
        "entries": words.to(torch.int16),
        "counts": counts,
        "sizes": sums,
        "uppers": layout.zeros(len(ends)).index_add_(0, chunks, sizes.mul_(is_high)),
        "norm": picked.square_().sum().sqrt_(),
    }


def _thresholds(
    layout: Layout, values: Tensor, quotas: tuple[Tensor, ...], call: Mapping[str, Any], jitter: float
) -> Tensor:
    """For each tensor, the magnitude of a given rank in a sample of a given size."""
    index = torch.arange(call["sampled"], dtype=torch.float32, device=layout.device)
    rows = max(1, SAMPLED_AT_ONCE // len(index))
    columns = (each.unsqueeze(1).split(rows) for each in (layout.tensor_starts, layout.tensor_lengths, *quotas))
    thresholds = []
    for starts, lengths, sizes, ranks, phases in zip(*columns, strict=True):
        strides = lengths / sizes
        shifts = torch.add(phases, index, alpha=jitter).frac_().mul_(strides.floor()).int()
        indices = torch.minimum((index * strides).int().add_(shifts), lengths - 1).add_(starts).flatten()
        blocks = torch.searchsorted(layout.block_ends, indices, right=True, out_int32=True)
        sample = values.index_select(0, indices.add_(layout.block_shifts.index_select(0, blocks))).view(len(sizes), -1)
        largest = sample.abs_().mul_(index < sizes).topk(call["rank"]).values
        thresholds.append(largest.gather(1, ranks.long() - 1))
    return torch.cat(thresholds).flatten()


class Entries:
    """The entries of any number of updates, decoded from the peer's `callWithEntries`."""

    def __init__(self, layout: Layout, arrays: Arrays) -> None:
        words = arrays["entries"].int()
        slots = torch.arange(len(words), dtype=torch.int32, device=layout.device)
        rows = torch.searchsorted(arrays["ends"], slots, right=True, out_int32=True)
        starts = layout.chunk_starts.index_select(0, arrays["chunks"]).index_select(0, rows)
        self._places = starts.add_(words & ((1 << PLACE_BITS) - 1)).long()
        codes = words.bitwise_right_shift_(PLACE_BITS).bitwise_and_(3)
        self._changes = arrays["levels"].index_select(0, codes.add_(rows, alpha=4))
        self._scaled = arrays["scales"].index_select(0, rows).mul_(self._changes)

    def subtract(self, unsent: Tensor, span: slice) -> None:
        unsent.index_add_(0, self._places[span], self._scaled[span], alpha=-1)

    def add_on_grid(self, shared: Tensor, span: slice, grid: float) -> None:
        """Multiples of the grid add exactly, so the order in which a GPU adds those of one place does not matter."""
        places = self._places[span]
        units = shared.index_select(0, places).div_(grid)
        floors = units.floor()
        # Adding a half first would round twice in float32.
        shared.index_copy_(0, places, floors.add_(units.sub_(floors) >= 1 / 2).mul_(grid))
        shared.index_add_(0, places, self._changes[span])

    def discount(self, unsent: Tensor, span: slice) -> None:
        """Takes the entries that have the sign of the unsent change off it, but never beyond zero."""
        places = self._places[span]
        signs = unsent.index_select(0, places).sign_()
        unsent.index_add_(0, places, (self._scaled[span] * signs).clamp_(min=0).mul_(signs), alpha=-1)
        unsent.index_copy_(0, places, unsent.index_select(0, places).mul_(signs).clamp_(min=0).mul_(signs))
