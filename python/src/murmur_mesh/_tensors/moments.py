"""The optimizer's moments, which partners share so that all sites scale their gradients alike."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.optim import Optimizer

from .parameters import THREAD_SAFE_DEVICES, Parameters
from .quantized import Quantized
from .sharding import is_sharded, local, own_rank
from .stash import Stash
from .transfer import Floats, Number, batches, download, move, number

Key = tuple[int, str]
"""The index of a piece, and "first" or "second"."""

PENDING_VALUES = 2**24
# In torch, and in bitsandbytes.
ADAM_NAMES = ("exp_avg", "exp_avg_sq"), ("state1", "state2")


class Floor(NamedTuple):
    """A late delta may exceed what is left of the second moment. The peer says how much of that must stay."""

    kept: float
    """The share of itself."""
    cover: float
    """The share of the square of the first moment's delta, which bounds the step."""


class _Place(NamedTuple):
    key: Key
    start: int
    stop: int


class _Found(NamedTuple):
    tensor: Tensor
    step: Tensor | float
    bias: Callable[[Any], Number]
    """The tensor's ratio to the bias-corrected moment, at a step."""


class _Packed(NamedTuple):
    moment: Quantized
    offset: int
    """Of the piece in its tensor."""
    bias: float


class Moments:
    """Knows the state of Adam and its relatives, RMSprop, Adagrad and momentum. Only `commit` changes the optimizer."""

    def __init__(
        self, parameters: Parameters, optimizers: Callable[[], Sequence[Optimizer]], folder: Path | None = None
    ) -> None:
        self._parameters, self._optimizers = parameters, optimizers
        self.ranks = parameters.ranks
        """Who answers for the moments of each piece."""
        self.is_held = False
        """Whether another site's moments are replacing these. They wait until the optimizer has state to hold them."""
        self.shows_quantized = False
        """Whether 8-bit moments are read. They can only be replaced whole, which serves a joiner under all-reduce."""
        self._rank = own_rank()
        # What waits for the next commit: a moment loses this share of itself, and gains the stashed values.
        self._shares: dict[_Place, float] = {}
        self._floor = Floor(0, 0)
        self._stash = Stash[_Place](min(2 * parameters.length, PENDING_VALUES), folder)
        # Of devices that only the loop's thread may read: what was asked for, and what the loop then copied.
        self._wanted: set[Key] = set()
        self._copies: dict[Key, Tensor] = {}
        self._groups: dict[tuple[int, int], int] = {}
        self._lock = threading.Lock()

    def read(self, moment: str, offset: int, length: int, into: Floats | None = None) -> Floats:
        values = np.empty(length, np.float32) if into is None else into
        parts = self._own_parts(moment, offset, values)
        self._parameters.order.wait(each.tensor for place in parts if (each := self._find(place.key)))
        with self._lock:
            direct = []
            for place, part in parts.items():
                if self._parameters.pieces[place.key[0]].tensor().device.type in THREAD_SAFE_DEVICES:
                    direct.append(place)
                    continue
                self._wanted.add(place.key)
                if place.key in self._copies:
                    torch.from_numpy(part).copy_(self._copies[place.key][place.start : place.stop])
                else:
                    part.fill(0)
            for batch in batches(direct, _length):
                found = self._downloaded(batch)
                for place in batch:
                    if place in found:
                        torch.div(*found[place], out=torch.from_numpy(parts[place]))
                    else:
                        parts[place].fill(0)
            # Else a second exchange before the next step would correct the same difference again.
            for place in parts.keys() & self._shares.keys():
                if not self._shares[place]:
                    parts[place] += self._stash.get(place)
                    if moment == "second":
                        parts[place].clip(min=0, out=parts[place])
        return values

    def mix(self, moment: str, offset: int, values: Floats, share: float) -> None:
        if share > 0:
            self._queue(moment, offset, values, replacing=share)

    def add(self, moment: str, offset: int, values: Floats, floor: Floor) -> None:
        self._floor = floor
        self._queue(moment, offset, values, replacing=0)

    def _queue(self, moment: str, offset: int, values: Floats, *, replacing: float) -> None:
        """`replacing` is the share of the moment that gives way to that share of the values."""
        with self._lock:
            self.is_held |= replacing == 1
            for place, part in self._own_parts(moment, offset, values).items():
                earlier = self._stash.get(place) * np.float32(1 - replacing) if place in self._shares else None
                waiting = np.multiply(part, np.float32(replacing or 1), out=self._stash.room(place, len(part)))
                if earlier is not None:
                    waiting += earlier
                self._stash.put(place, waiting)
                self._shares[place] = replacing + (1 - replacing) * self._shares.get(place, 0)

    def commit(self) -> list[Key]:
        """Moves what has arrived into the optimizer. Returns what changed."""
        if not (self._shares or self._wanted):
            return []
        with self._lock:
            if self.is_held:
                return []
            shares, wanted, self._shares, self._wanted = self._shares, self._wanted, {}, set()
            seconds = [(place.key[0], "second") for place, share in shares.items() if not share]
            found = self._with_biases({*(place.key for place in shares), *seconds})
            for batch in batches((place for place in shares if place.key in found), _length):
                arrived = {place: torch.from_numpy(self._stash.get(place)) for place in batch}
                for place, values in move(arrived, lambda place: found[place.key][0].device).items():
                    _change(place, values, shares[place], found, self._floor)
            replaced = [place.key for place, share in shares.items() if share == 1 and self._replace_quantized(place)]
            self._stash.clear()
            self._parameters.order.mark()
            wanted |= found.keys() & self._copies.keys()
            for batch in batches((_Place(key, 0, self._parameters.pieces[key[0]].length) for key in wanted), _length):
                # Moments travel in a byte each, so 16 bits lose nothing.
                self._copies |= {
                    place.key: (own / bias).bfloat16() for place, (own, bias) in self._downloaded(batch).items()
                }
        return [*found, *dict.fromkeys(replaced)]

    def with_host_biases(self, keys: Iterable[Key]) -> dict[Key, tuple[Tensor, float]]:
        """For the loop's thread. One wait for the step counters costs less than kernels for each tensor's bias."""
        found = self._found(keys)
        steps = download({key: each.step for key, each in found.items() if isinstance(each.step, Tensor)})
        biases = {key: float(each.bias(float(steps.get(key, each.step)))) for key, each in found.items()}
        return {key: (found[key].tensor, bias) for key, bias in biases.items() if bias > 0}

    def tensors(self, key: Key) -> list[Tensor]:
        """What holds a moment that `commit` has changed."""
        if found := self._find(key):
            return [found.tensor]
        packed = self._find_quantized(key)
        assert packed
        return [packed.moment.codes, packed.moment.scales]

    def out_of_reach(self) -> set[Tensor]:
        """The parameters with state whose moments are in a form that no other site's can replace."""
        keys = ((index, moment) for index in range(len(self._parameters.pieces)) for moment in ("first", "second"))
        held = {key: self._parameters.pieces[key[0]].entry.get() for key in keys if self._state(key)}
        return set(held.values()) - {
            value for key, value in held.items() if self._find(key) or self._find_quantized(key)
        }

    def close(self) -> None:
        with self._lock:
            self._shares, self._copies = {}, {}
            self._stash.close()

    def _own_parts(self, moment: str, offset: int, values: Floats) -> dict[_Place, Floats]:
        parts = self._parameters.split(offset, values)
        return {_Place((i, moment), at.start, at.stop): part for i, at, part in parts if self.ranks[i] == self._rank}

    def _downloaded(self, places: list[_Place]) -> dict[_Place, tuple[Tensor, float]]:
        """Moments on the host, with their biases."""
        found = self._found(place.key for place in places)
        found |= self._found((place.key[0], "first") for place in places if place.key not in found)
        # Fused and capturable optimizers count steps on the device.
        counters = {key: each.step for key, each in found.items() if isinstance(each.step, Tensor)}
        packed = {at: each for at in places if self.shows_quantized and (each := self._find_quantized(at.key))}
        held = [*(each.tensor for each in found.values()), *(each.moment.codes for each in packed.values())]
        with self._parameters.order.reading([*held, *counters.values()]):
            steps = download(counters)
            own = {key: float(each.bias(float(steps.get(key, each.step)))) for key, each in found.items()}
            tensors, biases = {}, {}
            for place in places:
                if own.get(key := place.key, 0) > 0:
                    tensors[place], biases[place] = found[key].tensor.flatten()[place.start : place.stop], own[key]
                elif (each := packed.get(place)) and each.bias > 0:
                    tensors[place] = each.moment.read(each.offset + place.start, each.offset + place.stop)
                    biases[place] = each.bias
                elif own.get(key := (key[0], "first"), 0) > 0:  # momentum alone travels as a multiple of its own size
                    tensors[place], biases[place] = found[key].tensor.float().square().mean(), own[key] ** 2
            return {at: (value.float().expand(_length(at)), biases[at]) for at, value in download(tensors).items()}

    def _with_biases(self, keys: Iterable[Key]) -> dict[Key, tuple[Tensor, Number]]:
        """Where steps are counted on a device, the bias is computed there, so that the loop does not wait."""
        biased = {key: (each.tensor, each.bias(number(each.step))) for key, each in self._found(keys).items()}
        return {key: each for key, each in biased.items() if isinstance(each[1], Tensor) or each[1] > 0}

    def _found(self, keys: Iterable[Key]) -> dict[Key, _Found]:
        return {key: each for key in keys if (each := self._find(key))}

    def _state(self, key: Key) -> tuple[dict[str, Any], str | None, Callable[[Any], Number]] | None:
        """The optimizer's state of a piece's tensor, and the moment's name in it and its bias."""
        parameter = self._parameters.pieces[key[0]].entry.get()
        optimizer = next((each for each in self._optimizers() if each.state.get(parameter)), None)
        if optimizer is None:
            return None
        state, group = optimizer.state[parameter], optimizer.param_groups[self._group(optimizer, parameter)]
        return state, *_recognize(state, group, is_first=key[1] == "first")

    def _find_quantized(self, key: Key) -> _Packed | None:
        piece = self._parameters.pieces[key[0]]
        if piece.is_shard or not (held := self._state(key)):
            return None
        state, name, bias = held
        offset = piece.rows.start * piece.entry.get().shape[1:].numel()
        moment = Quantized.of(state, name)
        return _Packed(moment, offset, float(bias(state["step"]))) if moment else None

    def _replace_quantized(self, place: _Place) -> bool:
        if packed := self._find_quantized(place.key):
            packed.moment.write(packed.offset + place.start, torch.from_numpy(self._stash.get(place)) * packed.bias)
        return packed is not None

    def _find(self, key: Key) -> _Found | None:
        if not (held := self._state(key)):
            return None
        piece, (state, name, bias) = self._parameters.pieces[key[0]], held
        parameter, tensor = piece.entry.get(), state.get(name or "")
        if not isinstance(tensor, Tensor) or tensor.shape != parameter.shape or is_sharded(tensor) != piece.is_shard:
            return None
        # 8-bit optimizers keep integers, or subclasses of Tensor. The momentum of a sparse gradient is sparse.
        if tensor.layout != torch.strided or type(local(tensor)) is not Tensor or not tensor.is_floating_point():
            return None
        step = state.get("step", 0)
        return _Found(piece.rows_of(tensor), local(step) if isinstance(step, Tensor) else step, bias)

    def _group(self, optimizer: Optimizer, parameter: Tensor) -> int:
        key = id(optimizer), id(parameter)
        if self._groups.get(key, len(optimizer.param_groups)) >= len(optimizer.param_groups):
            for index, group in enumerate(optimizer.param_groups):
                self._groups |= {(id(optimizer), id(each)): index for each in group["params"]}
        return self._groups.get(key, 0)


