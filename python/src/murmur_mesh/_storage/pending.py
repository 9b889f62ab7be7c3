"""The loop's files for a checkpoint that the peer is still writing."""

import shutil
from pathlib import Path

from .._base.errors import warn
from .._base.files import rename
from .._tensors.ranks import Site


class PendingFiles:
    """Replaces a rank's files in the run directory only when the weights of their step are on disk.

    A site that is killed at any moment therefore resumes its weights and its own state from the same step.
    """

    def __init__(self, site: Site) -> None:
        self._site = site
        self._prefix = f"pending-{site.rank}-step-"

    def open(self, directory: Path, step: int) -> Path:
        """Returns the folder for this step's files. All ranks call this together."""
        self.settle(directory, is_final=True)
        return directory / f"{self._prefix}{step}"

    def settle(self, directory: Path, *, is_final: bool) -> None:
        """Commits files whose checkpoint exists. With `is_final`, no other will come. All ranks call this together."""
        # A rank on another host does not see the checkpoints.
        newest = self._site.share(max(_by_step(directory, "checkpoints/checkpoint-*.safetensors"), default=-1))
        for step, folder in _by_step(directory, f"{self._prefix}*").items():
            if step <= newest:
                _commit(folder)
            elif is_final:
                shutil.rmtree(folder, ignore_errors=True)

    def commit(self, directory: Path) -> None:
        """Call this before saving a later state, which these files must not replace. Makes no collective call."""
        for folder in _by_step(directory, f"{self._prefix}*").values():
            _commit(folder)


def _by_step(directory: Path, pattern: str) -> dict[int, Path]:
    numbered = ((path.stem.rpartition("-")[2], path) for path in directory.glob(pattern))
    return {int(step): path for step, path in numbered if step.isdecimal()}


def _commit(folder: Path) -> None:
    try:
        for file in list(folder.glob("*.pt")):
            rename(file, folder.parent / file.name)
    except OSError as error:
        warn(f"The loop's state could not be moved out of {folder}: {error}")
    shutil.rmtree(folder, ignore_errors=True)
