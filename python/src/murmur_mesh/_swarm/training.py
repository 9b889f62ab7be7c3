"""A site's model and optimizer, with everything that reads, changes or watches them."""

import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

import torch
from torch import nn
from torch.optim import Optimizer

from .._base.errors import warn
from .._base.generators import forked
from .._bridge.requests import Request, Requests
from .._loop.batches import Batches
from .._loop.declared import DeclaredState
from .._loop.evaluation import Evaluation, checked
from .._loop.optimizer import Optimizers, WatchedOptimizer
from .._loop.options import Options
from .._loop.privacy import Privacy
from .._loop.reference import Anchor, Reference
from .._loop.reloads import Reloads
from .._loop.vitals import Vitals
from .._model.frozen import Frozen
from .._model.model import WRAPPERS, announcement, meanings, model_entries, unwrap, vector_entries
from .._model.roles import Roles
from .._model.settings import base_config
from .._model.tokenizer import describe_tokenizer
from .._model.unsaved import unsaved_names
from .._storage.pending import PendingFiles
from .._storage.site_state import SiteState, late_buffers
from .._tensors.gradients import Gradients
from .._tensors.moments import Moments
from .._tensors.parameters import PIECE_VALUES, Parameters
from .._tensors.ranks import Site
from .._tensors.sharding import sharded_modules


class OwnValidation(Protocol):
    """See `_frameworks/validation.py`."""

    decision: dict[str, object] | None

    def __call__(self, site: Site, shared: Sequence[str]) -> Evaluation: ...


@dataclass(frozen=True)
class Framework:
    """What a callback has found in its trainer."""

    validation: OwnValidation | None = None
    """The trainer's own validation, which serves unless the script passes `evaluate`."""
    reference: Anchor | None = None
    shared_metrics: Sequence[str] | None = None
    """Those of the trainer's metrics that may leave the site."""


