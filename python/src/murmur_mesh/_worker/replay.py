"""Decides which training passes get a CUDA graph, and replays them."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace

from torch import Tensor

from .batch_layout import Inputs, Pass, Shape, bucket
from .recorder import Recorder
from .rehearsal import Outcome, Rehearsal

COST = 4
"""Recording a pass and rehearsing its replay take about as long as so many eager passes."""

EXPECTED_GAINS = {"host": 0.5, "device": 0.02}
"""The share of a pass that the first replay is expected to save, by who limits the pass. Later ones go by its time."""


@dataclass(frozen=True)
class Graph:
    shape: Shape
    values: Tensor
    replay: Callable[[], None]
    seconds: float


class Replays:
    """Holds the graphs whose rehearsal has passed. A bucket gets one if it is frequent enough to pay for it."""

    def __init__(
        self, compute: Callable[[Inputs], None], observe: Callable[[Callable[[], object]], Outcome], device: str
    ) -> None:
        self._compute, self._observe, self._device = compute, observe, device
        self._recorder = Recorder()
        self._graphs: list[Graph] = []
        self._seen = Counter[Shape]()
        """The passes of each bucket that had no graph of their own."""
        self._rejected: set[Shape] = set()
        self._scored_share = 0.0
        """The largest so far. Graphs have room for it, so that few buckets are recorded twice."""
        self._token_seconds: dict[int, float] = {}
        """The time of each rehearsed replay for one token, by its number of tokens."""
        self._eager_seconds = 0.0
        self._host_seconds = 0.0
        """The time that the host needs to launch an eager pass of any length, if that is known."""

    def __len__(self) -> int:
        return len(self._graphs)

    def replay(self, own: Pass, rest: float = 0) -> bool:
        """Replays a pass, unless it has no graph or should get a shorter one. See `pays` for `rest`."""
        # A longer bucket's graph serves too, if it takes less time than launching the kernels would.
        fitting = [each for each in self._graphs if own.fits(each.shape)]
        useful = [
            each for each in fitting if each.shape.length == own.shape.length or each.seconds < self._host_seconds
        ]
        graph = min(useful, key=lambda each: each.shape.length, default=None)
        if not graph or graph.shape.length > own.shape.length:
            self._seen[_bucket(own)] += 1
            self._scored_share = max(self._scored_share, own.scored / _tokens(own.shape))
            if not graph or (self.is_candidate(own) and self._repays(own, graph.seconds - self._expected(own), rest)):
                return False
        graph.values.copy_(own.lay_out(graph.shape), non_blocking=True)
        graph.replay()
        return True

    def is_candidate(self, own: Pass) -> bool:
        """A bucket's first pass allocates memory, so its time says nothing."""
        return self._seen[_bucket(own)] > 1 and _bucket(own) not in self._rejected

    def pays(self, own: Pass, eager: Outcome, rest: float) -> bool:
        """Whether a graph is expected to save more than it costs. The `rest` of the run is a multiple of its past."""
        self._note(eager)
        guess = eager.seconds * EXPECTED_GAINS["host" if eager.host_limits else "device"]
        return self._repays(own, eager.seconds - self._expected(own) if self._token_seconds else guess, rest)

    def rehearse(self, own: Pass, eager: Outcome) -> Rehearsal:
        """Records a pass that has just been computed, and uses the graph if its replay is the same and faster."""
        tokens = _tokens(own.shape)
        shape = replace(own.shape, scored=min(tokens, max(own.shape.scored, bucket(int(self._scored_share * tokens)))))
        values = own.lay_out(shape).to(self._device, copy=True)
        replay = self._recorder.record(lambda: self._compute(own.inputs(values, shape)))
        replay()  # The first replay also uploads the graph.
        rehearsal = Rehearsal(eager, self._observe(replay))
        self._note(eager)
        self._token_seconds[tokens] = rehearsal.found.seconds / tokens
        if rehearsal.passes:
            self._graphs.append(Graph(shape, values, replay, rehearsal.found.seconds))
            del self._seen[_bucket(own)]
        else:
            self._rejected.add(_bucket(own))
        return rehearsal

    def _note(self, eager: Outcome) -> None:
        self._eager_seconds = eager.seconds
        if eager.host_limits:
            self._host_seconds = min(eager.seconds, self._host_seconds or eager.seconds)

    def _expected(self, own: Pass) -> float:
        """The seconds of a pass's replay, by the nearest one that has been timed."""
        tokens = _tokens(own.shape)
        return tokens * self._token_seconds[min(self._token_seconds, key=lambda timed: abs(timed - tokens))]

    def _repays(self, own: Pass, saved_seconds: float, rest: float) -> bool:
        # A bucket is looked at just when it has come again, so that pass would overstate its frequency.
        return (self._seen[_bucket(own)] - 1) * rest * saved_seconds > COST * self._eager_seconds


def _tokens(shape: Shape) -> int:
    return shape.rows * shape.length


def _bucket(own: Pass) -> Shape:
    """A graph also serves passes with fewer scored tokens, so their number is no part of a bucket."""
    return replace(own.shape, scored=0)
