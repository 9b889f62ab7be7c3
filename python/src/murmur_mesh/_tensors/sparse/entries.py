"""Picks the largest values of a range, and applies entries to it: see selection.ts and entries.ts.

The number of picked values is known only on the device. So they fill a fixed number of slots, where `nonzero` would
make the loop wait.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from .crossing import Arrays
from .layout import TILE, Layout

# An entry crosses as a word with its place in its chunk, then a bit that says negative, and one for the high magnitude.
PLACE_BITS = 14
# Bounds the temporary tensors of a threshold's estimate.
SAMPLED_AT_ONCE = 2**21
# So many tiles are compared at once on a CPU, so that the temporary arrays stay in its cache.
LISTED_TILES = 256


def select(
    layout: Layout, values: Tensor, scratch: Tensor, call: Mapping[str, Any], arrays: Arrays, rules: Mapping[str, Any]
) -> dict[str, Tensor]:
    """The entries in the order of their chunks, each chunk's count and sums of magnitudes, and their norm."""
    most, sampled, ranks = arrays["quotas"].view(-1, 3).unbind(1)
    thresholds = _thresholds(layout, values, (sampled, ranks, arrays["phases"]), call, rules["jitter"])
    find = _listed if values.is_cpu else _counted
    before, found, places_of = find(layout, values, scratch, thresholds.clamp_(min=rules["leastSelected"]))
    # A tensor's chunks take from its quota in order.
    earlier = found.cumsum(0, dtype=torch.int32) - found
    left = most.index_select(0, layout.chunk_tensors) - earlier + earlier.index_select(0, layout.chunk_firsts)
    counts = torch.minimum(found, left.clamp_(min=0))
    ends = counts.cumsum(0, dtype=torch.int32)
    slots = torch.arange(call["slots"], dtype=torch.int32, device=layout.device)
    is_empty, chunks = slots >= ends[-1], _rows(ends, len(slots))
    if not values.is_cpu:
        # Empty slots add zeros to the chunks' sums. A GPU would add them one by one if they all named the same chunk.
        chunks = (slots % len(ends)).where(is_empty, chunks)
    places = places_of(slots.add_((before + counts - ends).index_select(0, chunks)).masked_fill_(is_empty, 0))
    picked = values.index_select(0, places).masked_fill_(is_empty, 0)
    # From here on two vectors are reused, as fresh pages cost a CPU more than the arithmetic.
    words = places.sub_(torch.index_select(layout.chunk_starts, 0, chunks, out=slots))
    words.add_(torch.lt(picked.view(torch.int32), 0, out=slots), alpha=1 << PLACE_BITS)
    sizes, spare = picked.abs_(), slots.view(torch.float32)
    sums = layout.zeros(len(ends)).index_add_(0, chunks, sizes)
    norm = torch.mul(sizes, sizes, out=spare).sum().sqrt_()
    is_high = torch.index_select(sums / counts, 0, chunks, out=spare).lt_(sizes)
    uppers = layout.zeros(len(ends)).index_add_(0, chunks, sizes.mul_(is_high))
    words.add_(sizes.view(torch.int32).copy_(is_high), alpha=-(2 << PLACE_BITS))
    return {"entries": words.to(torch.int16), "counts": counts, "sizes": sums, "uppers": uppers, "norm": norm}


class _Large(NamedTuple):
    """The values that reach their tensor's threshold, numbered in the order of the layout."""

    before: Tensor
    """How many lie before each chunk."""
    found: Tensor
    """How many lie in it."""
    places_of: Callable[[Tensor], Tensor]
    """Finds them by their numbers. The number 0 gives a valid place even if there are none."""


def _counted(layout: Layout, values: Tensor, scratch: Tensor, thresholds: Tensor) -> _Large:
    """Searches a running count, so that no size has to come back from the device."""
    # Without their signs, floats are ordered as their bits are. So one vector serves from here to the running count.
    running = torch.bitwise_and(values.view(torch.int32), 2**31 - 1, out=scratch.view(torch.int32))
    layout.tiles(running).ge_(layout.by_tile(thresholds.view(torch.int32)))
    is_first_large = running.index_select(0, layout.chunk_starts)
    before = running.cumsum_(0).index_select(0, layout.chunk_starts).sub_(is_first_large)

    def places_of(numbers: Tensor) -> Tensor:
        return torch.searchsorted(running, numbers, right=True, out_int32=True).clamp_(max=layout.trained - 1)

    return _Large(before, running.index_select(0, layout.chunk_lasts) - before, places_of)


def _listed(layout: Layout, values: Tensor, scratch: Tensor, thresholds: Tensor) -> _Large:
    """The same for a CPU, on which a list takes a fraction of the searches' time."""
    sizes, limits = layout.tiles(values).numpy().view(np.int32), layout.by_tile(thresholds).numpy().view(np.int32)
    listed, count = scratch.numpy().view(np.int32), 0
    for at in range(0, len(sizes), LISTED_TILES):
        tiles = slice(at, at + LISTED_TILES)
        large = np.flatnonzero(sizes[tiles] & (2**31 - 1) >= limits[tiles])
        listed[count : count + len(large)] = large + at * TILE
        count += len(large)
    if count == 0:
        listed[0] = 0
    places = torch.from_numpy(listed)
    before = torch.searchsorted(places[:count], layout.chunk_starts, out_int32=True)
    found = torch.searchsorted(places[:count], layout.chunk_lasts, right=True, out_int32=True) - before
    return _Large(before, found, lambda numbers: places.index_select(0, numbers))


def _rows(ends: Tensor, slots: int) -> Tensor:
    """For each slot, the row of a table that it belongs to, given where the rows end. The last row takes the rest."""
    marks = torch.zeros(slots + 1, dtype=torch.int32, device=ends.device)
    return marks.index_add_(0, ends[:-1], torch.ones_like(ends[:-1])).cumsum_(0)[:-1]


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
        rows = _rows(arrays["ends"], len(words))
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
        shared[places] = floors.add_(units.sub_(floors) >= 1 / 2).mul_(grid)
        shared.index_add_(0, places, self._changes[span])

    def discount(self, unsent: Tensor, span: slice) -> None:
        """Takes the entries that have the sign of the unsent change off it, but never beyond zero."""
        places = self._places[span]
        signs = unsent.index_select(0, places).sign_()
        unsent.index_add_(0, places, (self._scaled[span] * signs).clamp_(min=0).mul_(signs), alpha=-1)
        unsent[places] = unsent.index_select(0, places).mul_(signs).clamp_(min=0).mul_(signs)
