"""What the validations of training frameworks have in common: the criterion, and the numbers for the peer."""

import math
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .._base.errors import MurmurError, warn
from .._loop.evaluation import MOST_METRICS, reply_of
from .._swarm.swarm import Swarm
from .._tensors.ranks import Site
from .metrics import HIGHEST, numbers_in, short_name, telling

NOT_YIELDED = (
    "The trainer's validation does not yield {}, so the run delivers its final model. To get the best one, "
    "compute that metric in validation, or pass evaluate="
)


@dataclass(frozen=True)
class Criterion:
    """The metric by which a script tells a better model from a worse one."""

    key: str
    """As the trainer logs it."""
    name: str
    """As other sites see it, and so without the name of a data set."""
    is_higher_better: bool = False
    is_strict: bool = False
    """Whether the trainer would load its best model at the end."""

    def describe(self) -> dict[str, object]:
        flags = {"isHigherBetter": self.is_higher_better, "isStrict": self.is_strict}
        return {"name": self.name} | {flag: True for flag, holds in flags.items() if holds}


class Validation(ABC):
    """A trainer's validation, which the peer runs only at the start and the end. All ranks make the same calls."""

    def __init__(self) -> None:
        self.decision: dict[str, object] | None = None
        """The peer's message `criterion`, once a validation has shown what there is."""
        self._criterion: Criterion | None = None
        self._needs_callbacks = False
        self._shared: Sequence[str] = ()
        self._names: list[str] = []

    @abstractmethod
    def _run(self, *, with_callbacks: bool) -> Mapping[str, object]:
        """Validates, and leaves no trace in the trainer. The weights may be another site's."""

    @abstractmethod
    def _declared(self) -> Criterion | None: ...

    @abstractmethod
    def _only_loss(self, numbers: Mapping[str, float]) -> Criterion | None: ...

    @abstractmethod
    def _loss(self, numbers: Mapping[str, float]) -> float | None:
        """The report's loss, which need not be a criterion."""

    @abstractmethod
    def _count(self) -> dict[str, float]: ...

    def __call__(self, site: Site, shared: Sequence[str]) -> dict[str, float]:
        """The metrics that are `shared` with other sites come first, since the report has room for only a few."""
        numbers = _floats(self._run(with_callbacks=self._needs_callbacks))
        if self.decision is None:
            declared = self._declared()
            # The script's callbacks may have effects that cannot be undone, so they run only where they are needed.
            if site.share(declared.key not in numbers if declared else not numbers):
                numbers = _floats(self._run(with_callbacks=True))
                self._needs_callbacks = site.share(declared is None or declared.key in numbers)
            self._decide(site.share(numbers), declared, shared)
        return self._evaluation(numbers)

    def _decide(self, numbers: Mapping[str, float], declared: Criterion | None, shared: Sequence[str]) -> None:
        self._shared, self._names = shared, list(numbers)
        self._criterion = declared or self._only_loss(numbers)
        if declared and declared.key not in numbers:
            self._criterion = None
            warn(NOT_YIELDED.format(declared.key))
        lacks_loss = self._loss(numbers) is None and not (self._criterion and self._criterion.name == "loss")
        if lacks_loss and not (self._criterion or telling(map(short_name, numbers))):
            raise MurmurError("it yields no loss and no metric")
        criterion = self._criterion and self._criterion.describe()
        self.decision = {"type": "criterion", "criterion": criterion, "lacksLoss": lacks_loss}

    def _evaluation(self, numbers: Mapping[str, float]) -> dict[str, float]:
        loss = self._loss(numbers)
        named = {short_name(key): value for key, value in numbers.items()} | {
            "loss": math.nan if loss is None else loss
        }
        first = []
        if criterion := self._criterion:
            named[criterion.name], first = numbers.get(criterion.key, math.nan), [criterion.name]
        names = [name for name in dict.fromkeys([*first, *telling(named, self._shared)]) if name != "loss"]
        kept = [name for name in names if abs(named[name]) < HIGHEST][:MOST_METRICS]
        return {name: named[name] for name in ("loss", *kept)} | self._count()

    def tell(self, swarm: Swarm, metrics: Mapping[str, object]) -> None:
        """Hands the peer a validation that the trainer has made by itself, and waits while it copies a best model."""
        if self.decision is None:
            return
        training, connection = swarm._training, swarm._connection
        # Lightning's lie among the metrics of training.
        numbers = _floats({name: metrics[name] for name in self._names if name in metrics})
        reply = reply_of(self._evaluation(numbers), training.site)
        waits = training.site.share(not training.reloads.holds_reads)
        training.reshard()
        training.parameters.renew_copies(everything=True)
        if connection.session:
            connection.session.tell_validation(reply, waits=waits)
        if waits:
            connection.wait(lambda session: session.has_noted() and session.may_continue())


def _floats(metrics: Mapping[str, object]) -> dict[str, float]:
    return {name: float(value) for name, value in numbers_in(metrics).items()}
