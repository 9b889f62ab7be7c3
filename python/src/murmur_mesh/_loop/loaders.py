"""Begins an epoch of a loader, if possible at a later batch without loading the earlier ones."""

import copy
from collections.abc import Callable, Iterable, Iterator
from importlib import import_module
from itertools import chain, islice
from typing import Any, TypeVar

import torch
from torch.utils.data import BatchSampler, DataLoader, IterableDataset

from .._tensors.sharding import is_a

T = TypeVar("T")


def parts_of(loader: Any) -> list[object]:
    """Whatever may have a generator, or need to know the epoch."""
    if is_a(loader, "tqdm"):
        return parts_of(loader.iterable)
    parts = [loader, *(getattr(loader, name, None) for name in ("sampler", "batch_sampler", "dataset"))]
    return [*parts, *(getattr(each, "sampler", None) for each in parts if isinstance(each, BatchSampler))]


def can_skip(loader: Any) -> bool:
    """Whether it loads by index, in PyTorch's own way."""
    inner = loader.base_dataloader if is_a(loader, "DataLoaderShard") else loader
    is_plain = getattr(type(inner), "__iter__", None) is DataLoader.__iter__
    return is_plain and not isinstance(inner.dataset, IterableDataset)


def open_epoch(loader: Iterable[T], epoch: int, skipped: int, on_skipped: Callable[[], None]) -> Iterator[T]:
    """`skipped` must be 0 unless `can_skip`. `on_skipped` is called before the next batch is loaded, if possible."""
    rest = _without_first(loader, skipped, on_skipped) if skipped else loader
    for each in {id(each): each for each in (*parts_of(loader), rest)}.values():
        if callable(set_epoch := getattr(each, "set_epoch", None)):
            set_epoch(epoch)
    inner: Any = getattr(rest, "base_dataloader", rest)
    if epoch == 0 or not getattr(inner, "persistent_workers", False):
        return iter(rest)
    # Persistent workers draw their seed in the first epoch. Drawn in a later one, it would change that epoch's order.
    own, inner.generator = inner.generator, torch.Generator()
    inner.generator.seed()
    try:
        batches = iter(rest)
        return chain(list(islice(batches, 1)), batches)
    finally:
        inner.generator = own


def _without_first(loader: Any, skipped: int, on_skipped: Callable[[], None]) -> Any:
    if is_a(loader, "DataLoaderShard"):
        return import_module("accelerate").skip_first_batches(loader, skipped)
    # A copy keeps all arguments, also those of a subclass. DataLoader refuses to have its samplers assigned.
    rest, name = copy.copy(loader), "sampler" if loader.batch_sampler is None else "batch_sampler"
    vars(rest).update({name: _Rest(getattr(loader, name), skipped, on_skipped), "_iterator": None})
    return rest


class _Rest:
    def __init__(self, indices: Iterable[object], skipped: int, on_skipped: Callable[[], None]) -> None:
        self._indices, self._skipped, self._on_skipped = indices, skipped, on_skipped

    def __iter__(self) -> Iterator[object]:
        return self._after_skipping(iter(self._indices))

    def _after_skipping(self, indices: Iterator[object]) -> Iterator[object]:
        for _ in islice(indices, self._skipped):
            pass
        self._on_skipped()
        yield from indices
