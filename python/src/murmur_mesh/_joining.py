"""What the callbacks of training frameworks have in common."""

import warnings
from collections.abc import Mapping
from dataclasses import dataclass

from torch import nn
from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau

from ._errors import MurmurError, warn
from ._optimizer import Optimizers
from ._swarm import Options, Swarm


@dataclass(frozen=True)
class Joining:
    invitation: str | None
    settings: Mapping[str, object] | None
    options: Options

    def __post_init__(self) -> None:
        if self.invitation is not None and self.settings:
            raise MurmurError("Only the peer that starts a run chooses its settings")

    def open(self, model: nn.Module, optimizer: Optimizers, defaults: Options) -> Swarm:
        run = {"settings": dict(self.settings or {})} if self.invitation is None else {"invitation": self.invitation}
        # A framework counts its steps itself, and cannot repeat any.
        return Swarm(model, optimizer, {**run, "rewinds": False}, defaults | self.options)


def vote_to_stop(swarm: Swarm) -> bool:
    """Called when a framework's early stopping fires. Returns whether the run is over."""
    swarm.propose_stop()
    if swarm.progress < 1:
        warn("Early stopping waits until it has fired at every site, since the model would forget one that stops alone")
    return swarm.progress >= 1


def examples_of(loader: object) -> int | None:
    """None for a stream."""
    try:
        return len(getattr(loader, "dataset", ())) or None
    except TypeError:
        return None


def advance(scheduler: LRScheduler | None, steps: int) -> None:
    """Moves a schedule past the steps that a resumed or late site does not make."""
    if scheduler is None or isinstance(scheduler, ReduceLROnPlateau):
        return
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", message=r".*optimizer\.step\(\)")
        for _ in range(steps):
            scheduler.step()
