"""What decides a model's output although no `state_dict` holds it: further tensors, and settings."""

import math
import zlib
from collections.abc import Iterator, Set
from dataclasses import dataclass
from itertools import islice
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from .._tensors.entry import Entry
from .._tensors.sharding import is_a
from .forward import forward_of
from .model import name_of
from .projections import projections
from .roles import Roles
from .settings import CONFIGURED, Setting, settings_of

# A table that has grown still begins with the same values, so this many along each axis stand for it.
CORNER = 4
MOST_ITEMS = 256
# The attributes of every module, and those in which Lightning keeps its arguments.
BOOKKEEPING = {*vars(nn.Module()), "_example_input_array", "_hparams", "_hparams_initial"}


@dataclass(frozen=True)
class _Found:
    owner: nn.Module
    key: str
    value: Tensor

    @property
    def is_own(self) -> bool:
        """Whether its module is the script's. A library's tensors follow from the settings, and vary by version."""
        return forward_of(self.owner).package not in CONFIGURED


@dataclass(frozen=True)
class _Measured:
    shape: torch.Size
    whole: list[float]
    corner: list[float]

    def is_kept_in(self, later: "_Measured") -> bool:
        return self.whole == later.whole if self.shape == later.shape else self.corner == later.corner


class Unsaved:
    """Non-persistent buffers, tensors in plain attributes, and settings. For the leading rank.

    The peer compares them on joining. What a cache cannot be told from is admitted, and compared at the end instead.
    """

    def __init__(self, model: nn.Module, entries: list[Entry], roles: Roles) -> None:
        self._model, self._entries, self._roles = model, entries, roles
        self._joined = set(self._tensors())
        self._first_settings = self._settings()
        self._early: dict[str, _Measured] = {}
        self._batches = 0

    def describe(self) -> dict[str, Any]:
        """The `unsaved` and `settings` of docs/reference/external-trainers.md. No value of a tensor is among them."""
        unsaved = {}
        for name, found in self._tensors().items():
            if not (forward_of(found.owner).makes(found.key) or "cache" in name.lower()):
                squares, *projected = projections(name, found.value)
                unsaved[name] = {"shape": list(found.value.shape), "sample": [math.sqrt(squares), *projected]}
        return {"unsaved": unsaved, "settings": self._first_settings}

    def after_batch(self) -> None:
        """Notes the tensors once the first forward pass has made those that the model makes only once."""
        if self._batches == 0:
            self._early = {name: _measure(name, each.value) for name, each in self._tensors().items() if each.is_own}
        self._batches += 1

    def final(self) -> dict[str, Tensor]:
        """What must be equal at sites that end with one model."""
        final = {}
        for name, found in self._tensors().items():
            if not found.is_own:
                continue
            forward, early = forward_of(found.owner), self._early.get(name)
            is_result, is_buffer = forward.makes(found.key), found.key in found.owner._buffers
            is_read = found.key in forward.reads or (is_buffer and not is_result)
            if name not in self._joined and not name.endswith(found.key):
                continue  # An item of a list that grows, such as the outputs of an epoch.
            is_settled = self._batches < 2 or (early is not None and early.is_kept_in(_measure(name, found.value)))
            if not is_settled and is_read:
                final[name] = found.value
            elif is_settled and (self._batches >= 2 if is_result else is_read or name in self._joined):
                final[name] = _corner(found.value)
        for name, value in self._settings().items():
            if value != self._first_settings.get(name, value):
                final[f"{name}={value!r}"] = torch.ones(1)
        return final

    def _settings(self) -> dict[str, Setting]:
        settings = settings_of(self._model, self._entries).items()
        return {name: value for name, value in settings if self._roles.of([name]) != "local"}

    def _tensors(self) -> dict[str, _Found]:
        return {name: each for name, each in _tensors(self._model) if self._roles.of([name]) != "local"}


def unsaved_names(model: nn.Module) -> list[str]:
    """All that `local=` can name beside parameters and persistent buffers, also a tensor that is yet to be made."""
    empty = (
        name_of(path, key)
        for path, module in model.named_modules()
        for key, value in (*module._buffers.items(), *vars(module).items())
        if key not in BOOKKEEPING and (value is None or isinstance(value, Tensor | list | dict))
    )
    return [*empty, *dict(_tensors(model)), *settings_of(model, [])]


def _tensors(model: nn.Module) -> Iterator[tuple[str, _Found]]:
    for path, module in model.named_modules():
        if is_a(module, "Metric"):  # torchmetrics counts in such tensors
            continue
        buffers = {key: value for key, value in module._buffers.items() if key in module._non_persistent_buffers_set}
        attributes = {key: value for key, value in vars(module).items() if key not in BOOKKEEPING}
        for key, value in (buffers | attributes).items():
            # Pruning, weight norm and dynamic RoPE derive it anew in each forward pass.
            is_derived = any(key + end in module._parameters for end in ("_orig", "_v")) or f"original_{key}" in buffers
            for name, tensor in (
                () if is_derived else _held(name_of(path, key), value, forward_of(module).reads, depth=2)
            ):
                yield name, _Found(module, key, tensor)


def _held(name: str, value: object, known: Set[str], depth: int) -> Iterator[tuple[str, Tensor]]:
    """Other sites see the names. A key that the code does not spell out may come from the data, so it is hashed."""
    if isinstance(value, list | tuple | dict) and depth > 0:
        for key, each in islice(value.items() if isinstance(value, dict) else enumerate(value), MOST_ITEMS):
            if isinstance(key, int | str):
                is_public = key in known or not isinstance(value, dict)
                shown = key if is_public else f"{zlib.crc32(ascii(key).encode()):08x}"
                yield from _held(f"{name}.{shown}", each, known, depth - 1)
    elif isinstance(value, np.ndarray) and value.dtype.kind in "biuf":
        yield from _held(name, torch.from_numpy(np.array(value, np.float32)), known, depth)
    elif type(value) is Tensor and value.grad_fn is None and not (value.is_meta or value.is_quantized):
        if value.is_sparse:
            whole = value.detach().coalesce()
            yield from _held(name, [whole.indices(), whole.values()], known, 1)
        elif value.layout == torch.strided and not value.is_nested and value.numel() > 0:
            is_counter = value.dim() == 0 and not (value.is_floating_point() or value.is_complex())
            if not is_counter:
                yield name, torch.view_as_real(value.resolve_conj()) if value.is_complex() else value.detach()


def _corner(value: Tensor) -> Tensor:
    return value[(slice(CORNER),) * value.dim()]


def _measure(name: str, value: Tensor) -> _Measured:
    return _Measured(value.shape, projections(name, value), projections(name, _corner(value)))
