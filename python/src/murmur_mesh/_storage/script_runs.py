"""Finds the directory of a script that names none: that of its own interrupted run, or a new one."""

import hashlib
import json
import os
import secrets
import sys
import time
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

import torch
from torch import nn

from .._base.errors import ANSWER_NEEDED, AnswerNeeded, warn
from .._base.experiment import is_in_experiment
from .._base.files import save_file
from .._loop.optimizer import Optimizers
from .._loop.options import Options
from .._loop.privacy import CHOSEN_SEEDS

# Only an unfinished run has the first file. The second is locked while a script works in the directory.
FILE, LOCK = "unfinished.json", "script.lock"
VERSION = 1
# Variables by which launchers tell parallel trials of one command apart.
TRIAL_VARIABLES = "SLURM_ARRAY_TASK_ID", "JOB_COMPLETION_INDEX"

_locks: dict[Path, IO[bytes]] = {}
# A script may make one run after another, such as the folds of a cross-validation, which differ only in their data.
_finished: Counter[Path] = Counter()


class ScriptRun:
    """For the leading rank. The directory's record holds only hashes, since a command line may hold the invitation."""

    def __init__(
        self,
        model: nn.Module,
        optimizer: Optimizers | None,
        run: Mapping[str, object],
        plan: Mapping[str, object],
        options: Options,
    ) -> None:
        self._folder = Path("runs").absolute()
        self._is_joiner = "invitation" in run
        script = getattr(sys.modules.get("__main__"), "__file__", None)
        # The cells of a notebook may have changed in any way.
        self._is_script = bool(script) or sys.argv[:1] == ["-c"]
        shapes = [(name, list(each.shape)) for name, each in model.named_parameters() if not nn.parameter.is_lazy(each)]
        seed = torch.initial_seed()
        trial = [
            sys.argv[1:],
            [os.environ.get(name) for name in TRIAL_VARIABLES],
            seed if seed < CHOSEN_SEEDS else None,
        ]
        # A project's folder may move, with the script and its runs in it.
        path = Path(script).resolve() if script else None
        place = path.relative_to(Path.cwd()) if path and path.is_relative_to(Path.cwd()) else path
        self._record: dict[str, Any] = {
            "version": VERSION,
            "site": _hash([place, shapes, run.get("invitation"), options.get("name")]),
            "trial": _hash([trial, _finished[self._folder], options.get("secure")]),
            "setup": _hash([run.get("settings"), plan, _hyperparameters(optimizer)]),
            "source": _hash(_sources(path) if path else sys.orig_argv),
            "resumes": False,
            "isRefused": False,
        }
        self._is_recorded = self._holds_lock = False
        self.directory = self._folder / f"pytorch-{time.strftime('%Y%m%d-%H%M%S')}-{secrets.token_hex(2)}"

    def choose(self, options: Options) -> Path:
        """Raises `AnswerNeeded` where only the user knows which run is meant."""
        if named := options.get("directory"):
            self.directory = Path(named).expanduser().absolute()
            self._is_recorded = (self.directory / FILE).exists()
            return self.directory
        # An experiment gives each site its directory itself.
        self._is_recorded = not is_in_experiment()
        if not (self._is_recorded and options.get("resume", True)):
            return self.directory
        idle = {place: record for place, record in self._unfinished().items() if _lock(place)}
        try:
            self.directory = self._among(idle, is_asked=options.get("resume", False)) or self.directory
        finally:
            for place in idle.keys() - {self.directory}:
                _unlock(place)
        self._holds_lock = self.directory in idle
        return self.directory

    def begin(self) -> None:
        """Called when the peer has made the directory."""
        if self._is_recorded:
            self._holds_lock = self._holds_lock or _lock(self.directory)
            self.note()

    def note(self, **news: bool) -> None:
        self._record |= news
        if self._is_recorded:
            save_file(json.dumps(self._record).encode(), self.directory / FILE, "The record for resuming")

    def finish(self) -> None:
        if self._is_recorded:
            self._is_recorded = False
            _finished[self._folder] += 1
            (self.directory / FILE).unlink(missing_ok=True)

    def close(self) -> None:
        if self._holds_lock:
            self._holds_lock = False
            _unlock(self.directory)

    def _unfinished(self) -> dict[Path, dict[str, Any]]:
        found = {}
        for file in sorted(self._folder.glob(f"pytorch-*/{FILE}")):
            with suppress(OSError, ValueError, KeyError, TypeError):  # its directory can still be named
                record = json.loads(file.read_bytes())
                if record["version"] == VERSION and record["site"] == self._record["site"]:
                    found[file.parent] = {key: record[key] for key in self._record}
        return found

    def _among(self, runs: dict[Path, dict[str, Any]], *, is_asked: bool) -> Path | None:
        def matching(*keys: str) -> list[Path]:
            return [place for place, record in runs.items() if all(record[key] == self._record[key] for key in keys)]

        # A site that was told to mend its script comes back as the one that the others are waiting for.
        refused = [place for place, record in runs.items() if record["isRefused"]]
        alike = matching("trial", "setup", "source") or matching("trial", "setup")
        # A joiner's invitation says which run it means, whatever else has changed.
        alike = alike or (matching("trial") if self._is_joiner else [])
        meant = [place for place in alike if is_asked or (runs[place]["resumes"] and self._is_script)] or refused
        if not meant:
            if earlier := alike or matching("trial"):
                warn(f"This is a new run. To resume the unfinished one instead, pass directory={_shown(earlier[-1])}")
            return None
        if len(meant) > 1:
            raise AnswerNeeded(
                f"This script has {len(meant)} unfinished runs, and cannot tell which is its own: pass "
                f"directory={' or '.join(map(_shown, meant[-5:]))}, or resume=False for a new one",
                ANSWER_NEEDED,
            )
        is_edited = runs[meant[0]]["source"] != self._record["source"]
        if is_edited and not (is_asked or self._is_joiner or meant[0] in refused):
            raise AnswerNeeded(
                f"This script has been edited since it began the unfinished run in {_shown(meant[0])}. Resume that? "
                "If so, pass resume=True or that directory; if not, pass resume=False or delete it",
                ANSWER_NEEDED,
            )
        return meant[0]


