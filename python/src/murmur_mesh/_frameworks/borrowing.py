"""Lends a trainer to the peer's evaluations, and gives it back as it was."""

import random
import sys
import sysconfig
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch.optim import Optimizer
from torch.optim.lr_scheduler import LRScheduler
from torch.utils.data import Dataset

from .._base.generators import OWN_KINDS, set_states, states_of

# A module may hold a whole data set. So the nearest objects and the smallest arrays are saved, up to these limits.
MOST = {"objects": 200_000, "bytes": 2**26}
LIBRARIES = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))

Undo = Callable[[], object]


@contextmanager
def replaced(owner: object, **attributes: object) -> Iterator[None]:
    """Sets those of these attributes that the owner has, for the time of the block."""
    before = {name: getattr(owner, name) for name in attributes if hasattr(owner, name)}
    try:
        for name in before:
            setattr(owner, name, attributes[name])
        yield
    finally:
        for name, value in before.items():
            setattr(owner, name, value)


@contextmanager
def preserved(*owners: object, apart: Iterable[object] = ()) -> Iterator[None]:
    """Undoes what the block does to these objects' attributes, and to what those hold in turn.

    That includes modules, metrics, schedulers, random generators and the script's own objects. It leaves out
    parameters, the objects `apart`, and other libraries' objects, such as a logger, which may have threads.
    """
    undos: list[Undo] = []
    arrays: list[Any] = []
    seen = {id(each) for each in apart}
    queue = deque([*owners, *(getattr(each, "__dict__", None) for each in owners)])
    while queue and len(seen) < MOST["objects"]:
        if isinstance(value := queue.popleft(), str | int | float | None) or id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, Tensor | np.ndarray):
            arrays.append(value)
        else:
            queue.extend(_save(value, undos))
    room = MOST["bytes"]
    for array in sorted(filter(_may_change, arrays), key=lambda each: each.nbytes):
        if (room := room - array.nbytes) >= 0:
            undos.append(partial(_put_back, array, array.clone() if isinstance(array, Tensor) else array.copy()))
    try:
        yield
    finally:
        for undo in undos:
            undo()


def _save(value: Any, undos: list[Undo]) -> Iterable[object]:
    """Notes how to restore an object itself, and returns what it holds."""
    if isinstance(value, dict):
        undos.append(partial(_refill, value, items := dict(value)))
        return items.values()
    if isinstance(value, list | deque | set):
        undos.append(partial(_refill, value, held := list(value)))
        return held
    if isinstance(value, (*OWN_KINDS, torch.Generator)):
        if not isinstance(value, random.SystemRandom):
            undos.append(partial(set_states, [value], states_of([value])))
    elif isinstance(value, Optimizer):
        for group in value.param_groups:
            # A flag may say which weights a schedule-free optimizer has put in, and those are not restored.
            settings = {name: each for name, each in group.items() if not isinstance(each, bool | list)}
            undos.append(partial(group.update, settings))
    elif isinstance(value, nn.Module | LRScheduler) or _is_of_script(value.__class__):
        return [getattr(value, "__dict__", None)]
    return value if isinstance(value, tuple) else ()


@cache
def _is_of_script(kind: type) -> bool:
    file = getattr(sys.modules.get(kind.__module__), "__file__", None)
    is_own = kind.__module__ == "__main__" or (file is not None and not file.startswith(LIBRARIES))
    return is_own and not kind.__module__.startswith("murmur_mesh.") and not issubclass(kind, Dataset)


def _refill(container: Any, before: Any) -> None:
    """Writes only what has changed, since another thread may be reading."""
    if isinstance(container, dict):
        for key in container.keys() - before.keys():
            del container[key]
        for key, value in before.items():
            if key not in container or container[key] is not value:
                container[key] = value
    elif list(map(id, container)) != list(map(id, before)):
        container.clear()
        (container.update if isinstance(container, set) else container.extend)(before)


def _may_change(array: Any) -> bool:
    if isinstance(array, np.ndarray):
        return bool(array.flags.writeable)
    is_dense = type(array) is Tensor and array.layout == torch.strided and not (array.is_meta or array.is_nested)
    return is_dense and not (array.requires_grad or array.is_inference() or 0 in array.stride())


def _put_back(array: Any, before: Any) -> None:
    if isinstance(array, np.ndarray):
        array[...] = before
    elif not torch.equal(array, before):
        array.resize_(before.shape).copy_(before)  # an observer of quantization takes its shape from its first input
