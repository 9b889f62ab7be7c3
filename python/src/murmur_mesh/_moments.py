"""The optimizer's moments, which partners share so that all sites scale their gradients alike."""

import threading
from collections.abc import Callable, Sequence

import numpy as np
import torch
from torch import Tensor
from torch.optim import Optimizer

from ._parameters import THREAD_SAFE_DEVICES, Floats, Parameters, Piece

Key = tuple[int, str]
"""The index of a piece, and "first" or "second"."""


class Moments:
    """Knows the state of Adam and its relatives, of RMSprop, and momentum. Only `commit` changes the optimizer."""

    def __init__(self, parameters: Parameters, optimizers: Callable[[], Sequence[Optimizer]]) -> None:
        self._parameters, self._optimizers = parameters, optimizers
        # One entry for each part of a piece, so a paused loop collects no more than one copy.
        self._pending: dict[tuple[Key, int], tuple[Floats, float]] = {}
        # Of devices that only the loop's thread may read: what was asked for, and what the loop then copied.
        self._wanted: set[Key] = set()
        self._copies: dict[Key, Tensor] = {}
        self._groups: dict[tuple[int, int], int] = {}
        self._lock = threading.Lock()

    def read(self, moment: str, offset: int, length: int) -> Floats:
        values = np.zeros(length, np.float32)
        with self._lock:
            for index, span, part in self._parameters.split(offset, values):
                if self._parameters.pieces[index].tensor().device.type in THREAD_SAFE_DEVICES:
                    found = self._corrected((index, moment))
                else:
                    self._wanted.add((index, moment))
                    found = self._copies.get((index, moment))
                if found is not None:
                    part[:] = found[span].cpu().numpy()
        return values

    def mix(self, moment: str, offset: int, values: Floats, share: float) -> None:
        with self._lock:
            for index, span, part in self._parameters.split(offset, values):
                # Dropping an earlier partner's second moment would leave its first one without a bound.
                place = (index, moment), span.start
                if place not in self._pending:
                    self._pending[place] = part.copy(), share
                    continue
                earlier, taken = self._pending[place]
                both = share + (1 - share) * taken
                self._pending[place] = earlier + (part - earlier) * np.float32(share / both), both

    def commit(self) -> list[Key]:
        """Moves what has arrived into the optimizer. Returns what changed."""
        if not (self._pending or self._wanted):
            return []
        changed: list[Key] = []
        with self._lock:
            for (key, start), (values, share) in self._pending.items():
                if found := self._find(key):
                    tensor, bias = found
                    flat = tensor.flatten().to(torch.promote_types(tensor.dtype, torch.float32))
                    flat[start : start + len(values)].lerp_(torch.from_numpy(values).to(flat).mul_(bias), share)
                    tensor.copy_(flat.view(tensor.shape))
                    changed.append(key)
            self._copies |= {key: copy.cpu() for key in self._wanted if (copy := self._corrected(key)) is not None}
            self._pending, self._wanted = {}, set()
        return changed

    def tensor(self, key: Key) -> Tensor:
        found = self._find(key)
        assert found
        return found[0]

    def _corrected(self, key: Key) -> Tensor | None:
        if found := self._find(key):
            return found[0].flatten().float() / found[1]
        # Momentum alone travels as a multiple of its own size.
        first = self._corrected((key[0], "first")) if key[1] == "second" else None
        return None if first is None else first.square().mean().expand_as(first)

    def _find(self, key: Key) -> tuple[Tensor, float] | None:
        """The optimizer's own tensor, and its ratio to the bias-corrected moment."""
        piece, is_first = self._parameters.pieces[key[0]], key[1] == "first"
        parameter = piece.entry.get()
        optimizer = next((each for each in self._optimizers() if each.state.get(parameter)), None)
        if optimizer is None:
            return None
        state, group = optimizer.state[parameter], optimizer.param_groups[self._group(optimizer, piece)]
        step = float(state.get("step", 0))
        if "exp_avg_sq" in state and "betas" in group:
            tensor = state.get("exp_avg" if is_first else "exp_avg_sq")
            bias = 1 - float(group["betas"][0 if is_first else 1]) ** step
        elif "square_avg" in state and "alpha" in group and not (is_first or group.get("centered")):
            tensor, bias = state["square_avg"], 1 - group["alpha"] ** step
        elif is_first and set(state) == {"momentum_buffer"} and group.get("momentum", 1) < 1:
            tensor = state["momentum_buffer"]
            bias = (1 - group.get("dampening", group["momentum"])) / (1 - group["momentum"])
        else:
            return None
        # 8-bit optimizers keep integers, or subclasses of Tensor.
        if type(tensor) is not Tensor or not tensor.is_floating_point() or tensor.shape != parameter.shape or bias <= 0:
            return None
        return (tensor[piece.rows] if tensor.dim() > 0 else tensor), bias

    def _group(self, optimizer: Optimizer, piece: Piece) -> int:
        key = id(optimizer), id(piece.entry.get())
        if self._groups.get(key, len(optimizer.param_groups)) >= len(optimizer.param_groups):
            for index, group in enumerate(optimizer.param_groups):
                self._groups |= {(id(optimizer), id(parameter)): index for parameter in group["params"]}
        return self._groups.get(key, 0)