def _hyperparameters(optimizer: Optimizers | None) -> list[object]:
    """Those that the script has chosen. A scheduler may have changed the present ones."""
    found: list[object] = []
    for each in optimizer if isinstance(optimizer, list | tuple) else [optimizer] if optimizer else []:
        groups = getattr(each, "param_groups", [])
        chosen = [(group.get("initial_lr", group.get("lr")), group.get("weight_decay")) for group in groups]
        defaults = getattr(each, "defaults", {})
        plain = {key: value for key, value in defaults.items() if isinstance(value, int | float | str | tuple)}
        found += [type(each).__name__, chosen, plain]
    return found


def _sources(script: Path) -> list[bytes]:
    """Of the script, and of the modules that it has imported from its own folder."""
    files = {script}
    for module in list(sys.modules.values()):
        file = getattr(module, "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.startswith(f"{script.parent}{os.sep}") and "-packages" not in file:
            files.add(Path(file))
    return [file.read_bytes() for file in sorted(files) if file.suffix == ".py" and file.is_file()]


def _hash(content: object) -> str:
    return hashlib.sha256(ascii(content).encode()).hexdigest()


def _shown(directory: Path) -> str:
    return repr(f"runs/{directory.name}")


def _lock(directory: Path) -> bool:
    """False if a script is at work there. Workers that a loader forks do not inherit such a lock."""
    if directory in _locks:
        return False
    try:
        file = _locks[directory] = (directory / LOCK).open("ab")
        if sys.platform == "win32":
            import msvcrt

            msvcrt.locking(file.fileno(), msvcrt.LK_NBLCK, 1)
        else:
            import fcntl

            fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        _unlock(directory)
        # Where the file system has no locks, the peer's own check keeps two scripts apart.
        return not isinstance(error, BlockingIOError | PermissionError)
    return True


def _unlock(directory: Path) -> None:
    if file := _locks.pop(directory, None):
        file.close()