def _change(
    place: _Place, values: Tensor, share: float, found: Mapping[Key, tuple[Tensor, Number]], floor: Floor
) -> None:
    (tensor, bias), (index, moment) = found[place.key], place.key
    with _editing(tensor, place) as own:
        if share == 1:
            own.copy_(values).mul_(bias)
        elif share or moment == "first":
            own.mul_(1 - share).add_(values * bias)
        else:
            torch.maximum((values * bias).add_(own), own * floor.kept, out=own)
    if not share and moment == "first" and (second := found.get((index, "second"))):
        with _editing(second[0], place) as own:
            own.clamp_(min=values.square().mul_(floor.cover * second[1]))


@contextmanager
def _editing(tensor: Tensor, place: _Place) -> Iterator[Tensor]:
    """Part of a tensor, flat and in at least float32."""
    flat = tensor.flatten().to(torch.promote_types(tensor.dtype, torch.float32))
    yield flat[place.start : place.stop]
    # A view is up to date, and copying it fails if a dimension of size 1 has another stride.
    if flat.data_ptr() != tensor.data_ptr():
        tensor.copy_(flat.view(tensor.shape))


def _recognize(
    state: Mapping[str, Any], group: Mapping[str, Any], *, is_first: bool
) -> tuple[str | None, Callable[[Any], Number]]:
    """A moment's name in an optimizer's state, and its bias."""
    if "betas" in group and (names := next((pair for pair in ADAM_NAMES if pair[1] in state), None)):
        return names[not is_first], lambda step: 1 - float(group["betas"][not is_first]) ** step
    if "square_avg" in state and "alpha" in group and not (is_first or group.get("centered")):
        return "square_avg", lambda step: 1 - group["alpha"] ** step
    if "sum" in state and not is_first:
        return "sum", lambda step: step
    if is_first and set(state) == {"momentum_buffer"} and (momentum := group.get("momentum", 1)) < 1:
        return "momentum_buffer", lambda _: (1 - group.get("dampening", momentum)) / (1 - momentum)
    return None, lambda _: 0


def _length(place: _Place) -> int:
    return place.stop - place.start
