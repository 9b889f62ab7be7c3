"""The position in a site's data."""

import secrets
from collections.abc import Iterable, Iterator, Sized
from contextlib import suppress
from pathlib import Path
from typing import Generic, TypeVar

import torch

from ._errors import MurmurError, warn
from ._files import save_file

T = TypeVar("T")

# Skipped batches are still loaded.
MOST_SHIFTED = 64


class Batches(Generic[T]):
    """Goes through a loader from any position, which counts the batches of all epochs."""

    def __init__(self, loader: Iterable[T], *, keeps_position: bool, is_private: bool = False) -> None:
        """`keeps_position` says that the loader is declared state, and so restores its own."""
        self.loader = loader
        self.position = self.passes = self._shift = 0
        self._is_spent_once = isinstance(loader, Iterator)
        self._seeks = not (keeps_position or self._is_spent_once)
        self._length = 0  # unknown
        with suppress(TypeError):  # a DataLoader of a stream
            self._length = len(loader) if isinstance(loader, Sized) else 0
        self._marked = 1, 1  # a step, and the position after it
        own = (getattr(each, "generator", None) for each in self._parts())
        self._generators = [torch.default_generator, *(each for each in own if isinstance(each, torch.Generator))]
        if is_private:  # a restored generator would repeat the noise, which then cancels between two updates
            self._generators = []
        self._shuffled: dict[int, list[torch.Tensor]] = {}  # their states when the present epoch began

    def mark(self, step: int) -> None:
        self._marked = step, self.position - self._shift

    def seek(self, step: int, *, shift: int = 0) -> None:
        """By the batches that a step has taken so far, which need not be a whole number."""
        self._shift = shift
        self.position = step * self._marked[1] // self._marked[0] + shift

    def draw_shift(self) -> int:
        """Secure sums that were repeated with the same batches, but without one site, would expose that site's."""
        return 1 + secrets.randbelow(max(1, min(MOST_SHIFTED, (self._length or MOST_SHIFTED) - 1)))

    def save(self, path: Path) -> None:
        save_file([self._marked, self._shuffled, self._states()], path, "The position in the data")

    def resume(self, path: Path) -> None:
        """A seeded script would otherwise shuffle as in its first epoch."""
        try:
            if path.exists():
                self._marked, self._shuffled, states = torch.load(path, weights_only=True)
                self._set_generators(states)
        except Exception as error:  # torch.load has no error type of its own
            warn(f"Some batches may be repeated, because {path} cannot be read: {type(error).__name__}")

    def read(self, *, repeats: bool) -> Iterator[T]:
        """To the end of the present epoch, unless it repeats."""
        may_be_empty = not self._seeks  # a declared loader may have resumed at the end of an epoch
        while True:
            epoch, skipped = divmod(self.position, self._length) if self._length else (0, self.position)
            present = self._states() if epoch in self._shuffled else []
            self._set_epoch(epoch)
            began, count = self.position, 0
            self.passes += 1
            for count, batch in enumerate(self.loader, 1):
                if count > skipped or not self._seeks:
                    self.position += 1
                    yield batch
                elif count == skipped:  # the loop's own random numbers must not repeat
                    self._set_generators(present)
            if self._is_spent_once:
                return
            if count == 0 and self.position == began == 0:
                raise MurmurError("The loader has no batches: is there less data than one batch, with drop_last?")
            if self.position == began and not self._length and count:
                self._length = count  # the position was in a later epoch of a stream
                continue
            self._length = self._length or count
            self.position = (epoch + 1) * self._length  # an epoch may be shorter or longer than stated
            if not repeats or (count == 0 and not may_be_empty):
                return
            may_be_empty = False

    def _set_epoch(self, epoch: int) -> None:
        """Gives each epoch an order of its own, and the same one when it is read again."""
        for each in self._parts():
            if callable(set_epoch := getattr(each, "set_epoch", None)):
                set_epoch(epoch)
        self._set_generators(self._shuffled.get(epoch, []))
        self._shuffled = {epoch: self._states()} if self._seeks else {}

    def _states(self) -> list[torch.Tensor]:
        return [each.get_state() for each in self._generators]

    def _set_generators(self, states: list[torch.Tensor]) -> None:
        for generator, state in zip(self._generators, states, strict=False):
            generator.set_state(state)

    def _parts(self) -> list[object]:
        return [self.loader, *(getattr(self.loader, name, None) for name in ("sampler", "batch_sampler", "dataset"))]
