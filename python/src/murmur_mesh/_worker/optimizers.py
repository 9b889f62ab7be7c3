"""One step of an optimizer on flat vectors. Every factor comes from murmur: src/compute/pytorch/optimizer-step.ts.

torch's fused AdamW cannot use the pooled second moment within the same step, as murmur's other backends do.
"""

from collections.abc import Sequence

import torch
from torch import Tensor

from . import Json


def pieces(vector: Tensor) -> Sequence[Tensor]:
    """Cuts a vector so that an update's temporary values stay small. On a CPU, they then also stay in the cache."""
    return torch.split(vector, 2**18 if vector.device.type == "cpu" else 2**24)


def norm(vector: Tensor) -> Tensor:
    """On a CPU, one sum of millions of values in float32 would lose several digits."""
    return torch.stack([torch.linalg.vector_norm(each) for each in pieces(vector)]).norm()  # type: ignore[no-any-return]


def update(step: Json, scale: float, weights: Tensor, gradient: Tensor, decays: Tensor | None, *state: Tensor) -> None:
    """`scale` is a factor on the gradient. `decays` is 1 where weight decay applies, which by default is everywhere."""
    rule = {"adamw": _adamw, "sgd": _sgd}[step["kind"]]
    for index, own in enumerate(zip(*map(pieces, (weights, gradient, *state)), strict=True)):
        rule(step, scale, own[0] if decays is None else own[0] * pieces(decays)[index], *own)


def _adamw(step: Json, scale: float, decayed: Tensor, weights: Tensor, gradient: Tensor, *moments: Tensor) -> None:
    first, second = moments
    first.mul_(step["beta1"]).add_(gradient, alpha=(1 - step["beta1"]) * scale)
    second.mul_(step["keep2"]).addcmul_(gradient, gradient, value=step["gain2"] * scale**2)
    if step["meanGain"]:
        second.addcmul_(first, first, value=step["meanGain"])
    weights.sub_(decayed, alpha=step["decay"]).addcdiv_(first, second.sqrt().add_(step["epsilon"]), value=-step["rate"])


def _sgd(step: Json, scale: float, decayed: Tensor, weights: Tensor, gradient: Tensor, *velocities: Tensor) -> None:
    direction = (scale * gradient).add_(decayed, alpha=step["weightDecay"])
    for velocity in velocities:
        velocity.mul_(step["momentum"]).add_(direction)
        direction = direction.add_(velocity, alpha=step["momentum"]) if step["nesterov"] else velocity
    weights.sub_(direction, alpha=step["rate"])
