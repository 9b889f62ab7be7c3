"""Replaces a model's RMSNorm by torch's fused one. transformers spells it out in twenty operations, both ways."""

from typing import Any

import torch
from torch import nn


def fuse_norms(base: Any) -> None:
    """Families differ under the same name, as Gemma adds 1 to the weight. So each class is compared with torch's."""
    fits: dict[type, bool] = {}
    for parent in list(base.modules()):
        for name, module in parent.named_children():
            kind, weight = type(module), getattr(module, "weight", None)
            epsilon = getattr(module, "variance_epsilon", None)
            is_plain = epsilon and weight is not None and weight.dim() == 1 and weight.dtype == base.dtype
            if not (is_plain and kind.__name__.endswith("RMSNorm") and kind.forward.__code__.co_argcount == 2):
                continue
            fused = FusedNorm(module)
            if kind not in fits:
                fits[kind] = _agree(module, fused)
            if fits[kind]:
                setattr(parent, name, fused)


class FusedNorm(nn.Module):
    def __init__(self, module: Any) -> None:
        super().__init__()
        self.weight, self.variance_epsilon = module.weight, module.variance_epsilon

    def forward(self, hidden_states: torch.Tensor) -> torch.Tensor:
        # A stream in float32 may pass a norm with weights in 16 bits.
        weight = self.weight.to(hidden_states.dtype)
        return nn.functional.rms_norm(hidden_states, weight.shape, weight, self.variance_epsilon)


@torch.no_grad()
def _agree(module: nn.Module, fused: FusedNorm) -> bool:
    """Compares them in float32 on the host, with drawn weights, since a base's own may all be 1."""
    weight, inputs = torch.randn(2, 1, len(fused.weight), generator=torch.Generator().manual_seed(0))
    try:
        found = [torch.func.functional_call(each, {"weight": weight[0]}, inputs[None]) for each in (module, fused)]
        return torch.allclose(found[0], found[1], rtol=1e-4, atol=1e-6)
    except RuntimeError:  # It has further tensors, which lie on the device.
        return False
