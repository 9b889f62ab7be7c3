"""A site that trains with Opacus: what it tells its peer, and what would void its guarantee.

See docs/guides/privacy.md.
"""

import gc
from collections.abc import Callable
from typing import Any

import torch

from .._base.errors import MurmurError, warn
from .._model.roles import Roles, is_frozen_layer, is_mask
from .._tensors.entry import Entry
from .._tensors.sharding import is_a
from .optimizer import WatchedOptimizer
from .optimizer_state import updated_by
from .options import Options

# Seeds that people choose lie below this, and those of `torch.seed()` almost never do.
CHOSEN_SEEDS = 2**32


class Privacy:
    """Takes `share_loss` out of `options`."""

    def __init__(self, watched: WatchedOptimizer | None, entries: list[Entry], roles: Roles, options: Options) -> None:
        self._watched = watched
        self._undeclared = [entry for entry in entries if entry.role != "local" and not roles.of([entry.name])]
        self._wrappers: list[Any] = watched.noisy if watched else []
        self._has_searched = False
        self._share_loss = options.pop("share_loss", None)
        if (named := options.get("share_metrics")) is not None:
            options["share_metrics"] = bool(named)  # the callbacks have taken the names
        if self.is_private or not self.records_loss:
            # False also keeps `compare` out of pages that are sent on.
            options.setdefault("share_metrics", self.records_loss)
        self.may_evaluate = self.records_loss or bool(options.get("share_metrics"))
        if self.is_private:
            self._warn_of_buffers()
            # Most scripts seed at their top, to build the model. Nothing secret has been drawn yet.
            for reseed in self._known_seeds().values():
                reseed()

    @property
    def is_private(self) -> bool:
        return bool(self._wrappers)

    @property
    def records_loss(self) -> bool:
        """Whether the peer gets the training loss. That of a private site goes no further."""
        return not self.is_private if self._share_loss is None else self._share_loss

    def tokens(self, drawn: int) -> int:
        """The accountant assumes that nobody learns how many examples were drawn, not even that none were."""
        return round(getattr(self._wrappers[0], "expected_batch_size", 0) or 0) if self.is_private else drawn

    def has_turned_private(self) -> bool:
        """True once, if `make_private` has wrapped an optimizer since the site joined."""
        watched = self._watched
        if self.is_private or self._has_searched or not watched:
            return False
        if not any(hasattr(value, "summed_grad") for value in watched.probed):
            return False
        # Opacus marks the parameters, but its wrapper runs no hook and nothing refers to it.
        self._has_searched = True
        found = (each for each in gc.get_objects() if is_a(each, "DPOptimizer"))
        self._wrappers = [each for each in found if updated_by(each) & watched.updated]
        if self.is_private:
            warn(
                "Opacus was attached after this site had joined. Its losses are withheld from now on, but what it "
                "has sent is outside the guarantee: call make_private first, and pass its optimizer to start or join"
            )
            self._warn_of_buffers()
        return self.is_private

    def check_update(self) -> None:
        """Refuses an update that would void the guarantee. Some loops seed in every epoch, so each one is checked."""
        if not self._watched or not self.is_private:
            return
        if lines := self._known_seeds():
            raise MurmurError(
                "Opacus draws its noise or batches from a fixed seed. A partner that knows or guesses the seed can "
                f"repeat them, which voids the guarantee. Add `{'; '.join(lines)}` after setting the seed"
            )
        plain = self._watched.updated.difference(*map(updated_by, self._wrappers))
        if plain and (names := [entry.name for entry in self._undeclared if entry.get() in plain]):
            raise MurmurError(_without_noise(names))

    def _known_seeds(self) -> dict[str, Callable[[], object]]:
        """The calls that would replace guessable seeds, by how a script writes them."""
        exposed = [each for each in self._wrappers if not getattr(each, "secure_mode", False)]
        own = [each.generator for each in exposed if getattr(each, "generator", None) and _is_known(each.generator)]
        calls: dict[str, Callable[[], object]] = {}
        if own:
            calls["optimizer.generator.seed()"] = lambda: [each.seed() for each in own]
        # Batches come from the global generator even where the noise has its own.
        if exposed and _is_known(torch.default_generator):
            calls["torch.seed()"] = torch.seed
        return calls

    def _warn_of_buffers(self) -> None:
        """Most buffers, such as a table of positions, hold no data, and only the script's author can tell."""
        if names := [entry.name for entry in self._undeclared if _may_hold_data(entry)]:
            warn(_without_noise(names))


def _without_noise(names: list[str]) -> str:
    more = f" and {len(names) - 3} more" if len(names) > 3 else ""
    return (
        f"Other sites get {', '.join(names[:3])}{more} without Opacus's noise. Keep what comes from your data "
        f"at home with local=[{names[0]!r}] at every site, and name the rest in roles="
    )


def _is_known(generator: torch.Generator) -> bool:
    """All new generators have the same seed."""
    return generator.initial_seed() < CHOSEN_SEEDS or generator.initial_seed() == torch.Generator().initial_seed()


def _may_hold_data(entry: Entry) -> bool:
    return entry.owner is not None and not is_frozen_layer(entry.owner) and not is_mask(entry.get().float())
