"""Watches the user's optimizer, and keeps its state between sessions. That state never travels."""

import math
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.optim import Optimizer

from ._errors import MurmurError, warn
from ._site import Site

FILE = "optimizer.pt"


class WatchedOptimizer:
    def __init__(self, optimizer: Optimizer, model: nn.Module) -> None:
        self._optimizer: Optimizer = getattr(optimizer, "optimizer", optimizer)  # accelerate wraps it
        if not isinstance(self._optimizer, Optimizer):
            raise MurmurError(f"Expected a torch.optim.Optimizer or None, got {type(optimizer).__name__}")
        updated = {value for group in self._optimizer.param_groups for value in group["params"]}
        strangers = updated - set(model.parameters())
        if strangers == updated:
            raise MurmurError("The optimizer updates none of the model's parameters; master weights are not supported")
        if strangers:
            warn(f"The optimizer updates {len(strangers)} tensors outside the model, which are not averaged")
        self._has_stepped = False
        self.hook = self._optimizer.register_step_post_hook(self._on_step)

    @property
    def learning_rate(self) -> float:
        rate = self._optimizer.param_groups[0].get("lr")
        return math.nan if rate is None else float(rate)

    def take_step(self) -> bool:
        """Whether it has updated the model since the last call."""
        has_stepped, self._has_stepped = self._has_stepped, False
        return has_stepped

    def save(self, directory: Path, step: int) -> None:
        temporary = directory / f"{FILE}.tmp"
        try:
            content = {"step": step, "kind": self._kind(), "state": self._optimizer.state_dict()["state"]}
            torch.save(content, temporary)
            temporary.replace(directory / FILE)
        except (OSError, RuntimeError) as error:
            temporary.unlink(missing_ok=True)
            warn(f"The optimizer's state was not saved: {error}")

    def resume(self, directory: Path, step: int, site: Site) -> None:
        """Loads the state saved at this very step. Hyperparameters stay as the script has them."""
        if state := site.share(self._read(directory / FILE, step) if site.is_leader else None):
            self._optimizer.load_state_dict({**self._optimizer.state_dict(), "state": state})

    def _read(self, path: Path, step: int) -> dict[int, Any] | None:
        if not path.exists():
            return None
        try:
            saved = torch.load(path, map_location="cpu", weights_only=True)
            return dict(saved["state"]) if (saved["step"], saved["kind"]) == (step, self._kind()) else None
        except Exception as error:  # torch.load has no error type of its own
            warn(f"The optimizer starts afresh, because {path} cannot be read: {type(error).__name__}")
            return None

    def _kind(self) -> list[object]:
        shapes = [[list(value.shape) for value in group["params"]] for group in self._optimizer.param_groups]
        return [type(self._optimizer).__name__, shapes]

    def _on_step(self, *_: object) -> None:
        self._has_stepped = True
