"""Gives Adam the second moment of the sites' pooled batch: docs/internals/decisions/pooled-steps.md."""

from itertools import accumulate, groupby, pairwise
from typing import Any

import torch
from torch import Tensor
from torch.optim import Adam, AdamW, Optimizer

from .sharding import local
from .streams import is_capturing
from .transfer import Number, batches

DEVICE_VALUES = 2**24
"""The values of a batch on a device, where a launch costs more than memory. A CPU's batches fit its cache."""


class Pooling:
    """Each rank changes only the state that it holds."""

    def __init__(self, averaged: set[Tensor]) -> None:
        self._averaged = averaged
        self._converted: set[Optimizer] = set()  # an optimizer may update several times in a step

    @torch.no_grad()
    def after_update(
        self, optimizer: Optimizer, step: int, sites: float, first_step: int, overflow: Number = 0
    ) -> None:
        """Replaces the g^2 that the second moment took by g^2 / sites + (1 - 1 / sites) m^2. Steps count from 1.

        With an `overflow` above 0, the optimizer has left out its update.
        """
        if not isinstance(overflow, Tensor) and overflow:
            return
        if step < first_step or sites <= 1 or not isinstance(optimizer, Adam | AdamW) or is_capturing():
            return
        begins = step == first_step and optimizer not in self._converted
        self._converted = self._converted | {optimizer} if step == first_step else set()
        for group in optimizer.param_groups:
            stepped = [each for each in group["params"] if each in self._averaged and each.grad is not None]
            stepped = [each for each in stepped if "exp_avg_sq" in optimizer.state[each]]
            for device in {each.device for each in stepped}:
                most = None if device.type == "cpu" else DEVICE_VALUES
                for batch in batches((each for each in stepped if each.device == device), Tensor.numel, most):
                    _pool(batch, optimizer, group, sites, overflow, begins=begins)


def _pool(
    weights: list[Any], optimizer: Optimizer, group: dict[str, Any], sites: float, overflow: Number, *, begins: bool
) -> None:
    """The first step also converts what the second moment already holds. Nothing here waits for a device."""
    beta1, beta2 = map(float, group["betas"])
    # A list of tensors takes one factor in one kernel, but a factor for each only in a stack of equal shapes.
    weights = sorted(weights, key=lambda each: local(each).shape)
    ends = list(accumulate(len(list(alike)) for _, alike in groupby(weights, lambda each: local(each).shape)))
    stacks = [slice(*bounds) for bounds in pairwise([0, *ends])]
    states = [optimizer.state[each] for each in weights]
    first, own = ([local(state[name]) for state in states] for name in ("exp_avg", "exp_avg_sq"))
    second = list(torch._foreach_mul(own, 1)) if isinstance(overflow, Tensor) else own
    others = 1 - 1 / sites
    if begins:
        torch._foreach_div_(second, sites)
    else:
        gradients = [local(each.grad) for each in weights]
        if (decay := group["weight_decay"]) and not group.get("decoupled_weight_decay", isinstance(optimizer, AdamW)):
            gradients = list(torch._foreach_add(gradients, [local(each) for each in weights], alpha=decay))
        least = torch._foreach_div(second, sites)  # exact arithmetic never goes below this, but 16 bits may
        torch._foreach_addcmul_(second, gradients, gradients, -(1 - beta2) * others)
        torch._foreach_maximum_(second, least)
    # Fused and capturable optimizers count steps on the device, so their gains are computed there.
    ages = torch.stack([local(torch.as_tensor(state["step"])).reshape(()) for state in states])
    ages = ages.double() if ages.is_cpu else ages
    gains = others * (1 - beta2 ** (ages if begins else 1)) / (1 - beta1**ages) ** 2
    if gains.is_cpu:
        torch._foreach_addcmul_(second, first, first, gains.tolist())
    else:
        scaled = [torch.stack(first[at]).mul_(gains[at].view(-1, *[1] * first[at.start].dim())) for at in stacks]
        torch._foreach_addcmul_(second, first, [each for stack in scaled for each in stack.unbind()])
    if isinstance(overflow, Tensor):
        is_skipped = overflow.to(own[0].device) > 0
        for at in stacks:
            torch._foreach_copy_(
                own[at], torch.where(is_skipped, torch.stack(own[at]), torch.stack(second[at])).unbind()
            )
