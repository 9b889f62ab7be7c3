"""The objects of `state=`, such as an EMA or a scheduler, which are saved and restored with the model."""

import copy
import io
import warnings
from collections.abc import Callable, Mapping
from contextlib import suppress
from itertools import chain, repeat
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

import numpy as np
import torch
from torch import Tensor
from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau

from .._base.errors import MurmurError, warn
from .._base.files import MAY_MAP, save_file
from .._tensors.ranks import Site
from .._tensors.sharding import is_sharded

FILE = "state.pt"
SCHEDULED = {"lr", "momentum", "betas"}


@runtime_checkable
class Stateful(Protocol):
    def state_dict(self) -> Any: ...
    def load_state_dict(self, state: Any, /) -> object: ...


class DeclaredState:
    """Never leaves the site. Each rank has a file of its own, since a position in the data differs between them."""

    def __init__(self, objects: Mapping[str, Stateful], site: Site) -> None:
        if not isinstance(objects, Mapping):
            raise MurmurError(f'Expected state as a dictionary, such as {{"ema": ema}}, got {type(objects).__name__}')
        for name, each in objects.items():
            _require_storable(name, each)
        self.objects, self._site = dict(objects), site
        self._file = site.own_file(FILE) if site.size > 1 else FILE
        inner = {name: getattr(each, "scheduler", each) for name, each in objects.items()}  # accelerate wraps it
        self._schedules = {name: Schedule(each) for name, each in inner.items() if isinstance(each, LRScheduler)}

    def save(self, directory: Path) -> bool:
        """As with the peer's checkpoints, a diverged state does not replace the last good one."""
        if self.objects and not self.has_diverged():
            states = {name: _plain(each.state_dict()) for name, each in self.objects.items()}
            places = {name: _plain(schedule.place()) for name, schedule in self._schedules.items()}
            per_step = [name for name, schedule in self._schedules.items() if schedule.counts_steps]
            content = {"objects": states, "places": places, "per_step": per_step}
            return save_file(content, directory / self._file, "The declared state")
        return True

    def resume(self, directory: Path, *, schedules: bool = True) -> None:
        """All ranks call this together. A new round keeps all but its schedules."""
        if not self.objects:
            return
        path, problem = directory / self._file, None
        try:
            if path.exists():
                self._restore(*_read(path), schedules)
            elif any(directory.glob("state*.pt")):
                warn("The declared state starts afresh, because it was saved by another number of ranks")
        except Exception as error:  # neither torch.load nor load_state_dict has an error type of its own
            problem = f"{path} is damaged or of other objects ({error!r:.120}): move it away to start them afresh"
        if problem := next(filter(None, self._site.gather(problem)), None):
            raise MurmurError(problem)

    def has_diverged(self) -> bool:
        tensors: list[Tensor] = []
        _plain([each.state_dict() for each in self.objects.values()], tensors.append)
        return any(each.isnan().any() for each in tensors)

    def begin_at(self, step: int) -> None:
        """For a script that has restored these objects itself."""
        for schedule in self._schedules.values():
            schedule.step = step

    @property
    def has_schedule(self) -> bool:
        return bool(self._schedules)

    def slow_down(self, speed: float) -> None:
        for schedule in self._schedules.values():
            schedule.slow_down(speed)

    def count_step(self) -> None:
        for schedule in self._schedules.values():
            schedule.count_step()

    def move_to(self, step: int) -> None:
        for schedule in self._schedules.values():
            schedule.move_to(step)

    def _restore(self, saved: dict[str, Any], origins: dict[int, str], schedules: bool) -> None:
        for name in self.objects.keys() & saved["objects"].keys():
            if name not in self._schedules:
                _load(self.objects[name], saved, origins, name)
            elif schedules:
                self._schedules[name].restore(saved["objects"][name], *saved["places"][name])
                if name in saved.get("per_step", ()):
                    self._schedules[name].assume_steps()


def load_declared(objects: Mapping[str, Stateful], directory: Path) -> None:
    """Outside a run. Of several ranks' files it takes the leader's."""
    path = directory / FILE
    if not path.exists():
        path = min(directory.glob("state-*.pt"), default=path)
    for name, each in objects.items():
        try:
            _load(each, *_read(path), name)
        except Exception as error:  # neither torch.load nor load_state_dict has an error type of its own
            raise MurmurError(f"{path} holds no state that fits state[{name!r}] ({error!r:.120})") from error


def _read(path: Path) -> tuple[dict[str, Any], dict[int, str]]:
    """The file's content on the host, and the device from which each storage was saved."""
    origins: dict[int, str] = {}

    def note(storage: Any, device: str) -> Any:
        origins[storage.data_ptr()] = device
        return storage

    return torch.load(path, map_location=note, weights_only=True, mmap=MAY_MAP), origins


