"""Watches the user's optimizer, and keeps its state between sessions."""

import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.optim import Optimizer
from torch.optim.optimizer import register_optimizer_step_post_hook, register_optimizer_step_pre_hook

from ._errors import MurmurError, warn
from ._files import save_file
from ._site import Site

FILE = "optimizer.pt"
PROBED_TENSORS = 8
PROBED_VALUES = 256

Optimizers = Optimizer | Sequence[Optimizer]


class WatchedOptimizer:
    """All optimizers of a model, also those that the script makes later."""

    def __init__(self, optimizer: Optimizers, model: nn.Module) -> None:
        layers = [_layers(each) for each in (optimizer if isinstance(optimizer, list | tuple) else [optimizer])]
        self.is_private = any(hasattr(layer, "noise_multiplier") for each in layers for layer in each)
        self.optimizers = [each[-1] for each in layers]
        """Those in use, without their wrappers. The list is replaced and never changed, so any thread may read it."""
        self._own = set(model.parameters())
        updated = {value for each in self.optimizers for value in _updated(each)}
        strangers = updated - self._own
        if strangers == updated:
            raise MurmurError("The optimizer updates none of the model's parameters; master weights are not supported")
        if strangers:
            warn(f"The optimizer updates {len(strangers)} tensors outside the model, which are not averaged")
        trained = [value for value in model.parameters() if value.requires_grad and value in updated]
        self._probed = trained[:: -max(1, len(trained) // PROBED_TENSORS)]
        self._probe: list[torch.Tensor] | None = None
        self._saved: list[dict[str, Any]] = []
        self._has_stepped = self._was_seen = False
        self._hooks = [register_optimizer_step_pre_hook(self._adopt), register_optimizer_step_post_hook(self._on_step)]

    @property
    def learning_rate(self) -> float:
        rate = self.optimizers[0].param_groups[0].get("lr")
        return math.nan if rate is None else float(rate)

    def take_step(self) -> bool:
        """Whether the model has been updated since the last call."""
        self._was_seen, self._has_stepped = self._has_stepped, False
        if self._was_seen:
            self._saved = []
            return True
        # A replayed CUDA graph and a hand-written update run no hook, so only the values tell.
        before, self._probe = self._probe, self._take_probe()
        return before is not None and not all(map(torch.equal, before, self._probe))

    def settle(self) -> None:
        """Called after the swarm has changed the model, which is not a step."""
        self._probe = None if self._was_seen else self._take_probe()

    def close(self) -> None:
        for hook in self._hooks:
            hook.remove()

    def save(self, directory: Path, step: int) -> None:
        first, *others = ({"kind": _kind(each), "state": each.state_dict()["state"]} for each in self.optimizers)
        save_file({"step": step, **first, "others": others}, directory / FILE, "The optimizer's state")

    def resume(self, directory: Path, step: int, site: Site) -> None:
        """Loads the state saved at this very step. Hyperparameters stay as the script has them."""
        self._saved = site.share(_read(directory / FILE, step) if site.is_leader else [])
        unclaimed = list(self._saved)
        for optimizer in self.optimizers:
            _load(optimizer, unclaimed)

    def _take_probe(self) -> list[torch.Tensor]:
        flat = (value.detach().flatten() for value in self._probed)
        return [value[:: max(1, len(value) // PROBED_VALUES)].nan_to_num() for value in flat]

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _adopt(self, stepping: Optimizer, *_: object) -> None:
        if (optimizer := _layers(stepping)[-1]) in self.optimizers or not (updated := _updated(optimizer)) & self._own:
            return
        self.optimizers = [*(each for each in self.optimizers if not _updated(each) <= updated), optimizer]
        _load(optimizer, self._saved)

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _on_step(self, stepping: Optimizer, *_: object) -> None:
        self._has_stepped |= stepping in self.optimizers


def _layers(optimizer: object) -> list[Optimizer]:
    """An optimizer inside the wrappers of accelerate, Lightning and Opacus, outermost first."""
    inner = getattr(optimizer, "original_optimizer", None) or getattr(optimizer, "optimizer", None)
    layers = [optimizer] if isinstance(optimizer, Optimizer) else []
    if isinstance(inner, Optimizer) and inner is not optimizer:
        layers += _layers(inner)
    if not layers:
        raise MurmurError(f"Expected a torch.optim.Optimizer, a list of them or None, got {type(optimizer).__name__}")
    return layers


def _updated(optimizer: Optimizer) -> set[nn.Parameter]:
    return {value for group in optimizer.param_groups for value in group["params"]}


def _kind(optimizer: Optimizer) -> list[object]:
    shapes = [[list(value.shape) for value in group["params"]] for group in optimizer.param_groups]
    return [type(optimizer).__name__, shapes]


def _load(optimizer: Optimizer, saved: list[dict[str, Any]]) -> None:
    """Takes the first state of its kind out of `saved`."""
    index = next((i for i, each in enumerate(saved) if each["kind"] == _kind(optimizer)), None)
    if index is not None and (state := saved.pop(index)["state"]):
        optimizer.load_state_dict({**optimizer.state_dict(), "state": state})


def _read(path: Path, step: int) -> list[dict[str, Any]]:
    if not path.exists():
        return []
    try:
        saved = torch.load(path, map_location="cpu", weights_only=True)
        states = [{"kind": each["kind"], "state": dict(each["state"])} for each in (saved, *saved.get("others", []))]
        return states if saved["step"] == step else []
    except Exception as error:  # torch.load has no error type of its own
        warn(f"The optimizer starts afresh, because {path} cannot be read: {type(error).__name__}")
        return []