class Training:
    """Takes its own keywords out of `options`; the rest are the peer's. All ranks make the same calls."""

    def __init__(
        self,
        model: nn.Module,
        optimizer: Optimizers | None,
        options: Options,
        choose_directory: Callable[[], Path],
        framework: Framework | None = None,
    ) -> None:
        self.model = unwrap(model)
        self._sharded = sharded_modules(self.model)
        self.reshard()
        roles = Roles(options.pop("local", ()), options.pop("roles", None))
        framework = framework or Framework()
        anchor = framework.reference
        unsaved = [*unsaved_names(self.model), *([anchor.name] if anchor else [])]
        self.entries = entries = model_entries(self.model, roles, unsaved)
        self.has_labels = options.get("labels") is not None
        self._meanings = meanings(self.model, entries, options.pop("labels", None), options.pop("features", None))
        self._tokenizer = describe_tokenizer(options.pop("tokenizer", None), self.model, entries)
        self.site = site = Site(entries[0].get().device)
        self.directory = site.decide(choose_directory)
        self.parameters = Parameters(vector_entries(entries), self.directory)
        self.state = SiteState(entries, late_buffers(self.model, roles), site)
        self.declared = DeclaredState(options.pop("state", None) or {}, site)
        self.pending = PendingFiles(site)
        self.unsaved: set[Path] = set()
        """The folders in which the latest attempt to save the local tensors and the declared state has failed."""
        self.batches: Batches[Any] | None = None
        self._batches_file = site.own_file("batches.pt") if site.size > 1 else "batches.pt"
        self.reference: Reference | None = None
        if anchor and roles.of([anchor.name]) != "local":
            kept = {entry.get() for entry in entries if entry.role == "local"}
            self.reference = Reference(anchor, kept, site, self.directory)
        self.frozen = Frozen(self.model, entries, roles, site, apart=anchor.own_tensors() if anchor else set())
        self.optimizer = watched = None if optimizer is None else WatchedOptimizer(optimizer, self.model, site)

        def optimizers() -> list[Optimizer]:
            return watched.optimizers if watched else []

        if watched:
            self.parameters.copies_of = watched.copies.of
        self.moments = Moments(self.parameters, optimizers, self.directory)
        if watched and watched.partitioned and not self._sharded:
            self.moments.ranks = watched.owners([piece.entry.get() for piece in self.parameters.pieces])
        self.gradients = Gradients(self.parameters, site)
        self.trained = {entry.get() for entry in entries if entry.role == "trained"}
        probed = [each for each in watched.probed if each in self.trained] if watched else []
        self.reloads = Reloads(self.model, probed, self.parameters.order)
        self.requests = Requests(self.parameters, self.moments, self.gradients, self.reloads)
        self.privacy = Privacy(watched, entries, roles, options)
        self.shared_metrics = framework.shared_metrics
        self.own_validation = framework.validation if self.privacy.may_evaluate and "evaluate" not in options else None
        default = partial(self.own_validation, site, self.shared_metrics or ()) if self.own_validation else None
        self._evaluate: Callable[[], Evaluation] | None = options.pop("evaluate", default)
        self._anchor = anchor
        if self._evaluate and not self.privacy.may_evaluate:
            self._evaluate = None
            warn("This site withholds its losses, so `evaluate` is not called: share_metrics=True shares its results")
        self.vitals = Vitals(entries if site.is_leader else [], optimizers, private=self.privacy.is_private)

    def describe(self, *, is_joiner: bool) -> dict[str, Any]:
        """The `trainer` of docs/reference/external-trainers.md."""
        trainer: dict[str, Any] = announcement(self.model, self.entries, self.site) | self._meanings | self._tokenizer
        trainer |= {"evaluates": self.evaluates, "gradients": self.optimizer is not None}
        trainer |= {"rounded": self.parameters.rounded(), "fixed": self.state.describe() if self.site.is_leader else {}}
        if self.frozen.unsaved:
            trainer |= self.frozen.unsaved.describe() | {"baseConfig": base_config(self.model)}
        if self.reference:
            trainer["settings"] = trainer.get("settings", {}) | self.reference.settings(is_joiner=is_joiner)
        if self._anchor and is_joiner:  # A reference adapter is frozen, but need not be the run's before joining.
            apart = self._anchor.own_tensors()
            for name in (name for name, value in self.model.named_parameters() if value in apart):
                trainer["constants"].pop(WRAPPERS.sub("", name), None)
        if self.shared_metrics is not None:
            trainer |= {"sharedMetrics": self.shared_metrics, "validatesItself": self.own_validation is not None}
        trainer["sparse"] = self.requests.is_whole
        trainer["keepsState"] = self.state.keeps_any or bool(self.declared.objects)
        return trainer

    @property
    def evaluates(self) -> bool:
        return self._evaluate is not None

    def batches_of(self, loader: Iterable[Any] | Callable[[int], Iterable[Any]], resumed: Path | None) -> Batches[Any]:
        if self.batches is None or self.batches.loader is not loader:
            is_declared = id(loader) in map(id, self.declared.objects.values())
            self.batches = Batches(loader, keeps_position=is_declared, is_private=self.privacy.is_private)
            if resumed:
                self.batches.resume(resumed / self._batches_file)
        return self.batches

    def reshard(self) -> None:
        """After a forward pass alone, FSDP keeps gathered copies, which hide the shards and miss their changes."""
        for module in self._sharded:
            module.reshard()

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Surrounds whatever lets the swarm change the model, which must not pass for the loop's own doing."""
        self.reloads.accept()
        with self.vitals.ignoring():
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
            with torch.no_grad(), forked():
                self.model.eval()
                return checked(self._evaluate())
        finally:
            for module, mode in modes.items():
                module.training = mode
            self.reshard()
            self.reloads.accept()

    def checksums(self) -> dict[str, int]:
        """Of this rank's rows of each averaged tensor."""
        self.reshard()
        sums: dict[str, int] = {}
        for piece in self.parameters.pieces:
            if piece.rank == self.site.rank and piece.entry.role != "constant":
                values = piece.tensor().cpu().float().contiguous().numpy()
                sums[piece.entry.name] = zlib.crc32(values.data, sums.get(piece.entry.name, 0))
        return sums

    def is_finite(self) -> bool:
        return not self.site.sum(not self.parameters.are_finite())[0]

    def save(self, directory: Path, step: int | None) -> None:
        """What the peer's checkpoint lacks; without a step, not the optimizer. Makes no collective call."""
        self.pending.commit(directory)
        self._write(directory, step)
        # A loop that is leaving takes no more turns, and the peer's last checkpoint needs its state too.
        while self.requests.is_leaving and self.requests.states and self.requests.states[0][0].kind != "load-state":
            request, _ = self.requests.states.popleft()
            if request.kind == "save-state":
                self.save_beside(request.folder)

    def save_for_checkpoint(self, directory: Path, step: int) -> None:
        """Saves the same for the checkpoint that the peer is about to write."""
        self._write(self.pending.open(directory, step), step)

    def _write(self, directory: Path, step: int | None) -> None:
        self._save_own(directory)
        if self.batches and step is not None:
            self.batches.save(directory / self._batches_file)
        if self.optimizer and step is not None:
            self.optimizer.save(directory, step)

    def save_beside(self, folder: Path) -> None:
        """The peer makes the folder, and removes it with its model."""
        if folder.is_dir():
            self._save_own(folder)

    def _save_own(self, folder: Path) -> None:
        self.unsaved.discard(folder.resolve())
        if not self.state.save(folder) & self.declared.save(folder):
            self.unsaved.add(folder.resolve())

    def stage(self, tensors: Mapping[str, torch.Tensor]) -> None:
        """For the leader: writes averaged tensors as the peer would. The next turn brings them to all ranks."""
        offset = 0
        for entry in vector_entries(self.entries):
            if entry.name in tensors:
                for i, part in enumerate(tensors[entry.name].flatten().split(PIECE_VALUES)):
                    self.requests.answer(Request("write", offset + i * PIECE_VALUES, len(part)), part.numpy())
            offset += entry.get().numel()

    def go_back(self, folder: Path, directory: Path) -> None:
        """Takes the state of a kept model, from which a restart then resumes too."""
        if self.state.lacks_shards(folder) or (self.declared.objects and not folder.is_dir()):
            warn(f"Rank {self.site.rank} finds nothing in {folder}, so its own state is not rolled back")
        self.state.resume(folder)
        self.declared.resume(folder)
        self.save(directory, None)

    def unhook(self) -> None:
        self.reloads.close()
        self.vitals.close()
        if self.optimizer:
            self.optimizer.close()
