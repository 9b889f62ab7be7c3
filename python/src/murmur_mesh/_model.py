"""Finds what of a model travels, and refuses models whose parameters one process cannot see whole."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from ._errors import MurmurError

SAMPLE = 16
WRAPPERS = re.compile(r"(?:(?<=\.)|^)(?:_orig_mod|_checkpoint_wrapped_module)\.")
SHARDED = {
    "FullyShardedDataParallel": "FSDP",
    "FlatParameter": "FSDP",
    "FSDPModule": "FSDP",
    "DeepSpeedEngine": "DeepSpeed",
    "DTensor": "DTensor (FSDP or tensor parallelism)",
}


@dataclass(frozen=True)
class Entry:
    name: str
    # Looked up each time: modules replace their buffers by assignment, and so does `model.to`.
    get: Callable[[], Tensor]


def unwrap(model: nn.Module) -> nn.Module:
    if isinstance(model, nn.parallel.DistributedDataParallel):
        if model.process_group.size() != torch.distributed.get_world_size():
            raise unsupported("DDP over a subgroup of the ranks")
        return unwrap(model.module)
    if isinstance(model, nn.DataParallel):
        return unwrap(model.module)
    inner = dict(model.named_children()).get("_orig_mod")
    return model if inner is None else unwrap(inner)


def unsupported(what: str) -> MurmurError:
    return MurmurError(f"{what} is not supported: every rank must hold all trainable parameters, as with plain DDP")


def averaged_entries(model: nn.Module) -> list[Entry]:
    """Trainable parameters, then persistent floating-point buffers. Tied tensors count once."""
    for item in (*model.modules(), *model.parameters()):
        if hasattr(item, "ds_id"):
            raise unsupported("DeepSpeed")
        for kind in type(item).__mro__:
            if kind.__name__ in SHARDED:
                raise unsupported(SHARDED[kind.__name__])
    entries = [_parameter_entry(name, value) for name, value in model.named_parameters() if value.requires_grad]
    if not entries:
        raise MurmurError("The model has no trainable parameters")
    for name, value in model.named_buffers():
        path, _, key = name.rpartition(".")
        owner = model.get_submodule(path)
        is_state = key not in owner._non_persistent_buffers_set and _is_plain(value)
        if is_state and not value.isinf().any():  # such as an attention mask
            entries.append(Entry(WRAPPERS.sub("", name), partial(getattr, owner, key)))
    unique: dict[object, Entry] = {}
    for entry in entries:
        if (value := entry.get()).numel() > 0:
            unique.setdefault((value.device, value.data_ptr() or entry.name, value.numel()), entry)
    return list(unique.values())


def announcement(model: nn.Module, entries: list[Entry]) -> dict[str, Any]:
    """What the peer compares with the run before anything is averaged."""
    base = getattr(getattr(model, "config", None), "name_or_path", None)
    return {
        "backend": f"pytorch {entries[0].get().device.type}",
        "tensors": [{"name": entry.name, "shape": list(entry.get().shape)} for entry in entries],
        "constants": {WRAPPERS.sub("", name): values for name, values in _constants(model).items()},
        **({"base": base} if base and isinstance(base, str) else {}),
    }


def _parameter_entry(name: str, value: nn.Parameter) -> Entry:
    if nn.parameter.is_lazy(value) or value.is_meta:
        raise MurmurError(f"{name} has no values yet: load its weights, or run a lazy module once, before joining")
    if not _is_plain(value):
        raise MurmurError(f"{name} is not supported: expected a dense real tensor, got {value.dtype} ({value.layout})")
    if not value.isfinite().all():
        raise MurmurError(f"{name} holds NaN or infinity")
    return Entry(WRAPPERS.sub("", name), value.detach)


def _is_plain(value: Tensor) -> bool:
    is_dense = value.layout == torch.strided and not value.is_meta
    return is_dense and value.is_floating_point() and value.element_size() >= 2


def _constants(model: nn.Module) -> dict[str, list[float]]:
    constants: dict[str, list[float]] = {}
    for name, value in model.named_parameters():
        # Quantised weights are subclasses, and may differ between sites.
        if not value.requires_grad and type(value) is nn.Parameter and _is_plain(value):
            sample = value.flatten()[:: max(1, value.numel() // SAMPLE)][:SAMPLE]
            constants[name] = sample.float().nan_to_num(0, 0, 0).tolist()
    for name, module in model.named_modules():
        matrices = dict(module.named_children()).get("lora_A")
        scaling = getattr(module, "scaling", None)
        if isinstance(matrices, nn.ModuleDict) and isinstance(scaling, dict):  # a LoRA layer of PEFT
            trained = [key for key, a in matrices.items() if any(p.requires_grad for p in a.parameters())]
            constants[f"{name}.scaling"] = [float(scaling[key]) for key in trained]
    return constants
