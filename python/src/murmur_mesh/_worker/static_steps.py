"""Generates a token by replaying a CUDA graph, for which its sequence lies in one of transformers' static caches."""

import sys
from collections.abc import Callable, Iterable
from time import perf_counter
from typing import Any

import torch
from torch import Tensor
from transformers.cache_utils import Cache, DynamicCache, DynamicLayer, StaticLayer

from . import Json
from .device import Plan
from .recorder import Recorder
from .rehearsal import TOLERANCES, centred, log_failure, relative_difference

LEAST_CAPACITY = 256
"""The tokens of the smallest cache. Attention reads all of a static cache, so a sequence moves as it grows."""

PROBE = [1, 2, 3], [4, 5]
"""The prompt and the following tokens on which a graph is rehearsed."""

Forward = Callable[[Tensor, Json], tuple[Tensor, Json]]
"""From new tokens and a cache, as the model's argument, to the last token's logits and the cache that follows."""


class Slot:
    """A static cache for one sequence at a time, with the graph that adds a token to it."""

    def __init__(self, capacity: int, like: Json, logits: Tensor, forward: Forward, recorder: Recorder) -> None:
        [(name, cache)] = like.items()
        self.capacity = capacity
        self._layers: list[Any] = [StaticLayer(capacity) for _ in cache.layers]
        self._token, self._logits = logits.new_zeros(1, 1, dtype=torch.long), torch.empty_like(logits)
        static = {name: Cache(layers=self._layers)}

        def compute() -> None:
            self._logits.copy_(forward(self._token, static)[0])

        self.load(like)
        compute()
        self._replay = recorder.record(compute)

    def load(self, source: Json) -> None:
        [cache] = source.values()
        for own, layer in zip(self._layers, cache.layers, strict=True):
            own.cumulative_length.zero_()
            own.update(layer.keys, layer.values)

    def step(self, token: int) -> Tensor:
        self._token.fill_(token)
        self._replay()
        return self._logits.clone()


class Slots:
    """Records slots as they are needed. One is used only if it gives the usual logits in less time."""

    def __init__(self, plan: Plan, forward: Forward) -> None:
        self._plan, self._forward = plan, forward
        self._slots: list[Slot] = []
        self._recorder: Recorder | None = None
        self._most_capacity = sys.maxsize if plan.device.has_graphs else 0

    def take(self, cache: Json, length: int, held: Iterable[object]) -> Slot | None:
        """Copies a cache of `length` tokens into a slot that is not `held`, if one can be had."""
        capacity = max(LEAST_CAPACITY, 1 << length.bit_length())
        if capacity > self._most_capacity or not _is_plain(cache):
            return None
        busy = set(map(id, held))
        free = (each for each in self._slots if each.capacity == capacity and id(each) not in busy)
        if slot := next(free, None) or self._rehearsed(capacity):
            slot.load(cache)
        return slot

    def give_up(self) -> bool:
        """Frees the slots for good, once their sequences have let go of them. Returns whether there were any."""
        had_any = bool(self._slots)
        self._slots, self._recorder, self._most_capacity = [], None, 0
        return had_any

    def _rehearsed(self, capacity: int) -> Slot | None:
        prompt, following = PROBE
        self._recorder = self._recorder or Recorder()
        try:
            logits, cache = self._forward(torch.tensor([prompt], device=self._plan.device.kind), {})
            slot = Slot(capacity, cache, logits, self._forward, self._recorder)
            slot.load(cache)
            found, seconds = _timed(slot.step, following)
            usual, limit = _timed(
                lambda token: self._forward(logits.new_full((1, 1), token).long(), cache)[0], following
            )
        except Exception as error:  # The model cannot be recorded, or the slot has no room.
            log_failure("replayed", error)
            self.give_up()
            return None
        difference = relative_difference(centred(found), centred(usual))
        if difference <= TOLERANCES[self._plan.dtype] and seconds < limit:
            self._slots.append(slot)
            return slot
        log_failure(
            "replayed", f"the logits differ by {difference:.0e}; {1e3 * seconds:.2f} ms against {1e3 * limit:.2f}"
        )
        self._most_capacity = capacity // 2
        return None


def _timed(step: Callable[[int], Tensor], tokens: list[int]) -> tuple[Tensor, float]:
    """Returns the tokens' logits, and the time of the last one, since a graph's first replay also uploads it."""
    logits = [step(token).cpu() for token in tokens[:-1]]
    began = perf_counter()
    logits.append(step(tokens[-1]).cpu())
    return torch.cat(logits), perf_counter() - began


def _is_plain(cache: Json) -> bool:
    """Sliding windows and recurrent layers keep their place on the host, where a replay would not advance it."""
    kinds = [(type(each), {*map(type, getattr(each, "layers", ()))}) for each in cache.values()]
    return kinds == [(DynamicCache, {DynamicLayer})]