def _load(target: Stateful, saved: dict[str, Any], origins: dict[int, str], name: str) -> None:
    """Many objects keep the very tensors that they are given, so each goes where its present counterpart is."""

    def placed(value: Any, present: Any) -> Any:
        if isinstance(value, Tensor):
            if isinstance(present, Tensor):
                return value.to(present.device)
            with suppress(RuntimeError, AssertionError):  # this machine lacks that device
                return value.to(origins.get(value.untyped_storage().data_ptr(), "cpu"))
        if isinstance(value, dict):
            for key, each in value.items():
                value[key] = placed(each, present.get(key) if isinstance(present, dict) else None)
        if type(value) in (list, tuple):
            counterparts = chain(present if isinstance(present, list | tuple) else [], repeat(None))
            return type(value)(map(placed, value, counterparts))
        return value

    state = saved["objects"][name]
    # A module copies the values, and must not have them twice on its device.
    target.load_state_dict(state if isinstance(target, torch.nn.Module) else placed(state, target.state_dict()))


class Schedule:
    """Follows a step for which nothing was saved, once it has shown that it counts steps and not epochs."""

    def __init__(self, scheduler: LRScheduler) -> None:
        self._scheduler = scheduler
        self.step = 0
        self._count, self._in_a_row = scheduler.last_epoch, 0
        self._first = copy.deepcopy((scheduler.state_dict(), *self.place()))
        self._speed = 1.0
        # While it is slowed down: the calls of its `step`, and what it was after the last one that counted.
        self._calls = 0.0
        self._held: tuple[dict[str, Any], int, list[dict[str, Any]]] | None = None

    @property
    def counts_steps(self) -> bool:
        return self._in_a_row >= 2

    def assume_steps(self) -> None:
        """An earlier session has shown that the scheduler counts steps."""
        self._in_a_row = 2

    def place(self) -> tuple[int, list[dict[str, Any]]]:
        """Its step, and what it has set in the optimizer, which `load_state_dict` does not set again."""
        groups = self._scheduler.optimizer.param_groups
        is_mid_step = self.counts_steps and self._scheduler.last_epoch > self._count
        return self.step + is_mid_step, [{key: each[key] for key in SCHEDULED & each.keys()} for each in groups]

    def count_step(self) -> None:
        self._in_a_row = self._in_a_row + 1 if self._scheduler.last_epoch == self._count + 1 else 0
        self.step, self._count = self.step + 1, self._scheduler.last_epoch
        self.slow_down(self._speed)

    def slow_down(self, speed: float) -> None:
        """Takes back all but this share of the scheduler's steps, so that it ends with a run that is longer."""
        scheduler, held, self._speed = self._scheduler, self._held, speed
        if speed == 1 or isinstance(scheduler, ReduceLROnPlateau):
            self._held = None
            return
        count = scheduler.last_epoch
        if held is None:
            self._calls = min(count / speed, self.step)
        elif count == held[1]:
            return
        else:
            self._calls += count - held[1]
        if held and count > self._calls * speed:
            self.restore(copy.deepcopy(held[0]), self.step, held[2])
            self._held = held
        else:
            self._held = copy.deepcopy((scheduler.state_dict(), count, self.place()[1]))

    def move_to(self, step: int) -> None:
        if step == self.step or not self.counts_steps or isinstance(self._scheduler, ReduceLROnPlateau):
            return
        count = self._count + step - self.step if self._speed == 1 else int(step * self._speed)
        if count < self._count:
            self.restore(*copy.deepcopy(self._first))
        advance(self._scheduler, count - self._count)
        self.step, self._count, self._held = step, self._scheduler.last_epoch, None

    def restore(self, state: dict[str, Any], step: int, groups: list[dict[str, Any]]) -> None:
        self._scheduler.load_state_dict(state)
        self.step, self._count, self._held = step, self._scheduler.last_epoch, None
        for group, saved in zip(self._scheduler.optimizer.param_groups, groups, strict=False):
            for key, value in saved.items():
                group[key] = group[key].fill_(float(value)) if isinstance(group[key], Tensor) else value


def advance(scheduler: LRScheduler | None, steps: int) -> None:
    """Moves a schedule past the steps that a resumed or late site does not make."""
    if scheduler is None or isinstance(scheduler, ReduceLROnPlateau):
        return
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", message=r".*optimizer\.step\(\)")
        for _ in range(steps):
            scheduler.step()


def _require_storable(name: str, given: object) -> None:
    """Now, and not when a preempted run has to resume."""
    if not isinstance(given, Stateful):
        raise MurmurError(
            f"Expected state[{name!r}] to have state_dict and load_state_dict, got {type(given).__name__}"
        )
    tensors: list[Tensor] = []
    try:
        torch.save(_plain(given.state_dict(), tensors.append), file := io.BytesIO())
        torch.load(io.BytesIO(file.getvalue()), weights_only=True)
    except Exception as error:
        raise MurmurError(f"state[{name!r}] may hold only tensors, numbers, text, lists and dictionaries") from error
    if any(map(is_sharded, tensors)):
        raise MurmurError(f"state[{name!r}] is sharded: make it a submodule of the model, and name it in local=[...]")


def _plain(value: Any, of_tensor: Callable[[Tensor], object] = lambda tensor: tensor) -> Any:
    """Without NumPy's scalars, which `weights_only` refuses."""
    if isinstance(value, dict):
        same = copy.copy(value)
        for key, each in value.items():
            same[key] = _plain(each, of_tensor)
        return same
    if type(value) in (list, tuple):
        return type(value)(_plain(each, of_tensor) for each in value)
    return of_tensor(value) if isinstance(value, Tensor) else value.item() if isinstance(value, np.generic) else value
