"""A loop that goes on after the run is over."""

from collections.abc import Callable
from pathlib import Path

import torch

from .._errors import RunEnded, warn
from .._model import Entry
from .._sharding import local
from .._stash import Stash
from .._transfer import BATCH_VALUES, writing
from .script import Script, expects_run_ended

# A loop gets this many times its planned length to end by itself. A resumed one may begin anew.
PATIENCE = 2
ADVICE = "A loop over swarm.batches(loader) ends with the run"


class Overrun:
    """An exception would skip the script's `torch.save`, and further steps would spoil what it saves."""

    def __init__(self, script: Script, entries: list[Entry], folder: Path, why: str) -> None:
        """Raises `RunEnded` where that costs nothing."""
        if expects_run_ended():
            raise RunEnded
        rest = "`with` block" if script.has_block else "script"
        self._skipping = f"{why}, so the rest of the {rest} is skipped. The model is saved in {folder}. {ADVICE}"
        self._must_go_on: Callable[[], bool] = script.must_go_on()
        self._end_unless(self._must_go_on())
        warn(f"{why}. So that the script can save the model, its loop goes on, but further steps are undone. {ADVICE}")
        self._entries = [entry for entry in entries if entry.role != "constant" and entry.get().is_floating_point()]
        self._stash = Stash[Entry](BATCH_VALUES, folder)
        for entry in self._entries:
            self._stash.put(entry, local(entry.get()).cpu().float().contiguous().view(-1).numpy())

    def undo_step(self, share_of_plan: float) -> None:
        self._restore()
        # A loop that waits for a lower loss would never end.
        self._end_unless(share_of_plan <= PATIENCE and self._must_go_on())

    def close(self) -> None:
        self._restore()
        self._stash.close()

    def _end_unless(self, goes_on: bool) -> None:
        if not goes_on:
            warn(self._skipping)
            raise RunEnded

    def _restore(self) -> None:
        for entry in self._entries:
            with writing(tensor := local(entry.get())):
                tensor.copy_(torch.from_numpy(self._stash.get(entry)).view(tensor.shape))
