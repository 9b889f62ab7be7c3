"""Finds what of a model travels."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from .._base.errors import MurmurError
from .._tensors.entry import Entry, is_finite
from .._tensors.ranks import Site
from .._tensors.sharding import is_sharded, local, own_rank, require_supported, rows_by_rank, unsupported
from .roles import Roles, buffer_role

SAMPLE = 16
WRAPPERS = re.compile(r"(?:(?<=\.)|^)(?:_orig_mod|_checkpoint_wrapped_module)\.")


def unwrap(model: nn.Module) -> nn.Module:
    if isinstance(model, nn.parallel.DistributedDataParallel):
        if model.process_group.size() != torch.distributed.get_world_size():
            raise unsupported("DDP over a subgroup of the ranks")
        return unwrap(model.module)
    if isinstance(model, nn.DataParallel):
        return unwrap(model.module)
    inner = dict(model.named_children()).get("_orig_mod")
    return model if inner is None else unwrap(inner)


def name_of(path: str, key: str) -> str:
    """The name of a module's attribute, which is the same with and without wrappers."""
    return WRAPPERS.sub("", f"{path}.{key}" if path else key)


def model_entries(model: nn.Module, roles: Roles, unsaved: Sequence[str] = ()) -> list[Entry]:
    """Parameters that are trainable or have been given a role, then persistent buffers. Tied tensors count once.

    `unsaved` are further names that can be local.
    """
    require_supported(model)
    tied: dict[object, list[Entry]] = {}
    for entry in _tensors(model):
        if (value := entry.get()).numel() > 0:
            address = id(value) if is_sharded(value) else value.data_ptr() if _is_plain(value) else 0
            tied.setdefault((value.device, address or entry.name, value.numel()), []).append(entry)
    roles.require_matches([entry.name for group in tied.values() for entry in group], unsaved)
    entries = []
    for entry, *others in tied.values():
        role = roles.of([each.name for each in (entry, *others)])
        if role in ("trained", "statistic") and not _fits_vector(entry.get()):
            raise MurmurError(f"{entry.name} cannot be averaged: expected finite floating-point values")
        if role == "constant" and is_sharded(entry.get()):
            raise MurmurError(f"{entry.name} is sharded, so it cannot be copied as a constant: freeze it instead")
        if role or entry.role == "trained" or entry.owner is not None:
            entries.append(replace(entry, role=role or entry.role))
    if not any(entry.role == "trained" for entry in entries):
        raise MurmurError("The model has no trainable parameters to share")
    return entries


def named_tensors(model: nn.Module) -> Iterator[tuple[str, Tensor]]:
    """Parameters and persistent buffers as they are now, without quantized and offloaded ones."""
    for path, module in model.named_modules():
        for key, value in (*module._parameters.items(), *module._buffers.items()):
            if value is None or key in module._non_persistent_buffers_set:
                continue
            is_usual = (type(value) in (Tensor, nn.Parameter) or is_sharded(value)) and value.layout == torch.strided
            is_integer = not (value.is_floating_point() or value.is_complex() or value.is_quantized or value.is_meta)
            if is_usual and (is_integer or _is_plain(value)) and value.numel() > 0:
                yield name_of(path, key), value


def is_opaque(model: nn.Module) -> bool:
    """Whether some weights are quantized or offloaded, and so cannot be compared with another site's."""
    if any(hasattr(module, "qweight") or hasattr(module, "_packed_params") for module in model.modules()):
        return True
    values = model.parameters()
    return not all(is_sharded(value) or (type(value) is nn.Parameter and _is_plain(value)) for value in values)


def lora_layers(model: nn.Module) -> Iterator[tuple[str, Any]]:
    """The linear and convolutional LoRA layers of PEFT."""
    for path, module in model.named_modules():
        matrices = dict(module.named_children()).get("lora_A")
        if isinstance(matrices, nn.ModuleDict) and isinstance(getattr(module, "scaling", None), dict):
            yield path, module


def unused_parameters(model: nn.Module) -> set[Tensor]:
    """The originals that PEFT keeps beside the copies of `modules_to_save`, unless another layer is tied to them."""
    replaced = tuple(
        f"{path}.original_module."
        for path, module in model.named_modules()
        if isinstance(copies := dict(module.named_children()).get("modules_to_save"), nn.ModuleDict)
        and any(value.requires_grad for value in copies.parameters())
    )
    named = list(model.named_parameters(remove_duplicate=False)) if replaced else []
    used = {value for name, value in named if value.requires_grad or not name.startswith(replaced)}
    return {value for _, value in named if value not in used}


def vector_entries(entries: list[Entry]) -> list[Entry]:
    """What the peer can read and change. Constants are among it, because runs from before roles average them."""
    return [entry for entry in entries if entry.role != "local" and _fits_vector(entry.get())]


def announcement(model: nn.Module, entries: list[Entry], site: Site) -> dict[str, Any]:
    """What the peer compares with the run before anything is averaged. All ranks call this together."""
    base = getattr(getattr(model, "config", None), "name_or_path", None)
    with_role = {entry.name for entry in entries}
    constants = {WRAPPERS.sub("", name): values for name, values in _constants(model, site).items()}
    return {
        "backend": f"pytorch {entries[0].get().device.type}",
        "totalParameters": total_parameters(model),
        "tensors": [
            {"name": entry.name, "shape": list(entry.get().shape), "role": entry.role}
            for entry in vector_entries(entries)
        ],
        "constants": {name: values for name, values in constants.items() if name not in with_role},
        **({"base": base} if base and isinstance(base, str) else {}),
    }


