"""What the callbacks of training frameworks have in common."""

import warnings
from collections.abc import Mapping
from dataclasses import dataclass

from torch import nn
from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau

from ._errors import MurmurError
from ._optimizer import Optimizers
from ._swarm import Options, Swarm, join, start


@dataclass(frozen=True)
class Joining:
    invitation: str | None
    settings: Mapping[str, object] | None
    options: Options

    def __post_init__(self) -> None:
        if self.invitation is not None and self.settings:
            raise MurmurError("Only the peer that starts a run chooses its settings")

    def open(self, model: nn.Module, optimizer: Optimizers, defaults: Options) -> Swarm:
        options = defaults | self.options
        if self.invitation is None:
            return start(model, optimizer, settings=self.settings, **options)
        return join(model, optimizer, self.invitation, **options)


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
