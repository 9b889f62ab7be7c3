"""Gives all arms and sites of `murmur experiment` the same start. Outside an experiment, nothing here has an effect."""

import hashlib
import itertools
import json
import os
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from torch import Tensor

MOST_SITES = 64


def is_in_experiment() -> bool:
    return all(os.environ.get(name) for name in ("MURMUR_EXPERIMENT", "MURMUR_SEED", "MURMUR_SITE"))


def seed_site() -> None:
    """Runs on import, so that a script without a seed of its own builds the same model in every arm."""
    if is_in_experiment():
        import torch

        torch.manual_seed(int(os.environ["MURMUR_SEED"]) * MOST_SITES + int(os.environ["MURMUR_SITE"]))


def record_start(directory: Path, tensors: Iterable["Tensor"], examples: int | None) -> None:
    """Tells the experiment with which model and how many examples this site begins."""
    checksum, parameters = hashlib.sha256(), 0
    for tensor in tensors:
        own = tensor.to_local() if hasattr(tensor, "to_local") else tensor
        checksum.update(repr(own.detach().flatten()[:64].tolist()).encode())
        parameters += own.numel()
    start = {"parameters": parameters, "checksum": checksum.hexdigest()[:16], "examples": examples}
    # The experiment may kill this site at any moment, and refuses a file that is half written.
    temporary = directory / f"start.json.{os.getpid()}"
    temporary.write_text(json.dumps(start), encoding="utf-8")
    temporary.replace(directory / "start.json")


class SlowSteps:
    """Makes this site's steps as slow as the experiment's `compute` says."""

    def __init__(self) -> None:
        path = os.environ.get("MURMUR_STEP_TIMES") if is_in_experiment() else None
        times: dict[str, Any] = (
            json.loads(Path(path).read_text(encoding="utf-8")) if path else {"base": 0, "factors": [1]}
        )
        self._base_seconds: float = times["base"] / 1000
        self._factors: Iterator[float] = itertools.cycle(times["factors"])

    def stretch(self, seconds: float) -> float:
        """Sleeps after a step that computed for so long, and returns how long it has taken then."""
        rest = max(self._base_seconds, seconds) * next(self._factors) - seconds
        if rest <= 0:
            return seconds
        time.sleep(rest)
        return seconds + rest
