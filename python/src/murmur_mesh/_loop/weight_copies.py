"""Copies of the weights inside an optimizer, such as Lookahead's slow weights, which would undo the swarm's changes."""

from collections.abc import Iterator, Sequence
from typing import Any
from weakref import WeakSet

import torch
from torch import Tensor
from torch.optim import Optimizer

from .._base.errors import MurmurError
from .._tensors.sharding import local
from .._tensors.transfer import strided

VALUES = 256
# Of the weights' norm. A new copy is at most one step from them, and a moment as far as zero is.
NEAR = 0.5
REMEDY = 'Use another optimizer, or start the run with settings={"averaging.algorithm": "all-reduce"}'


class WeightCopies:
    """Knows them by their values when they are made, since each optimizer has its own name for them."""

    def __init__(self, trained: Sequence[Tensor]) -> None:
        matrices = [value for value in trained if value.dim() > 1] or trained
        self._weights = matrices[:: len(matrices) // 8 | 1]  # an even stride would find only LoRA's zeros
        self.optimizers = WeakSet[Optimizer]()
        """With their wrappers."""
        self.names: set[str] = set()
        self._seen: set[str] = {"exp_avg", "exp_avg_sq", "momentum_buffer"}

    def of(self, parameter: Tensor) -> list[Tensor]:
        found = (state[name] for name in self.names for state in self._states(parameter) if name in state)
        return list(dict.fromkeys(each for each in found if _could_copy(each, parameter)))

    def find(self) -> None:
        """Looks at each entry of the state once."""
        states = [(state, weight) for weight in self._weights for state in self._states(weight)]
        for name in {name for state, _ in states for name in state} - self._seen:
            self._seen.add(name)
            if _are_near([(state[name], weight) for state, weight in states if _could_copy(state.get(name), weight)]):
                self.names.add(name)

    def problem(self, optimizer: Optimizer) -> MurmurError | None:
        """Why an optimizer's copy cannot simply be moved along with the weights."""
        kind = type(optimizer).__name__
        if "train_mode" in optimizer.param_groups[0] or hasattr(optimizer, "train_mode"):
            return MurmurError(
                f"The optimizer {kind} is schedule-free: it derives the model from its own copy of the weights, "
                f"which is not averaged, so each site would end with another, poor model. {REMEDY}"
            )
        for name, value in vars(optimizer).items():
            held = () if name in ("state", "param_groups") else _tensors(value)
            if any(_could_copy(each, own) and _are_near([(each, own)]) for each in held for own in self._weights[:2]):
                return MurmurError(
                    f"The optimizer {kind} keeps a copy of the weights in `{name}` instead of its state, "
                    f"from where it would undo what other sites teach. {REMEDY}"
                )
        return None

    def _states(self, parameter: Tensor) -> list[dict[str, Any]]:
        states = (getattr(each, "state", {}).get(parameter) for each in self.optimizers)
        return [state for state in states if isinstance(state, dict)]


def _could_copy(value: Any, weight: Tensor) -> bool:
    if not isinstance(value, Tensor) or isinstance(value, torch.nn.Parameter) or value.layout != torch.strided:
        return False
    is_plain = type(local(value)) is Tensor and value.is_floating_point()
    return is_plain and value.shape == weight.shape and local(value).data_ptr() != local(weight).data_ptr()


def _are_near(pairs: list[tuple[Tensor, Tensor]]) -> bool:
    if not pairs:
        return False
    sides = zip(*pairs, strict=True)
    copies, weights = (torch.cat([strided(local(each), VALUES).cpu().float() for each in side]) for side in sides)
    return bool(copies.dist(weights) < NEAR * weights.norm())


def _tensors(value: object, depth: int = 3) -> Iterator[Tensor]:
    if isinstance(value, Tensor):
        yield value
    elif depth and isinstance(value, list | tuple | dict):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _tensors(each, depth - 1)
