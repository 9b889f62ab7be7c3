"""The numbers and choices that decide a model's output, which no tensor holds."""

import dataclasses
import hashlib
import inspect
import json
import math
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import numpy as np
from torch import nn

from .._tensors.entry import Entry
from .._tensors.sharding import is_a
from .forward import forward_of
from .model import name_of

Setting = bool | int | float | str | None

# The modules of these packages follow their configuration, and their attributes change between versions.
CONFIGURED = {"transformers", "peft"}
LONGEST = 100
# What sites may choose for themselves.
FREE = re.compile(
    # It acts only in training,
    r"drop|^p$|jitter|^training$|momentum|smoothing|loss|^mask_(time|feature)|spec_augment|^init|_init$"
    # or on speed and memory,
    r"|cache|checkpoint|chunk|flash|fused|sdpa|_kernels?$|implementation|inplace|sparse$|pretraining_tp|batch_size"
    r"|device|dtype|upcast|quantization|^(verbose|debug)$"
    # or on how long an input may be,
    r"|len(gth)?$|positions?(_embeddings)?$|context|ctx|^block_size$"
    # or the tensors' shapes show it, and those of a local layer may differ,
    r"|(classes|labels|features|channels|vocab_size|embeddings)$"
    # or it is about files, texts and the form of the result.
    r"|version$|name_or_path|^architectures$|^(output|return)_|label2id|id2label|^problem_type$|token_id$"
    r"|^(tokenizer_class|finetuning_task|task_specific_params|prefix)$"
)
# The keys of PEFT's configurations that decide the output, beside what each layer's `scaling` and tensors show.
ADAPTER_KEYS = "peft_type", "alora_invocation_tokens", "block_share", "use_cayley_neumann", "coft", "eps", "apply_GS"


def settings_of(model: nn.Module, entries: list[Entry]) -> dict[str, Setting]:
    """By names that patterns in `local=` can match. A local adapter has none."""
    local_parts = {part for entry in entries if entry.role == "local" for part in entry.name.split(".")}
    shared_parts = {part for entry in entries if entry.role == "trained" for part in entry.name.split(".")}
    own_adapters = local_parts - shared_parts
    found: dict[str, Setting] = {}
    seen: set[int] = set()
    for path, module in model.named_modules():
        named = (*_of_config(module, seen), *_of_adapters(module, own_adapters), *_of_layer(module))
        found |= {name_of(path, key): _setting(value) for key, value in named if _is_plain(value)}
    return found


def base_config(model: nn.Module) -> dict[str, Any] | None:
    """The config.json of the base under an adapter, which the peer compares with the base of a built-in run."""
    if hasattr(model, "peft_config") and _is_config(config := getattr(model, "config", None)):
        with suppress(TypeError, ValueError):  # the script has put an object of its own into it
            return dict(json.loads(config.to_json_string(), parse_constant=lambda _: None))  # type: ignore[union-attr]
    return None


def _of_config(module: nn.Module, seen: set[int]) -> Iterator[tuple[str, object]]:
    """A configuration of transformers counts once, at the outermost module that has it."""
    if _is_config(config := vars(module).get("config")) and id(config) not in seen:
        yield from _flat("config", config, seen)


def _flat(name: str, value: Any, seen: set[int]) -> Iterator[tuple[str, object]]:
    if _is_config(value):
        seen.add(id(value))
        # Tools add keys of their own to config.json, which the class does not declare and the model does not read.
        declared = {*getattr(value, "__dataclass_fields__", ()), *inspect.signature(type(value).__init__).parameters}
        value = {key: each for key, each in vars(value).items() if key in declared} | {"model_type": value.model_type}
    if not isinstance(value, Mapping):
        yield name, value
        return
    for key, each in value.items():
        if not FREE.search(str(key)):
            yield from _flat(f"{name}.{key}", each, seen)


def _of_adapters(module: nn.Module, own: set[str]) -> Iterator[tuple[str, object]]:
    for adapter, config in vars(module).get("peft_config", {}).items():
        if adapter not in own:
            values = {key: getattr(config, key) for key in ADAPTER_KEYS if hasattr(config, key)}
            yield from ((f"peft_config.{adapter}.{key}", getattr(each, "value", each)) for key, each in values.items())
    if is_a(module, "BaseTunerLayer") and isinstance(scaling := vars(module).get("scaling"), dict):
        yield from ((f"scaling.{adapter}", each) for adapter, each in scaling.items() if adapter not in own)


def _of_layer(module: nn.Module) -> Iterator[tuple[str, object]]:
    forward, attributes = forward_of(module), vars(module)
    if forward.package in CONFIGURED or is_a(module, "_Loss") or is_a(module, "Metric"):
        return
    if type(module).__module__ == "torch.nn.modules.activation":
        yield "kind", type(module).__name__
    # PyTorch's layers have fast paths, for which they read attributes that change nothing. They list their settings.
    listed = {*getattr(module, "__constants__", ()), "num_heads"}
    for key in sorted((forward.reads & listed if forward.package == "torch" else forward.reads) - forward.assigns):
        value = attributes.get(key, attributes.get(f"_{key}") if key == "hparams" else None)
        if value is None or FREE.search(key) or _is_config(value):
            continue
        yield key, value
        # The forward pass may read a field of the script's own configuration, as in `self.config.heads`.
        is_record = dataclasses.is_dataclass(value) or is_a(value, "Namespace") or is_a(value, "SimpleNamespace")
        fields = getattr(value, "__dict__", {}) if is_record else value if isinstance(value, dict) else {}
        for field in sorted(forward.reads.intersection(fields) - forward.assigns):
            if not FREE.search(field):
                yield f"{key}.{field}", fields[field]


def _is_config(value: object) -> bool:
    return is_a(value, "PreTrainedConfig") or is_a(value, "PretrainedConfig")


def _is_plain(value: object) -> bool:
    if isinstance(value, list | tuple):
        return bool(value) and all(map(_is_plain, value))
    return value is None or isinstance(value, bool | int | float | str | np.integer | np.floating | np.bool_)


def _setting(value: Any) -> Setting:
    """In one spelling: 1.0 is 1, and a tuple is a list."""
    if isinstance(value, list | tuple):
        value = f"[{', '.join(f'{each:.6g}' if isinstance(each, float) else str(_setting(each)) for each in value)}]"
    plain: Setting = value.item() if isinstance(value, np.generic) else value
    if isinstance(plain, float) and not math.isfinite(plain):
        return str(plain)
    if isinstance(plain, str) and len(plain) > LONGEST:
        return f"{plain[: LONGEST - 20]}... {hashlib.sha256(plain.encode(errors='replace')).hexdigest()[:16]}"
    return plain
