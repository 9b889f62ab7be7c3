"""One pipeline stage that generates: its blocks, its adapter, and a KV cache for each sequence."""

from collections import defaultdict
from copy import deepcopy
from dataclasses import dataclass, field
from functools import partial
from inspect import signature
from typing import Any

import torch
from transformers.cache_utils import (
    CacheLayerMixin,
    DynamicCache,
    DynamicLayer,
    DynamicSlidingWindowLayer,
    LinearAttentionCacheLayerMixin,
)

from . import Json
from .cut import AbsentBlock, Cut
from .device import Plan, is_device_error
from .model import AdaptedModel, RowLimit

CACHE_NAMES = ("cache", "past_key_values", "cache_params")


@dataclass
class Sequence:
    inputs: torch.Tensor = field(default_factory=lambda: torch.zeros(1, 0))
    """The tokens or activations so far, on the host. They restore a cache that cannot go back."""
    cache: Any = None
    earlier: tuple[int, Any] = (0, None)
    """The length and a copy of such a cache before the last step, which callers often take back."""


class DecodingStage(AdaptedModel):
    """Sequences are numbered by the caller, which also limits their number and length."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None) -> None:
        super().__init__(base, plan, lora)
        self._cut = Cut(base)
        self._sequences: dict[int, Sequence] = defaultdict(Sequence)
        self._arguments = signature(base.forward).parameters
        layers = base.get_submodule(base.traced_blocks.name)
        self._absent = [index for index, block in enumerate(layers) if isinstance(block, AbsentBlock)]
        self._resumes_singly = False
        self._piece_tokens = RowLimit()
        self._head_rows = RowLimit()
        self.has_cache = self._cache_works()
        if not self.has_cache:
            plan.note = "This architecture's cache does not work in stages, so each token recomputes its sequence"

    @torch.no_grad()
    def extend(self, values: memoryview, first: int, lengths: list[int], tokens: list[int] | None = None) -> Json:
        """The blocks' output for new `tokens` or activations, which follow the first `lengths` tokens of sequences."""
        inputs = torch.tensor(tokens) if tokens else self._rows(values).clone()
        outputs = []
        reply: Json = {}
        for index, (length, own) in enumerate(zip(lengths, inputs.chunk(len(lengths)), strict=True), first):
            # Without a cache, a sequence cannot be computed in pieces.
            shrink = partial(self._piece_tokens.halve, length + len(own) if self.has_cache else 1)
            reply |= self._within_memory(partial(self._extend_or_reset, index, length, own[None]), shrink)
            outputs.append(reply["values"])
        return reply | {"values": torch.cat(outputs)}

    @torch.no_grad()
    def logits(self, values: memoryview) -> Json:
        """The logits for outputs of the model's last block."""
        rows = self._rows(values)

        def compute() -> torch.Tensor:
            chunks = rows.split(min(self._head_rows.most, len(rows)))
            return torch.cat([self._cut.logits(chunk.to(self._device)).cpu() for chunk in chunks])

        return self._within_memory(compute, partial(self._head_rows.halve, len(rows)))

    def _extend_or_reset(self, index: int, length: int, new: torch.Tensor) -> torch.Tensor:
        """A pass that fails leaves its cache half written, but the inputs can restore it."""
        try:
            return self._extend(self._sequences[index], length, new)
        except Exception:
            self._sequences[index] = Sequence(self._sequences[index].inputs)
            raise

    def _drop_recomputable(self) -> bool:
        cached = [index for index, sequence in self._sequences.items() if sequence.cache is not None]
        for index in cached:
            self._sequences[index] = Sequence(self._sequences[index].inputs)
        return bool(cached)

    def _rows(self, values: memoryview) -> torch.Tensor:
        return torch.frombuffer(values, dtype=torch.float32).view(-1, self._cut.width)

    def _extend(self, sequence: Sequence, length: int, new: torch.Tensor) -> torch.Tensor:
        known = self._go_back(sequence, length)
        sequence.inputs = torch.cat([sequence.inputs[:, :length], new], 1) if length else new
        if sequence.cache is not None and not can_crop(sequence.cache):
            sequence.earlier = known, deepcopy(sequence.cache)
        unknown = sequence.inputs[:, known:]
        pieces = unknown.split(min(self._piece_tokens.most, unknown.shape[1]), 1) if self.has_cache else [unknown]
        return torch.cat([self._run(piece, sequence.cache).cpu() for piece in pieces], 1)[:, length - known :]

    def _go_back(self, sequence: Sequence, length: int) -> int:
        """Leaves at most `length` tokens in the sequence's cache, and returns how many."""
        surplus = sequence.inputs.shape[1] - length
        if sequence.cache is not None and length > 0:
            if surplus == 0:
                return length
            if can_crop(sequence.cache):
                sequence.cache.crop(-surplus)
                return length
            if sequence.earlier[0] <= length:
                known, sequence.cache = sequence.earlier
                return known
        sequence.cache = self._new_cache() if self.has_cache else None
        return 0

    def _new_cache(self) -> Any:
        cache = DynamicCache(config=self.base.config)
        # A window's layer forgets what going back needs. The mask applies the window anyway.
        cache.layers = [DynamicLayer() if type(each) is DynamicSlidingWindowLayer else each for each in cache.layers]
        return cache

    def _run(self, inputs: torch.Tensor, cache: Any) -> torch.Tensor:
        if cache is None:
            return self._cut.run_blocks(inputs.to(self._device))
        added = inputs.shape[1]
        if self._resumes_singly and added > 1 and cache.get_seq_length() > 0:
            return torch.cat([self._run(token, cache) for token in inputs.split(1, 1)], 1)
        options = {next((name for name in CACHE_NAMES if name in self._arguments), CACHE_NAMES[0]): cache}
        output = self._cut.run_blocks(inputs.to(self._device), use_cache=True, **options)
        # The model takes positions and the sizes of masks from the cache of some block, which may be absent.
        for layer in (cache.layers[index] for index in self._absent if index < len(cache.layers)):
            if isinstance(layer, CacheLayerMixin):
                layer.update(torch.zeros(1, 1, added, 1), torch.zeros(1, 1, added, 1))
            if isinstance(layer, LinearAttentionCacheLayerMixin):
                layer.update_conv_state(torch.zeros(1, 1, added), conv_kernel_size=1)  # type: ignore[call-arg]
        return output

    @torch.no_grad()
    def _cache_works(self) -> bool:
        """Whether tokens that follow a cache come out as in one pass. If not, each step computes the whole sequence."""
        generator = torch.Generator().manual_seed(0)
        if 0 in self._absent:
            inputs = torch.randn(1, 8, self._cut.width, generator=generator)
        else:
            inputs = torch.randint(len(self.base.get_input_embeddings().weight), (1, 8), generator=generator)
        expected, without_past = self._run(inputs, None)[:, 3:], self._run(inputs[:, 3:], None)
        try:
            self._resumes_singly = self._forgets_state(inputs)
            cache = self._new_cache()
            pieces = [self._run(inputs[:, a:b], cache) for a, b in ((0, 3), (3, 6), (6, 7), (7, 8))]
            error = (torch.cat(pieces[1:], 1) - expected).float().norm()
            share = 0.01 if self.plan.dtype == torch.float32 else 0.25
            return bool(error <= share * (without_past - expected).float().norm())
        except Exception as failure:
            if is_device_error(failure):
                raise
            return False  # Some families need a cache class of their own.

    def _forgets_state(self, inputs: torch.Tensor) -> bool:
        """Whether several new tokens ignore a recurrent state, as Mamba's do. Then a state of NaN changes nothing."""
        cache = self._new_cache()
        self._run(inputs[:, :3], cache)
        states = [each for layer in cache.layers for each in getattr(layer, "recurrent_states", {}).values()]
        poisoned = [state.fill_(torch.nan) for state in states if state is not None]
        return bool(poisoned) and bool(self._run(inputs[:, 3:], cache).isfinite().all())


def can_crop(cache: Any) -> bool:
    return all(type(layer) is DynamicLayer for layer in cache.layers)
