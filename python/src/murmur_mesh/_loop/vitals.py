"""Measures the loop's own steps, so that sites can find one that was set up differently: docs/reference/mistakes.md."""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor
from torch.nn.modules.batchnorm import _BatchNorm
from torch.optim import Optimizer
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._tensors.entry import Entry
from .._tensors.transfer import Late

TENSORS = 8
VALUES = 4096
# Measuring takes a pass over some gradients, so few are measured after the first.
FIRST_STEPS = (1, 2, 3, 4, 8, 16)
EVERY = 64
# Below this share of the full rate, rounding may swallow the update.
WARM = 0.1
# A site with more steps may spread the same warm-up over more of them.
WARM_UP_SLACK = 4
# At a site with one class, the variance between classes shows as a mean: up to this many times that within the class.
BETWEEN_CLASSES = 10
# Another site's classes may simply be louder, by this factor of the variance.
LOUDER = 5

Reading = dict[str, str | float]


class Vitals:
    """Makes no collective call, so it may run on one rank alone."""

    def __init__(self, entries: list[Entry], optimizers: Callable[[], Sequence[Optimizer]], *, private: bool) -> None:
        """A private site measures only its learning rate, which does not depend on its data."""
        entries = [] if private else entries
        trained = [entry.get() for entry in sorted(entries, key=lambda each: each.name) if entry.role == "trained"]
        # The gradient of a bias says more about a site's classes than about its setup.
        weights = [value for value in trained if value.dim() > 1] or trained
        self._weights = weights[:: max(1, math.ceil(len(weights) / TENSORS))]
        self._norms = [
            (entry.name, entry.owner)
            for entry in entries
            if entry.role == "statistic" and isinstance(entry.owner, _BatchNorm) and entry.name.endswith("running_var")
        ][:TENSORS]
        self._optimizers = optimizers
        self._rate = _Rate(optimizers)
        self._step = 1
        self._gradients: list[Tensor] = []
        self._samples: list[Late[int]] = []
        """From the start of a measured step, and then from before and after each of the swarm's changes."""
        self._hook = register_optimizer_step_post_hook(self._on_step)

    @contextmanager
    def ignoring(self) -> Iterator[None]:
        """Surrounds whatever lets the swarm change the model. The first one after `take` begins a step."""
        if self._samples:
            self._samples.append(self._sample())
        try:
            yield
        finally:
            if self.is_due and (self._weights or self._norms):
                self._samples.append(self._sample())

    def take(self, run_step: int) -> Callable[[], list[Reading]]:
        """Called after every optimizer step, with its number in the whole run. The result waits for the device."""
        rate = self._rate.read(self._step, run_step) if self.is_due else []
        samples = self._samples and [*self._samples, self._sample()]
        gradients = _late(self._gradients if samples else [])
        # Before its first step, a script may still load or cast the model.
        share = self._rate.share if self._step > 1 else 0
        self._step += 1
        self.restart()
        return lambda: rate + (self._readings(samples, gradients, share) if samples else [])

    def restart(self) -> None:
        """Called instead of `take` after a skipped step, so that the next one is measured in its place."""
        self._samples, self._gradients = [], []

    def _readings(self, samples: list[Late[int]], gradients: Late[int], share: float) -> list[Reading]:
        before, *swarms, after = map(_arrived, samples)
        for entered, left in zip(swarms[::2], swarms[1::2], strict=True):
            after = [value - (b - a) for value, a, b in zip(after, entered, left, strict=True)]
        count, readings = len(self._weights), []
        if share >= WARM:
            changes = [_size(b - a) for a, b in zip(before[:count], after, strict=False)]
            readings += _reading("update", "", _joint_size(changes) / share)
        readings += _reading("gradient", "", _joint_size(_arrived(gradients)))
        for index, (name, norm) in enumerate(self._norms):
            span = slice(count + 3 * index, count + 3 * index + 3)
            readings += _statistics(name, norm, before[span], after[span], with_mean=index == 0)
        return readings

    def close(self) -> None:
        self._hook.remove()

    @property
    def is_due(self) -> bool:
        return self._step in FIRST_STEPS or self._step % EVERY == 0

    def _sample(self) -> Late[int]:
        flat = (_local(value).flatten() for value in self._weights)
        parts = [value[:: len(value) // VALUES | 1] for value in flat]  # an even stride would stay in a few columns
        for _, norm in self._norms:
            parts += [norm.get_buffer(key).flatten() for key in ("running_mean", "running_var", "num_batches_tracked")]
        return _late(parts)

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _on_step(self, stepping: Optimizer, *_: object) -> None:
        if not self.is_due or stepping not in self._optimizers():
            return
        self._rate.note()
        if getattr(stepping, "grad_scale", None) is None:  # else a fused optimizer was given scaled gradients
            gradients = (value.grad for value in self._weights)
            self._gradients += [_size(_local(each)) for each in gradients if each is not None and not each.is_sparse]


class _Rate:
    """The learning rate of the largest parameter group, without its schedule: sites are at different points of that."""

    def __init__(self, optimizers: Callable[[], Sequence[Optimizer]]) -> None:
        self._optimizers = optimizers
        self._constructed = self._used = float(self._group()[1].get("lr") or 0)
        self._highest = 0.0
        self._may_rise = True
        self.share = 1.0
        """Of the full rate, in the step last read; 0 if the full rate is not known yet."""

    def note(self) -> None:
        """Called before a scheduler moves on."""
        self._used = self._group()[1].get("lr", 0)

    def read(self, own_step: int, run_step: int) -> list[Reading]:
        kind, group = self._group()
        if group.get("lr") is None:
            return []
        used = float(self._used or 0)
        if full := float(group.get("max_lr") or group.get("initial_lr") or 0):
            self.share = used / full
            return _reading("rate", kind, full)
        # A loop that sets the rate itself shows the full one only when it stops raising it.
        self._may_rise &= used == 0 or (used > self._highest and used != self._constructed)
        self._highest = max(self._highest, used)
        if run_step > own_step and not self._may_rise:  # a resumed loop may have lowered it in an earlier session
            self._highest = max(self._highest, *(float(each.defaults.get("lr") or 0) for each in self._optimizers()))
        self.share = 0 if self._may_rise else used / (self._highest or 1)
        if self._may_rise:
            return _reading("rate", f"{kind}, in warm-up", used / run_step, WARM_UP_SLACK * used / own_step)
        return _reading("rate", kind, used, self._highest)

    def _group(self) -> tuple[str, dict[str, Any]]:
        groups = [(type(each).__name__, group) for each in self._optimizers() for group in each.param_groups]
        kind, group = max(groups, key=lambda each: sum(value.numel() for value in each[1]["params"]), default=("", {}))
        return "Adam" if "Adam" in kind else kind, group


def _statistics(
    name: str, norm: _BatchNorm, before: list[Tensor], after: list[Tensor], *, with_mean: bool
) -> list[Reading]:
    """Of this step's batches alone. The running variance itself is mixed with the partners', which hides the cause."""
    batches = float(after[2] - before[2])
    share = batches / max(1, float(after[2])) if norm.momentum is None else 1 - (1 - norm.momentum) ** max(0, batches)
    if share <= 0:
        return []
    mean, variance = (before[i] + (after[i] - before[i]) / share for i in range(2))
    rounding = torch.finfo(norm.get_buffer("running_var").dtype).eps * float(before[1].mean()) / share
    within = max(0, float(variance.mean()))
    offset = float(mean.square().mean())
    between = min(offset, BETWEEN_CLASSES * within)
    readings = _reading("statistic", name, max(0, within - rounding), max(LOUDER * within, within + between) + rounding)
    if with_mean:  # inputs in kelvin vary as much as those in Celsius
        ceiling = LOUDER * offset + BETWEEN_CLASSES * (within + rounding)
        readings += _reading("statistic", name.removesuffix("var") + "mean", offset, ceiling)
    return readings


def _reading(measure: str, of: str, value: float, ceiling: float = 0) -> list[Reading]:
    if not 0 < value + ceiling < math.inf:
        return []
    return [{"measure": measure, "of": of[-96:], "value": value, "ceiling": max(value, ceiling)}]


def _local(tensor: Tensor) -> Tensor:
    tensor = tensor.detach()
    return tensor.to_local() if hasattr(tensor, "to_local") else tensor


def _late(parts: list[Tensor]) -> Late[int]:
    return Late({at: part.to(torch.float32, copy=True) for at, part in enumerate(parts)})


def _arrived(late: Late[int]) -> list[Tensor]:
    return [each.double() for each in late.get().values()]


def _size(values: Tensor) -> Tensor:
    norm: Tensor = torch.linalg.vector_norm(values)
    return norm.float().reshape(1) / math.sqrt(max(1, values.numel()))


def _joint_size(sizes: list[Tensor]) -> float:
    return float(_size(torch.cat(sizes).double())) if sizes else 0
