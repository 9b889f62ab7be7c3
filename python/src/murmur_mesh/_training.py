"""A site's model and optimizer, with everything that reads, changes or watches them."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.optim import Optimizer

from ._conflict import Conflict
from ._errors import warn
from ._evaluation import Evaluation, checked
from ._frozen import Frozen
from ._gradients import Gradients
from ._model import announcement, meanings, model_entries, unwrap, vector_entries
from ._moments import Moments
from ._optimizer import Optimizers, WatchedOptimizer
from ._options import Options, directory_of
from ._parameters import Parameters
from ._reloads import Reloads
from ._requests import Requests
from ._roles import Roles
from ._sharding import sharded_modules
from ._site import Site
from ._site_state import SiteState
from ._vitals import Vitals


class Training:
    """Takes its own keywords out of `options`; the rest are the peer's. All ranks make the same calls."""

    def __init__(self, model: nn.Module, optimizer: Optimizers | None, options: Options) -> None:
        self.model = unwrap(model)
        self._sharded = sharded_modules(self.model)
        self.reshard()
        roles = Roles(options.pop("local", ()), options.pop("roles", None))
        self.entries = entries = model_entries(self.model, roles)
        self._meanings = meanings(self.model, entries, options.pop("labels", None), options.pop("features", None))
        self.site = site = Site(entries[0].get().device)
        self.directory = site.share(directory_of(options))
        self.parameters = Parameters(vector_entries(entries), self.directory)
        self.state = SiteState(entries, site)
        self.frozen = Frozen(self.model, entries, roles, site)
        self.optimizer = watched = None if optimizer is None else WatchedOptimizer(optimizer, self.model, site)

        def optimizers() -> list[Optimizer]:
            return watched.optimizers if watched else []

        self.moments = Moments(self.parameters, optimizers, self.directory)
        if watched and watched.partitioned and not self._sharded:
            self.moments.ranks = watched.owners([piece.entry.get() for piece in self.parameters.pieces])
        self.gradients = Gradients(self.parameters, site)
        self.trained = {entry.get() for entry in entries if entry.role == "trained"}
        self.reloads = Reloads([each for each in watched.probed if each in self.trained] if watched else [])
        self.requests = Requests(self.parameters, self.moments, self.gradients, self.reloads)
        self.is_private = bool(watched and watched.is_private)
        self.shares_loss = options.pop("share_loss", not self.is_private)
        self._evaluate: Callable[[], Evaluation] | None = options.pop("evaluate", None)
        if self._evaluate and not self.shares_loss:
            self._evaluate = None
            warn("This site withholds its losses, so `evaluate` is not called: pass share_loss=True to use it")
        measured = entries if site.is_leader else []
        self.vitals = Vitals(measured, optimizers, private=self.is_private)
        self.conflict = Conflict(model, measured if self.shares_loss else [])

    def describe(self) -> dict[str, Any]:
        """The `trainer` of docs/external-trainers.md."""
        trainer = announcement(self.model, self.entries, self.site) | self._meanings
        trainer |= {"evaluates": self._evaluate is not None, "gradients": self.optimizer is not None}
        trainer |= {"rounded": self.parameters.rounded(), "fixed": self.state.describe() if self.site.is_leader else {}}
        return trainer | {"moments": True, "evaluatesFirst": True, "recovers": True}

    def reshard(self) -> None:
        """After a forward pass alone, FSDP keeps gathered copies, which hide the shards and miss their changes."""
        for module in self._sharded:
            module.reshard()

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Surrounds whatever lets the swarm change the model, which must not pass for the loop's own doing."""
        self.reloads.accept()
        with self.vitals.ignoring(), self.conflict.following():
            yield
        self.reloads.note("swarm")
        if self.optimizer:
            self.optimizer.settle()

    def validate(self) -> dict[str, float]:
        assert self._evaluate
        modes = {module: module.training for module in self.model.modules()}
        self.reloads.note("swarm")  # it may swap an average in
        try:
            # Iterating over a DataLoader draws a seed, which would change the order of the training data.
            with torch.no_grad(), torch.random.fork_rng(devices=[]):
                self.model.eval()
                return checked(self._evaluate())
        finally:
            for module, mode in modes.items():
                module.training = mode
            self.reshard()
            self.reloads.accept()

    def tensors(self) -> list[torch.Tensor]:
        """Parameters, buffers, gradients and the optimizers' state."""
        optimizers = self.optimizer.optimizers if self.optimizer else []
        state = [value for each in optimizers for value in [*each.state.values()] if isinstance(value, dict)]
        found: list[object] = [*self.model.buffers(), *(value for each in state for value in [*each.values()])]
        found += [value for each in self.model.parameters() for value in (each, each.grad)]
        return [each for each in found if isinstance(each, torch.Tensor)]

    def is_finite(self) -> bool:
        return not self.site.sum(not self.parameters.are_finite())[0]

    def save(self, directory: Path, step: int | None) -> None:
        """What the peer's checkpoint lacks; without a step, not the optimizer. Makes no collective call."""
        self.state.save(directory)
        if self.optimizer and step is not None:
            self.optimizer.save(directory, step)

    def unhook(self) -> None:
        self.reloads.guards_reads = False
        self.vitals.close()
        self.conflict.close()
        if self.optimizer:
            self.optimizer.close()
