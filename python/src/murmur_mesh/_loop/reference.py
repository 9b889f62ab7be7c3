"""The frozen model that DPO, GRPO and their kin keep the trained one close to. All sites need the same."""

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from .._base.errors import MODEL_MISMATCH, MurmurError, warn
from .._base.files import MAY_MAP, save_file
from .._tensors.ranks import Site
from .._tensors.sharding import is_sharded, local
from .._tensors.transfer import BATCH_VALUES

FILE = "reference.pt"
# Below this, float16 has fewer digits than bfloat16.
FAINT = 1e-4

CHOSEN_APART = (
    "This model differs from the run's: {0} is a copy of this site's model, and the run began with another one. "
    'Pass the same {0} at every site. If it may differ, name it in local=["{0}"]'
)
IS_LATE = (
    "This site has joined after the start, so its reference model is the partly trained model that it received. "
    "To have the other sites' reference, load the model that the run began with, and join in a new directory"
)


@dataclass(frozen=True)
class Anchor:
    """A trainer's reference model, as a callback has found it."""

    name: str
    """The trainer's attribute, which `local=` can name."""
    weights: Mapping[str, Tensor]
    policy: Mapping[str, Tensor]
    """The trained model's weights, under the same names."""
    before_change: Callable[[], None]
    """Drops what the trainer has computed from the weights, or raises if it cannot do without that."""

    def own_tensors(self) -> set[Tensor]:
        """The weights that are not the policy's own. Those of a reference adapter lie inside the model."""
        return set(self.weights.values()) - set(self.policy.values())


class Reference:
    """Makes a copy of the model follow what joining puts into the model. All ranks make the same calls.

    The founder's reference is among the run's settings as a checksum. The peer compares one that was chosen apart with
    that. A copy is compared here, since it can be replaced instead of refused.
    """

    def __init__(self, anchor: Anchor, kept: set[Tensor], site: Site, directory: Path) -> None:
        """`kept` are the model's local tensors, which differ between sites."""
        self._anchor, self._site = anchor, site
        pairs = ((name, value, anchor.policy.get(name)) for name, value in anchor.weights.items())
        self._weights = {name: value for name, value, trained in pairs if not kept & {value, trained}}
        self._is_sharded = any(map(is_sharded, self._weights.values()))
        self._path = directory / (site.own_file(FILE) if self._is_sharded else FILE)
        self._is_first_start = site.share(not any(directory.glob("tensors-*.json")))
        self._resumes = site.share(any(directory.glob("checkpoints/*.safetensors")))
        self._own = self._held = self._checksum(self._weights)
        self._note = self._read_note()
        self._policy = {name: anchor.policy[name] for name in self._weights if name in anchor.policy}
        # After resume_from_checkpoint the model is a trained one, and only the note tells what its reference was.
        was_copy = self._note is not None and self._own in (self._note["own"], self._note["held"])
        self._is_copy = was_copy or self._own == self._checksum(self._policy)

    def settings(self, *, is_joiner: bool) -> dict[str, object]:
        """A returning founder's copy follows the run as a joiner's does, and so is not for the peer to judge."""
        name = self._anchor.name
        if not self._is_copy:
            return {name: self._own, f"{name}.apart": True}
        return {name: self._own} if self._is_first_start and not is_joiner else {}

    def follow(self, listening: Mapping[str, Any]) -> bool:
        """Gives a copy the weights that belong to the run. Returns whether it has taken them from the model.

        The peer may try several models while it joins, so this can be called again.
        """
        if not self._is_copy:
            return False
        note = self._note
        if note and note["round"] == listening["round"] and (note["has_weights"] or note["held"] == self._held):
            if note["held"] != self._held:
                self._load()
                self._held = note["held"]
            return False
        expected, is_apart = self._expected(listening)
        # A run that names no reference has begun without this check, and its sites go on with their own.
        if expected == self._own or (expected is None and listening["round"] == 1 and self._resumes):
            return False
        if is_apart:
            raise MurmurError(CHOSEN_APART.format(self._anchor.name), MODEL_MISMATCH)
        if (now := self._checksum(self._policy)) != self._held:
            self._anchor.before_change()
            for name, value in self._weights.items():
                trained: Any = self._policy[name]
                is_gathered = is_sharded(trained) and not is_sharded(value)
                local(value).copy_(trained.detach().full_tensor() if is_gathered else local(trained))
            self._held = now
        return True

    def settle(self, listening: Mapping[str, Any], *, step: int) -> None:
        """Called when the site has joined. A restarted script loads its own model again, so the weights are saved."""
        if not self.follow(listening):
            return
        expected, _ = self._expected(listening)
        if self._site.is_leader and (expected != self._held if expected else step > 0):
            warn(IS_LATE)
        has_weights = self._held != self._own
        note = {"round": listening["round"], "own": self._own, "held": self._held, "has_weights": has_weights}
        weights = {name: local(value) for name, value in self._weights.items() if has_weights}
        if self._has_file:
            save_file({"note": note, "weights": weights}, self._path, "The reference model")

    @property
    def _has_file(self) -> bool:
        return self._is_sharded or self._site.is_leader

    def _expected(self, listening: Mapping[str, Any]) -> tuple[str | None, bool]:
        """The checksum of the run's reference if that is known, and whether the founder has chosen it apart."""
        listed = Path(listening["directory"]) / f"tensors-{listening['run']}.json"
        settings = self._site.decide(lambda: json.loads(listed.read_bytes()).get("settings", {}))
        is_apart = f"{self._anchor.name}.apart" in settings
        # The list dates from the first round, and each later one begins with another model.
        return settings.get(self._anchor.name) if is_apart or listening["round"] == 1 else None, is_apart

    def _read(self) -> dict[str, Any]:
        return dict(torch.load(self._path, map_location="cpu", weights_only=True, mmap=MAY_MAP))

    def _read_note(self) -> dict[str, Any] | None:
        note = None
        if self._has_file and self._path.exists():
            try:
                note = dict(self._read()["note"])
            except Exception as error:  # torch.load has no error type of its own
                warn(f"The reference model in {self._path} cannot be read: {type(error).__name__}")
        notes = self._site.gather(note)
        return notes[0] if all(notes) or not self._is_sharded else None

    def _load(self) -> None:
        self._anchor.before_change()
        saved = self._read()["weights"] if self._has_file else {}
        for name, value in self._weights.items():
            if name in saved:
                local(value).copy_(saved[name])
            if not self._is_sharded:
                self._site.share_tensor(local(value))

    def _checksum(self, tensors: Mapping[str, Tensor]) -> str:
        """The same on any device, under any sharding, and for a model and its rounding to bfloat16."""
        own = [_sum_of_bits(value) if self._site.is_leader or is_sharded(value) else 0 for value in tensors.values()]
        sums = map(sum, zip(*self._site.gather(own), strict=True))
        described = [
            (name, list(value.shape), total) for (name, value), total in zip(tensors.items(), sums, strict=True)
        ]
        return hashlib.sha256(json.dumps(sorted(described)).encode()).hexdigest()[:16]


def _sum_of_bits(value: Tensor) -> int:
    """Tuning may change the weights by far less than rounding changes a sum of them, but a sum of integers is exact."""
    parts = (part.bfloat16() for part in local(value).flatten().split(BATCH_VALUES))
    return int(sum(part.where(part.abs() > FAINT, 0).view(torch.int16).sum(dtype=torch.int64) for part in parts))
