"""Loads what a run has saved into a model, outside the run."""

import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn

from .._base.errors import MurmurError, warn
from .._loop.declared import Stateful, load_declared
from .._model.adapter_scale import adopt_scales
from .._model.model import WRAPPERS, name_of, unwrap
from .._tensors.entry import Entry
from .._tensors.sharding import is_sharded
from .site_state import FILE, assign, set_buffer


def load(model: nn.Module, path: str | os.PathLike[str], *, state: Mapping[str, Stateful] | None = None) -> None:
    """Loads a checkpoint, or a run directory's model, with that site's constants and local tensors.

    That is the model that the loop ended with, unless `murmur adopt` has chosen another round since.
    `<directory>/checkpoints` names the latest one. The local tensors and the objects of `state` become what they
    were when that model was kept, as in `best/`.
    A LoRA adapter gets the scale that it was trained with.
    Frozen weights are not stored, so build the model as for training.
    """
    file = _adopted(Path(path).expanduser().absolute())
    if latest := _newest(file / "checkpoints"):
        best = agreed_best(file)
        if successor := _successor(file):
            earlier = file / ("best" if best else "checkpoints")
            raise MurmurError(
                f"{file} has been continued in {successor}: pass that directory, or {earlier} for the earlier model"
            )
        file = best or latest
    elif file.is_dir():
        file = _newest(file) or file
    if not file.is_file():
        raise MurmurError(f"Expected a checkpoint or a run directory that has one, got {path}")
    beside, directory = file.with_suffix(".local"), file.parent.parent
    folder = beside if any(beside.glob("*.pt")) else directory
    try:
        common, kept = _mapped(file), folder / FILE
        personal = torch.load(kept, map_location="cpu", weights_only=True, mmap=True) if kept.exists() else {}
    except Exception as error:  # torch.load has no error type of its own
        raise MurmurError(f"{file} or its {FILE} cannot be read: {type(error).__name__}") from error
    inner = unwrap(model)
    named = *inner.named_parameters(remove_duplicate=False), *inner.named_buffers(remove_duplicate=False)
    own = {WRAPPERS.sub("", name): value for name, value in named}
    if any(map(is_sharded, own.values())):
        raise MurmurError("Load the checkpoint before sharding the model")
    common = _with_own_names(common, {name: value for name, value in own.items() if name not in personal})
    # Buffers may get their values and their shape in training, and are then not among the averaged tensors.
    buffers = {name_of(path, key): (each, key) for path, each in inner.named_modules() for key in each._buffers}
    resized = {
        name: personal.pop(name)
        for name in sorted((personal.keys() & buffers.keys()) - common.keys())
        if name not in own or own[name].shape != personal[name].shape
    }
    saved = personal | common
    for name, value in saved.items():
        if name not in own or own[name].shape != value.shape:
            raise MurmurError(f"{file} is of another model: this one has no {name} of shape {list(value.shape)}")
    loaded = {own[name].data_ptr() for name in saved}
    for name, value in own.items():
        if value.requires_grad and value.numel() > 0 and value.data_ptr() not in loaded:
            raise MurmurError(f"{name} is neither in {file} nor in {FILE}: freeze what was frozen in the run")
    is_latest = file == max(directory.glob("checkpoints/*.safetensors"), default=file)
    is_personal = state or any(own[name].is_floating_point() for name in saved.keys() - common.keys())
    if folder != beside and is_personal and not is_latest:
        warn(f"No local tensors or state were kept with {file}, so it gets the site's latest, which may not fit it")
    if (beside / "expert.safetensors").exists():
        warn(f"{file} is loaded without this site's expert: `murmur export --peft` writes both as one adapter")
    load_declared(state or {}, folder)
    for name, value in saved.items():
        assign(own[name], value)
    for name, value in resized.items():
        set_buffer(*buffers[name], value)
    adopt_scales(inner, _scales(file, [name for name in own if name in saved], common))


def agreed_best(directory: Path) -> Path | None:
    """The file in best/, if the run has ended with that choice. `deliveredModel` decides the same for the commands."""
    best, latest = _newest(directory / "best"), _newest(directory / "checkpoints")
    with suppress(OSError, ValueError, KeyError, TypeError):  # a run that is under way has no report and no result
        report = json.loads((directory / "report.json").read_bytes())
        is_final = _stored(latest, "progress")["result"]["model"] == report["model"]
        if is_final and _stored(best, "progress")["scored"]["model"] == report["bestModel"]:
            return best
    return None


def averaged_values(file: Path, entries: list[Entry]) -> dict[str, Tensor]:
    return _with_own_names(_mapped(file), {entry.name: entry.get() for entry in entries if entry.role != "local"})


def step_of(file: Path) -> int:
    return int(file.stem.rpartition("-")[2])


