"""Turns what a trainer logs into the numbers of the report."""

import math
import re
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from numbers import Real
from statistics import fmean

from torch import Tensor

from .._loop.evaluation import MOST_METRICS, NAME
from .._swarm.swarm import Swarm
from .._tensors.transfer import Number

# Each is a column of the report, which is read in a terminal.
MOST_LOGGED = 4
# A logged metric is averaged over this share of the run at its start and at its end, and over at most so many steps.
WINDOW = {"share": 0.1, "most": 100}
# The peer refuses larger numbers.
HIGHEST = 1e30

# What says how a trainer runs, and not what the model has learned.
DIAGNOSTIC = re.compile(
    r"^(epoch|step|count|lr|learning_rate|grad_norm|total_flos|entropy)$|(^|_)num_|(time|per_second|std)$|_mem_"
    r"|^(logits|logps|completions|clip_ratio|sampling)/|^rewards/(chosen|rejected)$|^(min|mean|max)_reward$"
)
# These come first, in this order.
TELLING = "reward", "accuracy", "rewards/accuracies", "rewards/margins", "kl"
# The report has its own rules for `accuracy`. It expects a share as `exact_match`, which SQuAD's is not.
RENAMED = {"acc": "accuracy", "exact_match": "exact match"}
STAGE = re.compile(r"^(eval|val|valid|validation|train)[_/]|_(step|epoch)$")


@dataclass(frozen=True)
class Criterion:
    """The metric by which a trainer tells a better model from a worse one."""

    name: str
    is_greater_better: bool = False

    def evaluation(self, metrics: Mapping[str, object]) -> dict[str, float]:
        """The run keeps the model with the lowest `loss`. For a share such as F1, 1 minus it is the error."""
        numbers = {name: float(value) for name, value in _numbers(metrics).items()}
        value = numbers.get(self.name, math.nan)
        shown = {short_name(name): each for name, each in numbers.items()}
        own = shown.pop("loss", None)
        if own is not None and (self.is_greater_better or short_name(self.name) != "loss"):
            shown["trainer loss"] = own
        first = short_name(self.name)
        names = sorted(_telling(shown), key=lambda name: name != first)[:MOST_METRICS]
        named = {name: shown[name] for name in names if abs(shown[name]) < HIGHEST}
        return named | {"loss": 1 - value if self.is_greater_better else value}


def short_name(name: str) -> str:
    """Without the stage that has logged it, and as the report can hold it."""
    short = re.sub(r"[^\w@./ -]", "_", STAGE.sub("", name), flags=re.ASCII)[-32:].lstrip("./ -")
    return RENAMED.get(short, short)


def tell_validation(swarm: Swarm, evaluation: Mapping[str, float]) -> None:
    """Hands the peer a validation that the trainer has made by itself, after the step that it has just reported."""
    session, metrics = swarm._connection.session, dict(evaluation)
    loss = metrics.pop("loss")
    if session and abs(loss) < HIGHEST:
        session.send({"type": "validated", "step": swarm.steps, "loss": loss, "metrics": metrics})


class LoggedMetrics:
    """The means of a trainer's metrics on its training batches, over the first and the latest steps."""

    def __init__(self, swarm: Swarm) -> None:
        self._swarm = swarm
        self._steps = max(1, int(min(WINDOW["most"], WINDOW["share"] * swarm._agreement.total)))
        self._first: list[tuple[int, dict[str, Number]]] = []
        self._latest: deque[tuple[int, dict[str, Number]]] = deque()
        self._has_told = False

    def add(self, metrics: Mapping[str, object]) -> None:
        """Tensors stay on their device, so that no step waits for them."""
        named = {short_name(name): value for name, value in _numbers(metrics).items()}
        named.pop("loss", None)
        if not (kept := {name: named[name] for name in _telling(named)[:MOST_LOGGED]}):
            return
        step = self._swarm.steps
        self._latest.append((step, kept))
        while self._latest[0][0] <= step - self._steps:
            self._latest.popleft()
        if not self._first or step < self._first[0][0] + self._steps:
            self._first.append((step, kept))
        elif not self._has_told:  # the peer keeps the first means for a site that is restarted
            self.tell()

    def tell(self) -> None:
        self._has_told = True
        if not self._swarm._training.privacy.records_loss:
            return
        first, last = _means(self._first), _means(list(self._latest))
        names = [name for name in _telling(first) if name in last][:MOST_LOGGED]
        if names:
            self._swarm._connection.tell(
                {"type": "logged", "logged": {name: [first[name], last[name]] for name in names}}
            )


def _numbers(metrics: Mapping[str, object]) -> dict[str, Number]:
    return {
        name: value.detach() if isinstance(value, Tensor) else float(value)
        for name, value in metrics.items()
        if isinstance(value, Real) or (isinstance(value, Tensor) and value.numel() == 1)
    }


def _telling(metrics: Mapping[str, object]) -> list[str]:
    names = (name for name in metrics if NAME.fullmatch(name) and not DIAGNOSTIC.search(name))
    return sorted(names, key=lambda name: TELLING.index(name) if name in TELLING else len(TELLING))


def _means(entries: list[tuple[int, dict[str, Number]]]) -> dict[str, float]:
    """A batch without a value, as when a reward function does not apply to it, counts as NaN and is left out."""
    values: dict[str, list[float]] = {}
    for _, metrics in entries:
        for name, value in metrics.items():
            if abs(plain := float(value)) < HIGHEST:
                values.setdefault(name, []).append(plain)
    return {name: fmean(each) for name, each in values.items()}
