"""Watches what of a model is neither averaged nor local, so that one hash never stands for different models."""

import hashlib
import json
import math
import re
from collections.abc import Iterable, Set
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from .._base.errors import MurmurError, warn
from .._tensors.entry import Entry
from .._tensors.ranks import Site
from .._tensors.sharding import is_sharded, local
from .._tensors.transfer import download, strided
from .model import is_opaque, named_tensors, unused_parameters
from .projections import PROJECTIONS, projections
from .roles import Roles, has_choices, is_binary
from .unsaved import Unsaved

SAMPLE = 64
# In units of a format's precision. Merging an adapter and taking it out again leaves such rounding in the base.
ROUNDINGS = 4
MOST_PATTERNS = 6


class Frozen:
    """All ranks make the same calls."""

    def __init__(
        self, model: nn.Module, entries: list[Entry], roles: Roles, site: Site, *, apart: Set[Tensor] = frozenset()
    ) -> None:
        """`apart` are frozen weights that the shared model does not compute with, such as a reference adapter."""
        self._model, self._entries, self._roles, self._site = model, entries, roles, site
        self._apart = [value for value in model.parameters() if value in apart]
        self._averaged = {entry: entry.get().shape for entry in entries if entry.role in ("trained", "statistic")}
        # Sites that have quantized a base differently hold other tensors, and their fingerprints are not compared.
        self._names = sorted(self._rest()) if is_opaque(model) else []
        self.unsaved = Unsaved(model, entries, roles) if site.is_leader else None
        # Whether such a buffer is a mask or a running statistic shows only when training first changes it.
        statistics = [each for each in entries if each.role == "statistic" and roles.of([each.name]) is None]
        others = (each for each in statistics if not hasattr(each.owner, "track_running_stats"))
        self._undecided = [each for each in others if site.is_leader and is_binary(local(each.get()))]
        self._samples = _samples(self._weights())
        self._held: list[str] = []

    def warn_of_held(self, updated: set[nn.Parameter]) -> None:
        """Sharing them unasked could multiply the traffic. Under an adapter, an optimizer often holds the base too."""
        if any(hasattr(module, "peft_config") or hasattr(module, "lora_A") for module in self._model.modules()):
            return
        self._held = [name for name, value in self._weights().items() if value in updated]
        if self._held and self._site.is_leader:
            warn(
                f"The optimizer holds frozen parameters such as {self._held[0]}, which are not averaged. "
                f"To unfreeze them later, pass {self._roles_for(self._held)} at every site"
            )

    def notice_masks(self) -> None:
        """Call this after each batch, before the swarm changes the model."""
        self._undecided = [entry for entry in self._undecided if is_binary(local(entry.get()))]
        for entry in [each for each in self._undecided if has_choices(local(each.get()))]:
            self._undecided.remove(entry)
            warn(
                f"{entry.name} has become a mask of 0 and 1, but is averaged like a running statistic. "
                f"To keep it binary, pass roles={{{entry.name!r}: 'constant'}} at every site"
            )

    def check(self) -> None:
        if self.unsaved:
            self.unsaved.after_batch()
        if problem := self.problem():
            raise MurmurError(problem)

    def problem(self) -> str | None:
        """Why the model is no longer the one that the swarm averages."""
        return next(filter(None, self._site.gather(self._replacement() or self._change())), None)

    def fingerprint(self, *, is_final: bool) -> dict[str, Any]:
        """Random projections of all values, for the peer. Constants may count steps, so they wait for the end."""
        tensors = dict(sorted((self._rest() if is_final else self._weights()).items()))
        own = [projections(name, value, self._site.rank) for name, value in tensors.items()]
        summed = self._site.sum(0, *np.ravel(own).tolist())[1:]
        unsaved = dict(sorted(self.unsaved.final().items())) if is_final and self.unsaved else {}
        summed += [each for name, value in unsaved.items() for each in projections(name, value)]
        sums, tensors = np.reshape(summed, (-1, 1 + PROJECTIONS)), tensors | unsaved
        return {
            "of": _digest([is_final, self._names]),
            "types": _digest([str(value.dtype) for value in tensors.values() if value.is_floating_point()]),
            "values": (sums[:, 1:] / np.sqrt(sums[:, :1] + 1e-30)).sum(0).tolist(),
            "rounding": 2 * math.hypot(*map(_precision, tensors.values())),
        }

    def name_unsaved(self) -> None:
        """The peer knows only that the sites differ, and not in what."""
        if names := list(self.unsaved.final())[:MOST_PATTERNS] if self.unsaved else []:
            warn(
                f"The sites do not hold one model. Beside its weights, they compare {', '.join(names)}: make what the "
                "output depends on a persistent buffer, and name a cache or a site's own choice in local="
            )

    def _rest(self) -> dict[str, Tensor]:
        known = {_address(entry.get()) for entry in self._entries if entry.role != "constant"}
        known |= set(map(_address, (*unused_parameters(self._model), *self._apart)))
        rest = {}
        for name, value in named_tensors(self._model):
            is_counter = value.dim() == 0 and not value.is_floating_point()
            if not (_address(value) in known or is_counter or self._roles.of([name]) == "local"):
                known.add(_address(value))
                rest[name] = value
        return rest

    def _weights(self) -> dict[str, Tensor]:
        declared = {entry.name for entry in self._entries}
        rest = self._rest().items()
        return {name: value for name, value in rest if isinstance(value, nn.Parameter) and name not in declared}

    def _replacement(self) -> str | None:
        held = set(self._model.parameters())
        for entry, shape in self._averaged.items():
            if entry.owner is None and entry.get() not in held:
                return (
                    f"The model's {entry.name} was replaced after it joined, so it is no longer averaged: "
                    "call accelerator.prepare, fully_shard and whatever else makes new parameters before start or join"
                )
            if entry.get().shape != shape:
                return (
                    f"{entry.name} has changed its shape, so it cannot be averaged. If the first batch gives it its "
                    f'shape, run one through the model before start or join; otherwise pass local=["{entry.name}"]'
                )
        return None

    def _change(self) -> str | None:
        weights, changed = self._weights(), []
        for name, now in _samples(weights).items():
            before, is_trained = self._samples.get(name), weights[name].requires_grad
            if before is None and is_trained:
                return f"{name} was added after the model joined, so it is not averaged: add it before start or join"
            if before is None or before.shape != now.shape or torch.equal(before.to(now), now):
                continue
            rounding = 0 if is_trained else ROUNDINGS * max(_precision(before), _precision(now))
            if now.double().dist(before.double()) > rounding * before.double().norm():
                changed.append(name)
        if not changed:
            return None
        return (
            f"{changed[0]} was frozen when the model joined, so it is not averaged, but it has changed. "
            f"Pass {self._roles_for(changed + self._held)} at every site to share it, or name it in local="
        )

    def _roles_for(self, names: list[str]) -> str:
        """Patterns that also cover the layers that would be unfrozen next, but no buffers."""
        averaged = [entry.name for entry in self._averaged if entry.owner is None]
        patterns = set()
        for name in names:
            modules = (name[: dot.end()] for dot in re.finditer(r"\.", name))
            module = next((each for each in modules if not any(other.startswith(each) for other in averaged)), None)
            pattern = f"{module}*{name.rpartition('.')[2]}" if module else name
            patterns.add(re.sub(r"\b\d+\b(\.\*)?", "*", pattern))
        if len(patterns) > MOST_PATTERNS:
            patterns = {f"*{name.rpartition('.')[2]}" for name in names}
        return f"roles={json.dumps(dict.fromkeys(sorted(patterns), 'trained'))}"


def keep_all_ranks(model: nn.Module) -> None:
    """AdaLoRA saves only the ranks that this site's gradients chose, while the common model uses every site's."""
    for module in model.modules():
        for config in vars(module).get("peft_config", {}).values():
            if getattr(config, "peft_type", None) == "ADALORA" and config.rank_pattern:
                config.rank_pattern = None
                warn("Each site's AdaLoRA pruned other ranks, so the common adapter is saved with all of its ranks")


def _address(value: Tensor) -> object:
    """The same for tied tensors."""
    return id(value) if is_sharded(value) else (value.device, value.data_ptr() or id(value), value.numel())


def _precision(value: Tensor) -> float:
    return torch.finfo(value.dtype).eps if value.is_floating_point() else 0


def _digest(content: Iterable[object]) -> str:
    return hashlib.sha256(json.dumps(content).encode()).hexdigest()[:16]


def _samples(tensors: dict[str, Tensor]) -> dict[str, Tensor]:
    return download({name: strided(local(value), SAMPLE).clone() for name, value in tensors.items()})
