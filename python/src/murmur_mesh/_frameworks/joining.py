"""What the callbacks of training frameworks have in common."""

import math
from collections.abc import Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from torch import nn

from .._base.errors import MurmurError, SiteMissing, warn
from .._loop.batches import Batches
from .._loop.optimizer import Optimizers
from .._model.model import unwrap
from .._swarm.swarm import Options, Swarm
from .._swarm.training import Framework
from .metrics import shared_names


@dataclass
class Joining:
    invitation: str | None
    settings: Mapping[str, object] | None
    options: Options
    _directory: Path | None = field(default=None, init=False)
    _last: Swarm | None = field(default=None, init=False)

    def __post_init__(self) -> None:
        if self.invitation is not None and self.settings:
            raise MurmurError("Only the peer that starts a run chooses its settings")

    def open(self, model: nn.Module, optimizer: Optimizers, defaults: Options, framework: Framework) -> Swarm:
        """A further call, as after `auto_find_batch_size` has run out of memory, resumes from the same directory."""
        options = defaults | self.options
        if self._directory and not self._is_other_training(model, options):
            options["directory"] = self._directory
        self._last = None
        framework = replace(framework, shared_metrics=shared_names(options.get("share_metrics")))
        run = {"settings": dict(self.settings or {})} if self.invitation is None else {"invitation": self.invitation}
        # A framework counts its steps itself, and cannot repeat any.
        self._last = swarm = Swarm(model, optimizer, {**run, "rewinds": False}, options, framework)
        self._directory = swarm._training.directory
        return swarm

    def _is_other_training(self, model: nn.Module, options: Options) -> bool:
        """After its end, a run goes on only with more steps for its own model, unlike a search for hyperparameters."""
        if self._last is None or self._last.result is None:
            return False
        has_more_steps = (options.get("total_steps") or 0) > self._last._plan.get("steps", math.inf)
        return not has_more_steps or unwrap(model) is not self._last._training.model


class FinalWeights:
    """The weights for which a run has just reported its hash. A framework goes on after that, and may change them."""

    def __init__(self, swarm: Swarm) -> None:
        self._swarm = swarm
        self._checksums = swarm._training.checksums() if swarm.result else {}

    def check(self) -> None:
        """Only warns, since an error would cost the script its save."""
        if not (result := self._swarm.result):
            return
        now = self._swarm._training.checksums()
        if changed := [name for name in now if now[name] != self._checksums[name]]:
            warn(
                f"{changed[0]} was changed after the run, so this site no longer holds the common model "
                f"{result.model[:8]}. murmur_mesh.load(model, {str(self._swarm.directory)!r}) restores it"
            )


def close_for_now(resources: ExitStack) -> SiteMissing | None:
    """Ends the run. A missing site is returned, to be raised once the framework has saved the model."""
    try:
        resources.close()
    except SiteMissing as missing:
        return missing
    return None


def saved_in(missing: SiteMissing, path: object) -> SiteMissing:
    return SiteMissing(f"{str(missing).rstrip('.')}. The trainer's model is saved in {path}", missing.exit_code)


def vote_to_stop(swarm: Swarm) -> bool:
    """Called when a framework's early stopping fires. Returns whether the run is over."""
    swarm.propose_stop()
    if swarm.progress < 1:
        warn("Early stopping waits until it has fired at every site, since the model would forget one that stops alone")
    return swarm.progress >= 1


def other_batches(swarm: Swarm, loader: Iterable[Any], accumulated: int) -> Batches[Any]:
    """For a resumed secure run, in which the framework would repeat its steps with exactly the same batches."""
    batches = Batches(loader, keeps_position=hasattr(getattr(loader, "base_dataloader", loader), "state_dict"))
    batches.position = accumulated
    batches.mark(1)
    batches.seek(swarm.steps, shift=swarm._site.share(batches.draw_shift()))
    return batches


def examples_of(loader: object) -> int | None:
    """None for a stream."""
    try:
        return len(getattr(loader, "dataset", ())) or None
    except TypeError:
        return None
