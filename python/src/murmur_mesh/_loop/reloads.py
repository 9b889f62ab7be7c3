"""Other weights in the model, known from `load_state_dict` or by declaration. Every other change is training."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Literal, TypeVar

import torch
from torch import Tensor, nn

from .._base.hook import Hook
from .._tensors.sharding import local
from .._tensors.streams import ReadOrder
from .._tensors.transfer import strided

T = TypeVar("T")

VALUES = 64


class Reloads:
    """Keeps such weights from the peer. For one rank."""

    def __init__(self, model: nn.Module, tensors: Sequence[Tensor], order: ReadOrder) -> None:
        """A sample of `tensors` tells whether a load has only put the site's own weights back."""
        self._tensors, self._order = tensors, order
        self.guards_reads = False
        """Whether reads may wait for the next step. Under a synchronous algorithm, that step would wait for them."""
        self.swaps = 0
        self._is_loaded = self._is_declared = False
        self._own: dict[str, Tensor] = {}  # on the device, so that a step does not wait for it
        self._changed = threading.Condition()
        # Through the class, since a scripted module hides these methods. The first is public only from torch 2.5.
        self._hooks = [
            nn.Module._register_load_state_dict_pre_hook(model, Hook(lambda *_: self._before_load())),
            nn.Module.register_load_state_dict_post_hook(model, Hook(lambda *_: self.is_found())),
        ]

    @property
    def holds_reads(self) -> bool:
        return self.swaps > 0 or (self.guards_reads and (self._is_loaded or self._is_declared))

    def note(self, author: Literal["script", "optimizer", "swarm"]) -> None:
        """Remembers the present weights as the site's own."""
        is_captured = any(each.is_cuda for each in self._tensors) and torch.cuda.is_current_stream_capturing()
        if self._tensors and not (self._is_loaded or self.swaps or is_captured):
            self._own[author] = self._sample()

    def is_found(self) -> bool:
        """Whether the loop has loaded other weights since the last `accept`, and has kept them."""
        if self._is_loaded:
            now = self._sample()
            with self._changing():
                self._is_loaded = not any(torch.equal(now, own.to(now)) for own in self._own.values())
        return self._is_loaded or self._is_declared

    def accept(self) -> None:
        """The swarm's turn begins, with the weights as they are."""
        self._own = {}
        if self._is_loaded or self._is_declared:
            with self._changing():
                self._is_loaded = self._is_declared = False

    @contextmanager
    def swapped(self, *, for_good: bool) -> Iterator[None]:
        self.note("script")
        with self._changing():
            self.swaps += 1
        try:
            yield
        finally:
            with self._changing():
                self.swaps = max(0, self.swaps - 1)
                self._is_declared |= for_good
            self.is_found()

    def when_restored(self, read: Callable[[], T]) -> T:
        """For the peer's thread."""
        with self._changed:
            self._changed.wait_for(lambda: not self.holds_reads)
            return read()

    def close(self) -> None:
        for hook in self._hooks:
            hook.remove()
        if self.holds_reads:
            with self._changing():
                self.guards_reads, self.swaps = False, 0

    @contextmanager
    def _changing(self) -> Iterator[None]:
        with self._changed:
            yield
            self._order.mark()  # A card may still be putting the site's own weights back.
            self._changed.notify_all()

    def _before_load(self) -> None:
        self.note("script")
        with self._changing():
            self._is_loaded = bool(self._tensors)

    def _sample(self) -> Tensor:
        parts = [strided(local(value), VALUES) for value in self._tensors]
        return torch.cat([part.to(parts[0].device) for part in parts])
