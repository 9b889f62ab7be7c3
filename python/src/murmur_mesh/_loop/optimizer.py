"""Watches the user's optimizer, and keeps its state between sessions."""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.optim import Optimizer
from torch.optim.optimizer import register_optimizer_step_post_hook, register_optimizer_step_pre_hook

from .._base.errors import MurmurError, warn
from .._base.files import save_file
from .._tensors.ranks import Site
from .._tensors.sharding import is_a, is_sharded, local, unsupported
from .._tensors.transfer import Number, download, number, strided
from .optimizer_state import clear, load, make_state, read, stored, updated_by
from .scaler import watch_scalers
from .weight_copies import WeightCopies

FILE = "optimizer.pt"
ZERO = "ZeroRedundancyOptimizer"
PROBED_TENSORS = 8
PROBED_VALUES = 256

Optimizers = Optimizer | Sequence[Optimizer]
Arguments = tuple[tuple[Any, ...], dict[str, Any]]
Average = Callable[[set[nn.Parameter], float | None], bool]
"""Called when these parameters' gradients are complete: see `Sums.average`."""


class WatchedOptimizer:
    """All optimizers of a model, also those that the script makes later."""

    def __init__(self, optimizer: Optimizers, model: nn.Module, site: Site) -> None:
        layers = [_layers(each) for each in (optimizer if isinstance(optimizer, list | tuple) else [optimizer])]
        self.noisy = [layer for each in layers for layer in each if hasattr(layer, "noise_multiplier")]
        """The wrappers of Opacus."""
        self.optimizers = [each[-1] for each in layers]
        """Those in use, without their wrappers. The list is replaced and never changed, so any thread may read it."""
        self._own = set(model.parameters())
        self._site = site
        self.partitioned = {value for value in self._own if is_sharded(value)}.union(*map(_partitioned, layers))
        """Parameters whose state is not the same at all ranks."""
        self.before_step: Callable[[], None] | None = None
        self.after_step: Callable[[], None] | None = None
        self.after_update: Callable[[Optimizer, Number], None] | None = None
        """Called with an optimizer, without its wrappers, that has stepped, and whether its gradients overflowed."""
        self.average: Average | None = None
        self.has_scaler = False
        self.overflows: Number = 0
        """Above 0 if GradScaler has left out an update. `Skips` resets it after each step."""
        self._calls = 0
        self._scale: float | None = None
        self._withheld: dict[nn.Parameter, torch.Tensor] = {}
        self._is_in_zero = False
        self.updated = updated = {value for each in layers for value in updated_by(each[-1]) | _partitioned(each)}
        strangers = updated - self._own
        if strangers == updated:
            raise MurmurError("The optimizer updates none of the model's parameters; master weights are not supported")
        if strangers:
            warn(f"The optimizer updates {len(strangers)} tensors outside the model, which are not averaged")
        trained = [value for value in model.parameters() if value.requires_grad and value in updated]
        self.probed = trained[:: -max(1, len(trained) // PROBED_TENSORS)]
        self._probe: list[torch.Tensor] | None = None
        self._saved: list[dict[str, Any]] = []
        self._has_stepped = self._was_seen = False
        self.has_seen_another = False
        """Whether an optimizer of some other model has stepped."""
        self.copies = WeightCopies(trained)
        self.problem: MurmurError | None = None
        """Why these optimizers cannot work with averaged weights."""
        for each in layers:
            self._inspect(each)
        self._hooks = [register_optimizer_step_pre_hook(self._before), register_optimizer_step_post_hook(self._on_step)]
        self._unwatch_scalers = watch_scalers(self._scaling)

    @property
    def learning_rate(self) -> Number:
        rate = self.optimizers[0].param_groups[0].get("lr")
        return math.nan if rate is None else number(rate)

    def take_step(self) -> bool:
        """Whether the model has been updated since the last call."""
        self._was_seen, self._has_stepped = self._has_stepped, False
        self.copies.find()
        if self._was_seen:
            self._saved = []
            return True
        # A replayed CUDA graph and a hand-written update run no hook, so only the values tell.
        before, self._probe = self._probe, self._take_probe()
        has_changed = before is not None and not all(map(torch.equal, before, self._probe))
        return self._site.sum(has_changed)[0] > 0 if self.partitioned else has_changed

    def owners(self, tensors: list[torch.Tensor]) -> list[int]:
        """The first rank that has each tensor's state. All ranks call this together."""
        own = {value for each in self.optimizers for value in updated_by(each)}
        held = self._site.gather([value in own for value in tensors])
        return [ranks.index(True) if any(ranks) else 0 for ranks in zip(*held, strict=True)]

    def settle(self) -> None:
        """Called after the swarm has changed the model, which is not a step."""
        self._probe = None if self._was_seen else self._take_probe()

    def close(self) -> None:
        self.before_step = self.after_step = self.after_update = self.average = None
        self._unwatch_scalers()
        for hook in self._hooks:
            hook.remove()

    def reset(self, steps: int | None) -> None:
        """Resets all state. With `steps`, makes empty state of that age, for another site's moments."""
        self._saved = []
        hooks = self.before_step, self.after_step, self.after_update, self.average, self._has_stepped
        self.before_step = self.after_step = self.after_update = self.average = None
        for value in self._own:
            for copy in self.copies.of(value):
                local(copy).copy_(local(value))
        for optimizer in self.optimizers:
            clear(optimizer, self.copies.names)
            if steps:
                make_state(optimizer, steps)
        self.before_step, self.after_step, self.after_update, self.average, self._has_stepped = hooks

    def save(self, directory: Path, step: int) -> None:
        """As with the peer's checkpoints, a diverged state does not replace the last good one."""
        samples = download({value: strided(local(value), PROBED_VALUES) for value in self.probed})
        if (self._site.is_leader or self.partitioned) and all(each.isfinite().all() for each in samples.values()):
            first, *others = (stored(each, self.copies) for each in self.optimizers)
            save_file({"step": step, **first, "others": others}, self._path(directory), "The optimizer's state")

    def resume(self, directory: Path, step: int) -> None:
        """Loads the latest state: one from a nearby step beats none. Hyperparameters stay as the script has them."""
        site, path = self._site, self._path(directory)
        saved = read(path, step) if site.is_leader or self.partitioned else []
        if site.is_leader and not path.exists() and any(directory.glob("optimizer*.pt")):
            warn("The optimizer starts afresh, because its state was saved by other ranks or sharded differently")
        if self.partitioned:
            self._saved = saved if all(site.gather(bool(saved))) else []
        else:
            self._saved = self._shared(saved) if site.size > 1 else saved
        unclaimed = list(self._saved)
        for optimizer in self.optimizers:
            load(optimizer, unclaimed, self.copies)

    def _path(self, directory: Path) -> Path:
        return directory / (self._site.own_file(FILE) if self.partitioned else FILE)

    def _shared(self, saved: list[dict[str, Any]]) -> list[dict[str, Any]]:
        device = self.probed[0].device if self.probed else torch.device("cpu")
        outline = self._site.share([{**each, "state": {key: {} for key in each["state"]}} for each in saved])
        return [
            {**each, "state": {key: self._site.share_state(state, device) for key, state in each["state"].items()}}
            for each in saved or outline
        ]

    def _take_probe(self) -> list[torch.Tensor]:
        flat = (local(value).flatten() for value in self.probed)
        return [value[:: max(1, len(value) // PROBED_VALUES)].nan_to_num() for value in flat]

    def _inspect(self, layers: list[Optimizer]) -> None:
        self.copies.optimizers.update(layers)
        self.copies.find()
        self.problem = self.problem or next(filter(None, map(self.copies.problem, reversed(layers))), None)

    def _adopt(self, layers: list[Optimizer]) -> bool:
        """Whether this is one of the model's optimizers."""
        if (optimizer := layers[-1]) not in self.optimizers:
            if not (updated := updated_by(optimizer) | _partitioned(layers)) & self._own:
                return False
            self.partitioned |= _partitioned(layers)
            self.optimizers = [*(each for each in self.optimizers if not updated_by(each) <= updated), optimizer]
            self._inspect(layers)
            load(optimizer, self._saved, self.copies)
        return True

    @contextmanager
    def _scaling(self, optimizer: Optimizer) -> Iterator[None]:
        """Notes an overflow. Under all-reduce it then steps the optimizer without gradients, as the other sites do."""
        layers: list[Optimizer] = []
        with suppress(MurmurError):  # a scaler also takes objects that only look like an optimizer
            layers = _layers(optimizer)
        if not (layers and self._adopt(layers)):
            yield
            return
        self.has_scaler = True
        calls, self._scale = self._calls, 1.0
        try:
            yield
            # Opacus also leaves out steps by itself, and must not add noise to an overflow.
            if self._calls == calls and not any(hasattr(each, "noise_multiplier") for each in layers):
                self.overflows, self._scale = 1, math.inf
                if self.average:
                    optimizer.step()
        finally:
            self._scale = None

    def _complete(self, average: Average, updated: set[nn.Parameter], scale: float | None) -> None:
        """A hook cannot stop the step, but optimizers pass over parameters without a gradient."""
        if not average(updated, scale):
            self._withheld = {each: each.grad for each in updated if each.grad is not None}
            for each in updated:
                each.grad = None

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _before(self, stepping: Optimizer, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments | None:
        layers = _layers(stepping)
        if not self._adopt(layers):
            self.has_seen_another = True
            return None
        if self.before_step and not self._is_in_zero:
            self.before_step()
        # Wrappers may still unscale gradients or add noise. But inside ZeRO, a rank sees only some parameters.
        is_zero = is_a(stepping, ZERO)
        is_due = is_zero or (stepping is layers[-1] and not self._is_in_zero)
        self._is_in_zero |= is_zero
        if not (is_due and (average := self.average)):
            return None
        scale = getattr(stepping, "grad_scale", None)
        scale = math.inf if _overflow(stepping) else self._scale if scale is None else float(scale)
        complete = partial(self._complete, average, updated_by(stepping), scale)
        if callable(closure := kwargs.get("closure")):
            return args, {**kwargs, "closure": _followed_by(closure, complete)}
        if len(args) > 1 and callable(args[1]):
            return (args[0], _followed_by(args[1], complete), *args[2:]), kwargs
        complete()
        return None

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _on_step(self, stepping: Optimizer, *_: object) -> None:
        self._is_in_zero &= not is_a(stepping, ZERO)
        if self.after_step and not self._is_in_zero and _layers(stepping)[-1] in self.optimizers:
            self.after_step()
        if stepping in self.optimizers:
            overflow = _overflow(stepping)
            if self.after_update:
                self.after_update(stepping, overflow)
            self._has_stepped = True
            self._calls += 1
            self.overflows = self.overflows + overflow
        while self._withheld and stepping in self.optimizers:
            parameter, gradient = self._withheld.popitem()
            parameter.grad = gradient.zero_()


def _overflow(optimizer: Optimizer) -> Number:
    """GradScaler calls a fused optimizer even so, and leaves it to skip the step."""
    found = getattr(optimizer, "found_inf", None)
    return 0 if found is None else number(found)


def _followed_by(closure: Callable[[], object], then: Callable[[], None]) -> Callable[[], object]:
    """Lightning makes its backward pass inside the step."""

    def both() -> object:
        loss = closure()
        then()
        return loss

    return both


def _layers(optimizer: object) -> list[Optimizer]:
    """An optimizer inside the wrappers of accelerate, Lightning, Opacus and ZeRO, outermost first."""
    inner = getattr(optimizer, "original_optimizer", None) or getattr(optimizer, "optimizer", None)
    if is_a(optimizer, ZERO):
        inner = getattr(optimizer, "optim", None)
    layers = [optimizer] if isinstance(optimizer, Optimizer) else []
    if isinstance(inner, Optimizer) and inner is not optimizer:
        layers += _layers(inner)
    if not layers:
        raise MurmurError(f"Expected a torch.optim.Optimizer, a list of them or None, got {type(optimizer).__name__}")
    return layers


def _partitioned(layers: list[Any]) -> set[nn.Parameter]:
    """The parameters that ZeRO divides among the ranks."""
    zero = next((layer for layer in layers if is_a(layer, ZERO)), None)
    if zero is None:
        return set()
    if zero is layers[-1]:
        raise MurmurError(f"{ZERO} with overlap_with_ddp is not supported: call its step() in your loop instead")
    if zero.world_size != torch.distributed.get_world_size():
        raise unsupported(f"{ZERO} over a subgroup of the ranks")
    return updated_by(zero)
