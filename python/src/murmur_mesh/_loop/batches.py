"""The position in a site's data."""

import math
import secrets
from collections.abc import Callable, Generator, Iterable, Iterator, Sized
from contextlib import suppress
from pathlib import Path
from typing import Any, Generic, TypeVar

import torch

from .._base.errors import MurmurError, warn
from .._base.files import save_file
from .._base.generators import forked, generators_of, set_states, states_of, storable
from .._base.migrations import migrate_batches
from .loaders import can_skip, open_epoch, parts_of

T = TypeVar("T")

# In steps. A stream loads the batches that it skips.
MOST_SHIFTED = 64


class Batches(Generic[T]):
    """Goes through a loader from any position, which counts the batches of all epochs."""

    def __init__(
        self, loader: Iterable[T] | Callable[[int], Iterable[T]], *, keeps_position: bool, is_private: bool = False
    ) -> None:
        """`keeps_position` says that the loader is declared state, and so restores its own."""
        self.loader = loader
        self.position = self.passes = self._shift = self._sought = 0
        self._unwanted = 0  # batches that such a loader has yet to be shifted by
        self._is_spent_once = isinstance(loader, Iterator)
        self._seeks = not (keeps_position or self._is_spent_once)
        self._length = 0  # unknown
        with forked():
            self.first = first = self._loader_of(0)
        with suppress(TypeError):  # a DataLoader of a stream
            self._length = len(first) if isinstance(first, Sized) else 0
        self._marked = 1, 1  # a step, and the position after it
        # A restored generator would repeat a private site's noise, which then cancels between two updates.
        self._generators = [] if is_private else generators_of(parts_of(first))
        self._shuffled: dict[int, list[Any]] = {}  # their states when the present epoch began
        # The same, and their states when the step under way asked for its first batch. An interrupted step is repeated.
        self._before_step: tuple[dict[int, list[Any]], list[Any]] | None = None
        self._is_resumed = False

    def mark(self, step: int) -> None:
        self._marked, self._before_step = (step, self.position - self._shift), None

    def seek(self, step: int, *, shift: int = 0) -> None:
        """By the batches that a step has taken so far, which need not be a whole number."""
        self._shift, self._unwanted = shift, 0 if self._seeks or self._is_spent_once else shift
        self._sought += 1
        self.position = step * self._marked[1] // self._marked[0] + shift

    def draw_shift(self) -> int:
        """Secure sums that were repeated with the same batches, but without one site, would expose that site's."""
        stride = max(1, math.ceil(self._marked[1] / self._marked[0]))
        steps = self._length // stride if self._length else MOST_SHIFTED
        return stride * (1 + secrets.randbelow(max(1, min(MOST_SHIFTED, steps - 1))))

    def save(self, path: Path) -> None:
        shuffled, states = self._before_step or (self._shuffled, states_of(self._generators))
        shuffled = {epoch: storable(each) for epoch, each in shuffled.items()}
        save_file([self._marked, shuffled, storable(states), self._length], path, "The position in the data")

    def resume(self, path: Path) -> None:
        """A seeded script would otherwise shuffle as in its first epoch."""
        try:
            if path.exists():
                self._marked, self._shuffled, states, length = migrate_batches(torch.load(path, weights_only=True))
                self._length = self._length or length  # a stream does not tell its own
                set_states(self._generators, states)
                self._is_resumed = True
        except Exception as error:  # torch.load has no error type of its own
            warn(f"Some batches may be repeated, because {path} cannot be read: {type(error).__name__}")

    def read(self, *, repeats: bool) -> Iterator[T]:
        """To the end of the present epoch, unless it repeats. Follows a `seek` between two batches."""
        may_be_empty = not self._seeks  # a declared loader may have resumed at the end of an epoch
        while True:
            epoch, began = self.position // self._length if self._length else 0, self.position
            self.passes += 1
            self._note_step()
            is_resumed, self._is_resumed = self._is_resumed, False
            if is_resumed and repeats and began == epoch * self._length and epoch - 1 in self._shuffled:
                # A sampler may draw once more when it finds its epoch at an end, which the next order depends on.
                epoch -= can_skip(self.first) and getattr(self.first, "num_workers", 0) == 0
            if (count := (yield from self._read_epoch(epoch))) is None:
                may_be_empty = not self._seeks
                continue
            if self._is_spent_once:
                return
            if count == 0 and self.position == began == 0:
                raise MurmurError("The loader has no batches: is there less data than one batch, with drop_last?")
            if not self._length and count and (self.position == began or (self._seeks and self.position > count)):
                self._length = count  # the position was in a later epoch of a stream
                continue
            self._length = self._length or count
            self.position = (epoch + 1) * self._length  # an epoch may be shorter or longer than stated
            if not repeats or (count == 0 and not may_be_empty):
                return
            may_be_empty = False

    def _read_epoch(self, epoch: int) -> Generator[T, None, int | None]:
        """Returns the epoch's number of batches, or None if a `seek` has left it."""
        start = epoch * self._length
        # An epoch that is read again gets the same order, but the loop's own random numbers must not repeat.
        present = states_of(self._generators) if epoch in self._shuffled and self.position > start else []

        def go_on() -> None:
            set_states(self._generators, present)
            present.clear()

        set_states(self._generators, self._shuffled.get(epoch, []))
        self._shuffled = {epoch: states_of(self._generators)} if self._seeks else {}
        loader = self._loader_of(epoch)
        count = self.position - start if self._seeks and can_skip(loader) else 0
        for batch in open_epoch(loader, epoch, count, go_on):
            count += 1
            if self._unwanted or (self._seeks and start + count <= self.position):
                self._unwanted = max(0, self._unwanted - 1)
                if start + count == self.position:
                    go_on()
                continue
            go_on()
            self.position += 1
            reached, seeks = self.position, self._sought
            yield batch
            self._note_step()
            is_ahead = reached <= self.position < start + (self._length or math.inf)
            if seeks != self._sought and not (self._seeks and is_ahead and not can_skip(loader)):
                return None
        go_on()
        return count

    def _note_step(self) -> None:
        self._before_step = self._before_step or (self._shuffled, states_of(self._generators))

    def _loader_of(self, epoch: int) -> Iterable[T]:
        loader = self.loader
        return loader if isinstance(loader, Iterable) or not callable(loader) else loader(epoch)
