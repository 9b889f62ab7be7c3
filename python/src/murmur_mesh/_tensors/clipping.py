"""Gradient clipping that favours no site: docs/internals/decisions/pooled-steps.md."""

import math
from collections import deque
from collections.abc import Iterable, Mapping
from typing import NamedTuple

import torch
from torch import Tensor
from torch.nn.utils import clip_grad_norm_

from .._base.errors import warn
from .ranks import Site
from .sharding import is_sharded, local
from .transfer import Late, Number, number

# A loop's own clipping is judged by so many steps: its first ones beside other sites, and then one in so many.
WATCHED_STEPS = 16


class _Limit(NamedTuple):
    parameters: list[Tensor]
    max_norm: float
    norm_type: float


class Clipping:
    """Serves `swarm.clip_grad_norm_`. All ranks make the same calls."""

    def __init__(self) -> None:
        self.is_used = False
        self._norms: list[Number] = []
        self._deferred: list[_Limit] = []

    def clip(self, parameters: list[Tensor], max_norm: float, norm_type: float, norms: Mapping[str, float]) -> Tensor:
        """`norms` come from the peer. Without them, this is PyTorch's own clipping."""
        common = max(max_norm, norms.get("common", 0))
        norm = clip_grad_norm_(parameters, max(common, norms.get("spike", 0)), norm_type)
        if common > max_norm and (gradients := _gradients(parameters)):
            torch._foreach_mul_(gradients, max_norm / common)
        return self._note(norm)

    def defer(self, parameters: list[Tensor], max_norm: float, norm_type: float) -> Tensor:
        """Leaves the clipping to `clip_sum`, and returns the norm of this site's own gradient."""
        same = set(parameters)
        self._deferred = [each for each in self._deferred if set(each.parameters) != same]
        self._deferred.append(_Limit(parameters, max_norm, norm_type))
        return self._note(clip_grad_norm_(parameters, math.inf, norm_type))

    def clipped_with(self, updated: set[Tensor]) -> set[Tensor]:
        """These parameters, and those of other optimizers that share a norm with them."""
        return updated.union(*(each.parameters for each in self._deferred if not updated.isdisjoint(each.parameters)))

    def clip_sum(self, updated: set[Tensor]) -> None:
        for limit in self._deferred:
            if not updated.isdisjoint(limit.parameters):
                clip_grad_norm_(*limit)
        self._deferred = [each for each in self._deferred if updated.isdisjoint(each.parameters)]

    def forget(self) -> None:
        """Drops the limits of updates that were skipped."""
        self._deferred = []

    def has_overflowed(self) -> bool:
        return not all(map(math.isfinite, self._norms))

    def take_norms(self) -> list[Number]:
        """Of all that was clipped for the latest batch."""
        norms, self._norms = self._norms, []
        return norms

    def _note(self, norm: Tensor) -> Tensor:
        self.is_used = True
        self._norms.append(number(getattr(norm, "full_tensor", norm.detach)()))
        return norm


class OwnClipping:
    """Warns once of a loop that clips by itself: its gradients change, but most have exactly the same norm."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._seen: dict[int, deque[tuple[float, float]]] = {}
        self._measured: dict[int, tuple[Late[str], float]] = {}  # with the precision of the gradients
        self._has_warned = False

    def watch(self, parameters: Iterable[Tensor], step: int) -> None:
        """All ranks call this together, with the parameters of one optimizer, before any sum of their gradients."""
        parameters = list(parameters)
        key = min(map(id, parameters), default=0)
        seen = self._seen.setdefault(key, deque(maxlen=WATCHED_STEPS))
        if key in self._measured:  # a step ago, so that the device has something to do meanwhile
            self._judge(seen, *self._measured.pop(key))
        if self._has_warned or (len(seen) == WATCHED_STEPS and step % WATCHED_STEPS):
            return
        own = _gradients(each for each in parameters if is_sharded(each) or self._site.is_leader)
        own = [each for each in own if each.numel() and not each.is_sparse]
        rounding = max((torch.finfo(each.dtype).eps for each in own), default=0)
        # On a CPU, the infinity norm of a long tensor takes several times as long as its extremes.
        extremes = [torch.stack(torch.aminmax(each.abs() if each.is_complex() else each)) for each in own]
        self._measured[key] = Late({"norm": _norm(own, 2), "peak": _norm(extremes, math.inf)}), rounding

    def _judge(self, seen: deque[tuple[float, float]], late: Late[str], rounding: float) -> None:
        own = late.get()
        squares, peak = self._site.sum(float(own["norm"]) ** 2, float(own["peak"]))
        if 0 < squares < math.inf:
            seen.append((math.sqrt(squares), peak))
        if len(seen) < WATCHED_STEPS or self._has_warned:
            return
        limit, tolerance = float(f"{max(seen)[0]:.2g}"), self._site.share(max(1e-4, rounding))
        peaks = [peak for norm, peak in seen if abs(norm / limit - 1) < tolerance]
        if 2 * len(peaks) > WATCHED_STEPS and max(peaks) > (1 + 10 * tolerance) * min(peaks):
            self._has_warned = True
            warn(
                f"This loop clips most of its gradients to {limit:g} by itself, so a site with other data can be "
                f"outvoted. Call swarm.clip_grad_norm_(model.parameters(), {limit:g}) instead, at every site"
            )


def _gradients(parameters: Iterable[Tensor]) -> list[Tensor]:
    return [local(each.grad) for each in parameters if each.grad is not None]


def _norm(tensors: list[Tensor], order: float) -> Tensor:
    norms = [torch.linalg.vector_norm(each, order).to(tensors[0].device, torch.float32) for each in tensors]
    return torch.linalg.vector_norm(torch.stack(norms), order) if norms else torch.zeros((), device="cpu")
