"""Copies between host and devices. Each waits for all kernels queued before it, so small tensors travel together."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import TypeVar

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

Floats = NDArray[np.float32]
K = TypeVar("K")

HOST = torch.device("cpu")
BATCH_VALUES = 2**20


def batches(items: Iterable[K], length: Callable[[K], int]) -> Iterator[list[K]]:
    """Bounds the memory that one copy needs on either side."""
    batch: list[K] = []
    values = 0
    for item in items:
        if batch and values + length(item) > BATCH_VALUES:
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


def is_capturing() -> bool:
    """Whether a CUDA graph is being recorded, whose replays would repeat whatever is done now."""
    return bool(torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing())


def download(tensors: Mapping[K, Tensor]) -> dict[K, Tensor]:
    return move(tensors, lambda _: HOST)


def move(tensors: Mapping[K, Tensor], device: Callable[[K], torch.device]) -> dict[K, Tensor]:
    """Flat tensors on their new devices. One that is there already is not copied."""
    moved = {key: tensor.flatten() for key, tensor in tensors.items()}
    routes: dict[tuple[torch.device, torch.device, torch.dtype], list[K]] = {}
    for key, tensor in moved.items():
        if tensor.device != (target := device(key)):
            routes.setdefault((tensor.device, target, tensor.dtype), []).append(key)
    for (_, target, _), keys in routes.items():
        parts = [moved[key] for key in keys]
        whole = torch.cat(parts) if len(parts) > 1 else parts[0]
        moved |= zip(keys, whole.to(target).split([len(part) for part in parts]), strict=True)
    return moved
