"""The scale of a LoRA adapter, which PEFT keeps outside its tensors."""

import math
import re
from collections.abc import Mapping
from typing import Any

from torch import nn

from .model import WRAPPERS, lora_layers


def adopt_scales(model: nn.Module, scales: Mapping[str, float]) -> None:
    """Sets the scale of each layer whose matrix A is named, also in the configuration that `save_pretrained` writes."""
    changed = {}
    for path, layer in lora_layers(model):
        for adapter in layer.lora_A:
            scale = scales.get(WRAPPERS.sub("", f"{path}.lora_A.{adapter}.weight"))
            if scale is None or math.isclose(scale, layer.scaling[adapter], rel_tol=1e-6):
                continue
            changed[adapter] = config = _config_of(model, adapter)
            rank = layer.r[adapter]
            alpha = round(scale * (math.sqrt(rank) if config.use_rslora else rank), 9)
            layer.scaling[adapter], layer.lora_alpha[adapter] = scale, int(alpha) if alpha.is_integer() else alpha
    for adapter, config in changed.items():
        _note_alphas(model, adapter, config)


def _config_of(model: nn.Module, adapter: str) -> Any:
    return next(
        configs[adapter] for each in model.modules() if adapter in (configs := vars(each).get("peft_config", {}))
    )


def _note_alphas(model: nn.Module, adapter: str, config: Any) -> None:
    alphas = {path: layer.lora_alpha[adapter] for path, layer in lora_layers(model) if adapter in layer.lora_A}
    config.lora_alpha = next(iter(alphas.values()))
    config.alpha_pattern = {
        re.escape(WRAPPERS.sub("", path).rpartition("base_model.model.")[2]): alpha
        for path, alpha in alphas.items()
        if alpha != config.lora_alpha
    }
