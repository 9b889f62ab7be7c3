"""Copies between host and devices. Each has a fixed cost, so small tensors travel together."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Generic, SupportsFloat, TypeVar

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from .streams import has_streams, is_capturing, pinned, reached, upload

Floats = NDArray[np.float32]
Number = float | Tensor
"""A tensor only if its value is on a device, where reading it would wait."""
K = TypeVar("K")

HOST = torch.device("cpu")
BATCH_VALUES = 2**20
# PyTorch never returns pinned memory to the system, so a longer copy does without.
MOST_PINNED_BYTES = 2**26


def batches(items: Iterable[K], length: Callable[[K], int], most: int | None = None) -> Iterator[list[K]]:
    """Bounds the memory that one copy needs on either side."""
    batch: list[K] = []
    values = 0
    for item in items:
        if batch and values + length(item) > (most or BATCH_VALUES):
            yield batch
            batch, values = [], 0
        batch.append(item)
        values += length(item)
    if batch:
        yield batch


def strided(tensor: Tensor, count: int) -> Tensor:
    """About so many of its values. An even stride would stay in a few columns."""
    return tensor.flatten()[:: tensor.numel() // count | 1]


def writing(tensor: Tensor) -> AbstractContextManager[object]:
    """A buffer that was made under `inference_mode` can be changed only there."""
    return torch.inference_mode() if tensor.is_inference() else nullcontext()


def number(value: SupportsFloat) -> Number:
    """A value as it is now, without waiting for its device."""
    if not isinstance(value, Tensor):
        return float(value)
    value = value.detach()
    return (
        value.reshape(()).to(torch.float32, copy=True) if type(value) is Tensor and not value.is_cpu else float(value)
    )


class Late(Generic[K]):
    """Flat tensors on their way to the host. From a card they travel when the caller's stream gets there."""

    def __init__(self, tensors: Mapping[K, Tensor], devices: Iterable[torch.device] = ()) -> None:
        """`get` also waits for what is now queued on `devices`. A tensor on the host is not copied."""
        self._tensors = _routed(tensors, lambda _: HOST)
        cards = filter(has_streams, {*devices, *(each.device for each in tensors.values())})
        self._events = [reached(torch.cuda.current_stream(each)) for each in cards]
        self.is_late = bool(self._events)

    def get(self) -> dict[K, Tensor]:
        """Any thread may wait here."""
        for event in self._events:
            event.synchronize()
        return self._tensors


def download(tensors: Mapping[K, Tensor]) -> dict[K, Tensor]:
    """Flat tensors on the host. Waits for all that is queued on the caller's stream."""
    return Late(tensors).get()


def move(tensors: Mapping[K, Tensor], device: Callable[[K], torch.device]) -> dict[K, Tensor]:
    """Flat tensors on their new devices. One that is there already is not copied, and an upload does not wait."""
    down = {key: tensor for key, tensor in tensors.items() if device(key) == HOST}
    moved = download(down) | _routed({key: tensor for key, tensor in tensors.items() if key not in down}, device)
    return {key: moved[key] for key in tensors}


def _routed(tensors: Mapping[K, Tensor], device: Callable[[K], torch.device]) -> dict[K, Tensor]:
    moved = {key: tensor.flatten() for key, tensor in tensors.items()}
    routes: dict[tuple[torch.device, torch.device, torch.dtype], list[K]] = {}
    for key, tensor in moved.items():
        if tensor.device != (target := device(key)):
            routes.setdefault((tensor.device, target, tensor.dtype), []).append(key)
    for (_, target, _), keys in routes.items():
        parts = [moved[key] for key in keys]
        moved |= zip(keys, _joined(parts, target).split([len(part) for part in parts]), strict=True)
    return moved


def _joined(parts: list[Tensor], target: torch.device) -> Tensor:
    source, dtype, length = parts[0].device, parts[0].dtype, sum(map(len, parts))
    may_pin = 0 < length * dtype.itemsize <= MOST_PINNED_BYTES and not is_capturing()
    if may_pin and source == HOST and has_streams(target):
        return upload(torch.cat(parts, out=pinned(length, dtype)), target)
    whole = torch.cat(parts) if len(parts) > 1 else parts[0]
    if may_pin and target == HOST and has_streams(source):
        return pinned(length, dtype).copy_(whole, non_blocking=True)
    return whole.to(target)