def _scales(file: Path, loaded: list[str], common: Mapping[str, Tensor]) -> dict[str, float]:
    """The scale that each LoRA layer was trained with, by its matrix A. `loaded` is in the model's order."""
    layers: dict[str, list[str]] = {}
    for name in loaded:
        if ".lora_A." in name:
            layers.setdefault(name.partition(".lora_A.")[0], []).append(name)
    with suppress(OSError, ValueError, KeyError, TypeError):  # a loop's checkpoint may have been copied out of its run
        if (model := _stored(file, "specification")["model"])["kind"] == "adapter":
            return dict.fromkeys(common, model["alpha"] / model["rank"])
        listed = file.parent.parent / f"tensors-{_metadata(file)['runId']}.json"
        constants = json.loads(listed.read_bytes())["constants"]
        # The founder has listed one scale for each adapter that it trains, which may include a local one.
        scales: dict[str, float] = {}
        for layer, names in layers.items():
            stored, shared = constants[f"{layer}.scaling"], [name for name in names if name in common]
            if meant := next((each for each in (shared, names) if len(each) == len(stored)), None):
                scales |= {name: scale for name, scale in zip(meant, stored, strict=True) if name in common}
        return scales
    return {}


def _adopted(directory: Path) -> Path:
    """The folder of the round that was adopted since the directory's own. `currentRound` decides for the commands."""
    record, latest = directory / "adopted.json", _newest(directory / "checkpoints")
    if not (latest and record.exists()):
        return directory
    try:
        adopted = json.loads(record.read_bytes())
        model, is_past = adopted["model"], adopted["round"] < _stored(latest, "specification").get("round", 1)
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise MurmurError(f"{record} or {latest} cannot be read: {type(error).__name__}") from error
    if is_past:
        return directory
    for folder in (directory, *directory.glob("rounds/*")):
        with suppress(OSError, ValueError, KeyError, TypeError):  # a round that has not finished has no result
            if _stored(_newest(folder / "checkpoints"), "progress")["result"]["model"] == model:
                return folder
    undone = (agreed_best(directory) or latest).parent
    raise MurmurError(f"The last round in {directory} is undone: train another, or pass {undone} for the undone model")


def _successor(directory: Path) -> Path | None:
    """The last of the runs that continue this one with other settings, each in the next of `a`, `a-2`, `a-3`."""
    first = re.sub(r"-\d+$", "", directory.name)
    family = f"({re.escape(first)}|{re.escape(directory.name)})(-\\d+)?"
    others = sorted(each for each in directory.parent.iterdir() if re.fullmatch(family, each.name))
    found = directory
    while later := next((each for each in others if _continues(each, found)), None):
        others.remove(found := later)
    return None if found == directory else found


def _continues(later: Path, earlier: Path) -> bool:
    with suppress(OSError, ValueError, KeyError, TypeError):  # it is no run directory
        run = _stored(_newest(later / "checkpoints"), "specification")
        return _metadata(_newest(earlier / "checkpoints"))["runId"] in [run["parent"], *run.get("ancestors", [])]
    return False


def _newest(folder: Path) -> Path | None:
    return max(folder.glob("*.safetensors"), default=None)


def _stored(file: Path | None, key: str) -> Any:
    return json.loads(_metadata(file)[key])


def _metadata(file: Path | None) -> dict[str, str]:
    return dict(_open(file)[0].get("__metadata__", {})) if file else {}


def _open(file: Path) -> tuple[dict[str, Any], NDArray[np.uint8]]:
    """A checkpoint's header, and the bytes of its tensors."""
    content = np.memmap(file, np.uint8, "c")
    start = 8 + int(content[:8].view("<u8")[0])
    return json.loads(content[8:start].tobytes()), content[start:]


def _with_own_names(saved: dict[str, Tensor], own: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Gives the tensors of a built-in LoRA run the names that they have in a PEFT model."""
    meant: dict[str, list[str]] = {}
    for name in own:
        meant.setdefault(_adapter_name(name), []).append(name)
    renamed = {}
    for name, value in saved.items():
        names = [name] if name in own else meant.get(name, [name])
        # Of several adapters, a loop shares the one that it trains.
        names = [each for each in names if len(names) > 1 and own[each].requires_grad] or names
        if len(names) > 1:
            raise MurmurError(f"{name} could be {' or '.join(names)}: make only the shared adapter trainable")
        renamed[names[0]] = value
    return renamed


def _adapter_name(name: str) -> str:
    """Translates a name of PEFT as joining does, in `withAdapterNames` of src/peer/external/match-tensors.ts."""
    short = re.sub(r"^(base_model\.model\.)?(transformer\.)?", "", name)
    return re.sub(r"(\.lora_[AB])\.[^.]+(\.weight)$", r"\1\2", short)


def _mapped(file: Path) -> dict[str, Tensor]:
    """A checkpoint's tensors, which are all float32, without the state of the peer's optimizers."""
    header, content = _open(file)
    vectors = json.loads(header.pop("__metadata__", {}).get("optimizer", "[]"))
    state = tuple(f"optimizer.{vector}." for vector in vectors)
    return {
        name: torch.from_numpy(content[slice(*each["data_offsets"])].view("<f4")).view(each["shape"])
        for name, each in header.items()
        if not name.startswith(state)
    }
