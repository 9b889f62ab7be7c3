"""Turns what a trainer logs into the numbers of the report."""

import re
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from numbers import Real
from statistics import fmean

from torch import Tensor

from .._base.errors import MurmurError
from .._loop.evaluation import NAME
from .._swarm.swarm import Swarm
from .._tensors.transfer import Number

# Each is a column of the report, which is read in a terminal.
MOST_LOGGED = 4
MOST_NAMED = 64
# A logged metric is averaged over this share of the run at its start and at its end, and over at most so many steps.
WINDOW = {"share": 0.1, "most": 100}
# The peer refuses larger numbers.
HIGHEST = 1e30

# What says how a trainer runs, and not what the model has learned.
DIAGNOSTIC = re.compile(
    r"^(epoch|step|Count|lr|learning_rate|grad_norm|total_flos|entropy)$|(^|_)num_|(time|per_second|std)$|_mem_"
    r"|^(logits|logps|completions|clip_ratio|sampling)/|^rewards/(chosen|rejected)$|^(min|mean|max)_reward$"
)
# Only these leave a site unasked, since other names may be those of its customers or data sets. They come first.
WELL_KNOWN = (
    *("reward", "accuracy", "rewards/accuracies", "rewards/margins", "kl", "mean_token_accuracy", "perplexity"),
    *("f1", "precision", "recall", "auc", "auroc", "roc_auc", "matthews_correlation", "iou", "mean_iou", "map"),
    *("mae", "mse", "rmse", "r2", "pearson", "spearmanr"),
    *("exact match", "bleu", "chrf", "rouge1", "rouge2", "rougeL", "rougeLsum", "wer", "cer"),
)
# The report has its own rules for `accuracy`. It expects a share as `exact_match`, which SQuAD's is not,
# and the number of examples as `count`.
RENAMED = {"acc": "accuracy", "exact_match": "exact match", "count": "Count", "": "metric"}
STAGE = re.compile(r"^(eval|val|valid|validation|train)[_/]|_(step|epoch)$")


def short_name(name: str) -> str:
    """Without the stage that has logged it, and as the report can hold it."""
    short = re.sub(r"[^\w@./ -]", "_", STAGE.sub("", name), flags=re.ASCII)[-32:].lstrip("./ -")
    return RENAMED.get(short, short)


def shared_names(option: object) -> list[str]:
    """The metrics that may leave the site, given its script's `share_metrics`."""
    named = [option] if isinstance(option, str) else list(option) if isinstance(option, Iterable) else []
    if len(named) > MOST_NAMED or not all(isinstance(name, str) for name in named):
        raise MurmurError(f"Expected share_metrics to be True, False or up to {MOST_NAMED} names, got {option!r:.80}")
    return [*dict.fromkeys([*map(short_name, named), *WELL_KNOWN])]


class LoggedMetrics:
    """The means of a trainer's metrics on its training batches, over the first and the latest steps."""

    def __init__(self, swarm: Swarm) -> None:
        self._swarm, self._shared = swarm, swarm._training.shared_metrics or ()
        self._steps = max(1, int(min(WINDOW["most"], WINDOW["share"] * swarm._agreement.total)))
        self._first: list[tuple[int, dict[str, Number]]] = []
        self._latest: deque[tuple[int, dict[str, Number]]] = deque()
        self._has_told = False

    def add(self, metrics: Mapping[str, object]) -> None:
        """Tensors stay on their device, so that no step waits for them."""
        named = {short_name(name): value for name, value in numbers_in(metrics).items()}
        named.pop("loss", None)
        if not (kept := {name: named[name] for name in telling(named, self._shared)[:MOST_LOGGED]}):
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
        names = [name for name in telling(first, self._shared) if name in last][:MOST_LOGGED]
        if names:
            self._swarm._connection.tell(
                {"type": "logged", "logged": {name: [first[name], last[name]] for name in names}}
            )


def numbers_in(metrics: Mapping[str, object]) -> dict[str, Number]:
    return {
        name: value.detach() if isinstance(value, Tensor) else float(value)
        for name, value in metrics.items()
        if isinstance(value, Real) or (isinstance(value, Tensor) and value.numel() == 1)
    }


def telling(names: Iterable[str], shared: Sequence[str] = ()) -> list[str]:
    """The names that are worth a column: first the `shared` ones, in that order."""
    kept = (name for name in names if name in shared or (NAME.fullmatch(name) and not DIAGNOSTIC.search(name)))
    return sorted(kept, key=lambda name: shared.index(name) if name in shared else len(shared))


def _means(entries: list[tuple[int, dict[str, Number]]]) -> dict[str, float]:
    """A batch without a value, as when a reward function does not apply to it, counts as NaN and is left out."""
    values: dict[str, list[float]] = {}
    for _, metrics in entries:
        for name, value in metrics.items():
            if abs(plain := float(value)) < HIGHEST:
                values.setdefault(name, []).append(plain)
    return {name: fmean(each) for name, each in values.items()}
