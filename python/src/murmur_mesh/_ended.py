"""A loop that goes on after the organizer has ended the run."""

from pathlib import Path

import torch

from ._model import Entry
from ._sharding import local
from ._stash import Stash
from ._transfer import BATCH_VALUES, writing


class FinalModel:
    """An exception would skip the script's `torch.save`, and further steps would spoil what it saves."""

    def __init__(self, entries: list[Entry], folder: Path) -> None:
        self._entries = [entry for entry in entries if entry.role != "constant" and entry.get().is_floating_point()]
        self._stash = Stash[Entry](BATCH_VALUES, folder)
        for entry in self._entries:
            self._stash.put(entry, local(entry.get()).cpu().float().contiguous().view(-1).numpy())

    def restore(self) -> None:
        for entry in self._entries:
            with writing(tensor := local(entry.get())):
                tensor.copy_(torch.from_numpy(self._stash.get(entry)).view(tensor.shape))

    def close(self) -> None:
        self.restore()
        self._stash.close()
