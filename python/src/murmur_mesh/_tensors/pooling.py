"""Gives Adam the second moment of the sites' pooled batch: docs/internals/decisions/pooled-steps.md."""

from typing import Any

import torch
from torch import Tensor
from torch.optim import Adam, AdamW, Optimizer

from .sharding import local
from .transfer import batches, download, is_capturing


class Pooling:
    """Each rank changes only the state that it holds."""

    def __init__(self, averaged: set[Tensor]) -> None:
        self._averaged = averaged
        self._converted: set[Optimizer] = set()  # an optimizer may update several times in a step

    @torch.no_grad()
    def after_update(self, optimizer: Optimizer, step: int, sites: float, first_step: int) -> None:
        """Replaces the g^2 that the second moment took by g^2 / sites + (1 - 1 / sites) m^2. Steps count from 1."""
        if step < first_step or sites <= 1 or not isinstance(optimizer, Adam | AdamW) or is_capturing():
            return
        begins = step == first_step and optimizer not in self._converted
        self._converted = self._converted | {optimizer} if step == first_step else set()
        for group in optimizer.param_groups:
            stepped = [each for each in group["params"] if each in self._averaged and each.grad is not None]
            for batch in batches((each for each in stepped if "exp_avg_sq" in optimizer.state[each]), Tensor.numel):
                _pool(batch, optimizer, group, sites, begins=begins)


def _pool(weights: list[Any], optimizer: Optimizer, group: dict[str, Any], sites: float, *, begins: bool) -> None:
    """The first step also converts what the second moment already holds."""
    beta1, beta2 = map(float, group["betas"])
    states = [optimizer.state[each] for each in weights]
    first, second = ([local(state[name]) for state in states] for name in ("exp_avg", "exp_avg_sq"))
    steps = download({index: local(torch.as_tensor(state["step"])) for index, state in enumerate(states)})
    ages, others = [float(each) for each in steps.values()], 1 - 1 / sites
    if begins:
        torch._foreach_div_(second, sites)
    else:
        gradients = [local(each.grad) for each in weights]
        if (decay := group["weight_decay"]) and not group.get("decoupled_weight_decay", isinstance(optimizer, AdamW)):
            gradients = list(torch._foreach_add(gradients, [local(each) for each in weights], alpha=decay))
        least = torch._foreach_div(second, sites)  # exact arithmetic never goes below this, but 16 bits may
        torch._foreach_addcmul_(second, gradients, gradients, -(1 - beta2) * others)
        torch._foreach_maximum_(second, least)
    gains = [others * (1 - beta2 ** (age if begins else 1)) / (1 - beta1**age) ** 2 for age in ages]
    torch._foreach_addcmul_(second, first, first, gains)
