"""The state of one range on the device, and the calls that change it."""

from collections.abc import Mapping
from typing import Any

import torch
from torch import Tensor

from ..moments import Key
from .buffers import Buffers
from .crossing import Arrays
from .directions import Leading, Pairs
from .entries import Entries, select
from .layout import Layout
from .moment_sums import FindMoments, SecondMoments
from .samples import Samples
from .weights import Weights

Call = Mapping[str, Any]


class Account:
    """The trainer goes on from its *base*: the shared model plus the retained share of the unsent change."""

    def __init__(
        self, layout: Layout, weights: Weights, samples: Samples, buffers: Buffers, rules: Mapping[str, Any]
    ) -> None:
        self.weights = weights
        self._layout, self._samples, self._buffers, self._rules = layout, samples, buffers, rules
        self._shared = layout.zeros(layout.length)
        self._unsent = torch.zeros(layout.trained, dtype=torch.bfloat16, device=layout.device)
        self._retained = layout.by_tile(layout.zeros(layout.tensors))
        # The values from which the trainer's change counts, while they are not its base.
        self._snapshot: Tensor | None = None
        self._pairs: Pairs | None = None
        self._second: SecondMoments | None = None

    def load(self, call: Call, arrays: Arrays) -> None:
        """Takes the shared model's statistics, or its values from `start` on."""
        if call.get("clears"):
            self._unsent.zero_()
            self._samples.clear()
            self.weights.drop_residuals()
            self._snapshot = self._second = None
        if call["isBehind"]:
            self._snapshot = self._before()
        self._take_statistics(arrays)
        if (values := arrays.get("values")) is None:
            return
        targets, sources, first = [], [], call["start"]
        for at, block in zip(self._layout.starts, self._layout.blocks, strict=False):
            start, end = max(first, block.start), min(first + len(values), block.end)
            if start < end:
                targets.append(self._shared[at + start - block.start : at + end - block.start])
                sources.append(values[start - first : end - first])
        if targets:
            torch._foreach_copy_(targets, sources)

    def extract(self, call: Call, arrays: Arrays, find_moments: FindMoments) -> dict[str, Tensor]:
        """Adds the trainer's change, at its outer learning rates, to what is unsent, and picks the largest entries."""
        layout, rules, before = self._layout, self._rules, self._before()
        self._snapshot = own = self.weights.read(self._buffers.take(layout.length))
        answer = {"statistics": own.index_select(0, layout.statistics)}
        if not layout.trained:
            return answer | {"norm": layout.zeros(1)}
        change = torch.sub(own, before, out=before)[: layout.trained]
        of_tiles = torch.linalg.vector_norm(layout.tiles(change), dim=1).square_()
        answer["squares"] = layout.zeros(len(layout.blocks)).index_add_(0, layout.tile_blocks, of_tiles)
        # The trainer reports its own divergence, and the others must not get it.
        is_sound = (answer["squares"] < rules["mostSquares"]).index_select(0, layout.tile_blocks)
        layout.tiles(change).masked_fill_(~is_sound.unsqueeze(1), 0)
        if "pairs" in arrays:
            self._pairs = Pairs(layout, arrays["pairs"], call["guessed"])
        if "rates" in arrays and self._pairs:
            leading = Leading(layout, change, self._pairs, rules["iterations"], proposes=call["proposes"])
            answer["signs"] = self._samples.signs(change, rules["sketchBits"])
            leading.put_back(arrays["rates"])
            if leading.proposed is not None:
                answer["proposed"] = leading.proposed
        self._samples.on_change(change)
        if call["moments"]:
            self._second = SecondMoments(layout, self.weights.pieces, find_moments, self._buffers.take(layout.length))
            answer["means"] = self._second.means()
        unsent = self._widened().add_(change)
        self._buffers.give(before)
        return answer | self._select(unsent, call, arrays)

    def rest(self, call: Call, arrays: Arrays) -> dict[str, Tensor]:
        unsent = self._widened()
        if "factors" in arrays:
            self._layout.tiles(unsent).mul_(self._layout.by_tile(arrays["factors"]))
        return self._select(unsent, call, arrays)

    def mix(self, arrays: Arrays) -> list[Key]:
        return self._second.mix(arrays, self._rules) if self._second else []

    def settle(self, call: Call, arrays: Arrays) -> dict[str, Tensor]:
        """Applies entries. With `retained` it makes a new base, onto which `move` then takes the trainer."""
        layout, samples, sent, total = self._layout, self._samples, call["sent"], len(arrays["entries"])
        if "retained" in arrays:
            if self._second:
                self._buffers.give(self._second.values)
            self._snapshot, self._second = self._before(), None
            self._retained = layout.by_tile(arrays["retained"])
            self._take_statistics(arrays)
        if not layout.trained:
            return {}
        unsent, entries = self._widened(), Entries(layout, arrays)
        entries.subtract(unsent, slice(sent))
        samples.on_unsent(unsent, is_delivered=True)
        sizes = samples.sizes()
        entries.add_on_grid(self._shared, slice(call["addedFrom"], total), self._rules["grid"])
        entries.discount(unsent, slice(sent, total))
        self._store(unsent, call["dither"])
        samples.on_unsent(self._unsent, is_delivered=True)  # the other sites have delivered what was discounted
        return {"samples": samples.sums(sizes)}

    def move(self) -> None:
        """What the trainer has learned since the snapshot is preserved."""
        assert self._snapshot is not None
        self.weights.add(delta := self._base().sub_(self._snapshot))
        self._buffers.give(delta)
        self._buffers.give(self._snapshot)
        self._snapshot = None

    def _before(self) -> Tensor:
        return self._base() if self._snapshot is None else self._snapshot

    def _base(self) -> Tensor:
        layout, base = self._layout, self._buffers.take(self._layout.length)
        tiles = layout.tiles(base).copy_(layout.tiles(self._unsent))
        torch.addcmul(layout.tiles(self._shared), tiles, self._retained, out=tiles)
        if layout.length > layout.trained:
            base[layout.trained :] = self._shared[layout.trained :]
        # Published as a site's own change, a trainer's rounding would undo every update below its resolution.
        self.weights.round(base)
        return base

    def _widened(self) -> Tensor:
        return self._buffers.take(self._layout.trained).copy_(self._unsent)

    def _take_statistics(self, arrays: Arrays) -> None:
        if "statistics" in arrays and len(statistics := arrays["statistics"]):
            self._shared[self._layout.statistics.long()] = statistics

    def _select(self, unsent: Tensor, call: Call, arrays: Arrays) -> dict[str, Tensor]:
        self._samples.on_unsent(unsent, is_delivered=False)
        selected = select(self._layout, unsent, scratch := self._buffers.take(len(unsent)), call, arrays, self._rules)
        self._buffers.give(scratch)
        self._store(unsent, call["dither"])
        return selected

    def _store(self, unsent: Tensor, dither: float) -> None:
        """Gives `unsent` back. A random offset preserves changes below bfloat16's resolution, on average."""
        unsent.view(torch.int32).add_(int(dither * 2**16))
        self._unsent.copy_(unsent.view(torch.bfloat16)[1::2])
        self._buffers.give(unsent)