def total_parameters(model: nn.Module) -> int:
    """Frozen ones included. A quantised layer counts as it would unpacked."""
    total = _count_parameters(model)
    for module in model.modules():
        is_innermost = _matrix_size(module) and not any(map(_matrix_size, module.children()))
        if is_innermost and not any(value.requires_grad and value.dim() > 1 for value in module.parameters()):
            # bitsandbytes packs two weights into a value, and GPTQ and AWQ keep theirs in buffers.
            total += max(0, _matrix_size(module) - _count_parameters(module, least_dimensions=2))
    return total


def meanings(
    model: nn.Module, entries: list[Entry], labels: Iterable[object] | None, features: Iterable[object] | None
) -> dict[str, list[str]]:
    """What outputs and inputs mean, in their order."""
    declared = {}
    for key, names in {
        "labels": _config_labels(model, entries) if labels is None else labels,
        "features": features,
    }.items():
        if isinstance(names, str | Set | Mapping):
            raise MurmurError(f"Expected {key} as a list of names in the model's order, got {type(names).__name__}")
        if names is not None and (listed := [str(name) for name in names]):
            declared[key] = listed
    return declared


def sample_of(value: Tensor, count: int = SAMPLE) -> list[float]:
    return value.flatten()[:: max(1, value.numel() // count)][:count].float().nan_to_num(0, 0, 0).tolist()


def _count_parameters(module: nn.Module, least_dimensions: int = 0) -> int:
    values = (value for value in module.parameters() if not nn.parameter.is_lazy(value))
    return sum(value.numel() for value in values if value.dim() >= least_dimensions)


def _matrix_size(module: nn.Module) -> int:
    rows, columns = (vars(module).get(f"{end}_features", vars(module).get(f"{end}features")) for end in ("out", "in"))
    return rows * columns if isinstance(rows, int) and isinstance(columns, int) else 0


def _config_labels(model: nn.Module, entries: list[Entry]) -> list[str]:
    for module in model.modules():
        if isinstance(names := getattr(getattr(module, "config", None), "id2label", None), Mapping):
            labels = [str(names[key]) for key in sorted(names, key=int)]
            kept = [entry.get() for entry in entries if entry.role == "local"]
            has_own_head = any(value.dim() > 1 and len(value) == len(labels) for value in kept)
            return [] if has_own_head or labels == [f"LABEL_{i}" for i in range(len(labels))] else labels
    return []


def _tensors(model: nn.Module) -> Iterator[Entry]:
    parameters = list(model.named_parameters(remove_duplicate=False))
    yield from (_parameter_entry(name, value) for name, value in parameters if value.requires_grad)
    for name, buffer in model.named_buffers(remove_duplicate=False):
        path, _, key = name.rpartition(".")
        owner = nn.Module.get_submodule(model, path)  # a scripted module hides the method
        is_real = buffer.layout == torch.strided and not (buffer.is_meta or buffer.is_complex() or buffer.is_quantized)
        if key not in owner._non_persistent_buffers_set and is_real and buffer.numel() > 0:
            yield Entry(WRAPPERS.sub("", name), partial(getattr, owner, key), buffer_role(owner, key, buffer), owner)
    for name, value in parameters:
        if not value.requires_grad and (type(value) is nn.Parameter or is_sharded(value)):
            yield _frozen_entry(name, value)


def _frozen_entry(name: str, value: nn.Parameter) -> Entry:
    return Entry(WRAPPERS.sub("", name), lambda: value, "constant")


def _fits_vector(value: Tensor) -> bool:
    # All ranks must come to the same answer, whatever their shards hold.
    return _is_plain(value) and (is_sharded(value) or is_finite(value.detach()) or not value.isinf().any())


def _parameter_entry(name: str, value: nn.Parameter) -> Entry:
    if nn.parameter.is_lazy(value) or value.is_meta:
        raise MurmurError(f"{name} has no values yet: load its weights, or run a lazy module once, before joining")
    if not _is_plain(value):
        raise MurmurError(f"{name} is not supported: expected a dense real tensor, got {value.dtype} ({value.layout})")
    if not is_finite(local(value)):
        raise MurmurError(f"{name} holds NaN or infinity")
    return Entry(WRAPPERS.sub("", name), lambda: value)


def _is_plain(value: Tensor) -> bool:
    is_dense = value.layout == torch.strided and not value.is_meta
    return is_dense and value.is_floating_point() and value.element_size() >= 2


def _sample_of_shard(value: Tensor) -> list[float]:
    """This rank's stretch of what `sample_of` takes from the whole."""
    stride = max(1, value.numel() // SAMPLE)
    before = sum(rows_by_rank(value)[: own_rank()]) * value.shape[1:].numel()
    return local(value).flatten()[-before % stride :: stride].float().nan_to_num(0, 0, 0).tolist()


def _constants(model: nn.Module, site: Site) -> dict[str, list[float]]:
    constants: dict[str, list[float]] = {}
    unused = unused_parameters(model)
    used = ((name, value) for name, value in model.named_parameters() if value not in unused)
    frozen = {name: value for name, value in used if not value.requires_grad and _is_plain(value)}
    shards = site.gather({name: _sample_of_shard(value) for name, value in frozen.items() if is_sharded(value)})
    for name, value in frozen.items():
        if is_sharded(value):
            constants[name] = [each for samples in shards for each in samples[name]][:SAMPLE]
        elif type(value) is nn.Parameter:  # quantised weights are subclasses, and may differ between sites
            constants[name] = sample_of(value)
    for name, layer in lora_layers(model):
        trained = [key for key, a in layer.lora_A.items() if any(p.requires_grad for p in a.parameters())]
        constants[f"{name}.scaling"] = [float(layer.scaling[key]) for key in trained]
    return constants
