"""A tensor of a model, with what it is to the swarm."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Literal

import torch
from torch import Tensor, nn

Role = Literal["trained", "statistic", "constant", "local"]


@dataclass(frozen=True)
class Entry:
    name: str
    # Looked up each time: modules replace their buffers by assignment, and so does `model.to`.
    get: Callable[[], Tensor]
    role: Role = "trained"
    owner: nn.Module | None = None  # of a buffer


def is_finite(value: Tensor) -> bool:
    """Needs no temporary tensor of its size."""
    return value.numel() == 0 or bool(torch.stack(value.aminmax()).isfinite().all())
