"""Replays passes as CUDA graphs. Python needs longer to launch a small model's kernels than a GPU to run them."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from .batch_layout import Inputs, Pass, Shape
from .rehearsal import Outcome, Rehearsal

COST = 3
"""Recording a pass and rehearsing its replay take about as long as so many passes."""

EXPECTED_GAINS = {"host": 0.5, "device": 0.02}
"""The share of a pass that a replay is expected to save, by who limits the pass. It decides only what is rehearsed."""


class Recorder:
    """Records graphs that share their memory, which is safe since none keeps a result there."""

    def __init__(self) -> None:
        self._pool = torch.cuda.graph_pool_handle()

    def record(self, compute: Callable[[], None]) -> Callable[[], None]:
        graph = torch.cuda.CUDAGraph()
        graph.capture_begin(self._pool, capture_error_mode="thread_local")
        # A model that reads a value from the device cannot be replayed. This makes it fail before CUDA's state does.
        torch.cuda.set_sync_debug_mode("error")
        try:
            compute()
        finally:
            torch.cuda.set_sync_debug_mode("default")
            graph.capture_end()
        return graph.replay


@dataclass(frozen=True)
class Graph:
    shape: Shape
    values: Tensor
    replay: Callable[[], None]


class Replays:
    """Holds a graph for each bucket that is frequent enough to pay for one, and whose rehearsal has passed."""

    def __init__(
        self, compute: Callable[[Inputs], None], observe: Callable[[Callable[[], object]], Outcome], device: str
    ) -> None:
        self._compute, self._observe, self._device = compute, observe, device
        self._recorder = Recorder()
        self._graphs: dict[Shape, Graph] = {}
        self._seen = Counter[Shape]()
        self._rejected: set[Shape] = set()

    def __len__(self) -> int:
        return len(self._graphs)

    def replay(self, own: Pass) -> bool:
        """Replays a pass, if there is a graph for it."""
        graph = self._graphs.get(_bucket(own))
        if not graph or graph.shape.scored < own.shape.scored:
            return False
        graph.values.copy_(own.lay_out(graph.shape), non_blocking=True)
        graph.replay()
        return True

    def is_candidate(self, own: Pass) -> bool:
        """Counts a pass that was not replayed. A bucket's first pass allocates memory, so its time says nothing."""
        self._seen[_bucket(own)] += 1
        return self._seen[_bucket(own)] > 1 and _bucket(own) not in self._rejected

    def pays(self, own: Pass, eager: Outcome, rest: float) -> bool:
        """Whether a graph is expected to save more than it costs. The `rest` of the run is a multiple of its past."""
        return self._seen[_bucket(own)] * rest * EXPECTED_GAINS["host" if eager.host_limits else "device"] > COST

    def rehearse(self, own: Pass, eager: Outcome) -> Rehearsal:
        """Records a pass that has just been computed, and keeps the graph if its replay is the same and faster."""
        values = own.lay_out(own.shape).to(self._device, copy=True)
        graph = Graph(own.shape, values, self._recorder.record(lambda: self._compute(own.inputs(values, own.shape))))
        graph.replay()  # The first replay also uploads the graph.
        rehearsal = Rehearsal(eager, self._observe(graph.replay))
        if rehearsal.passes:
            self._graphs[_bucket(own)] = graph
        else:
            self._rejected.add(_bucket(own))
        # CUDA's allocator forgets a pool together with its last graph.
        if not self._graphs:
            self._recorder = Recorder()
        return rehearsal


def _bucket(own: Pass) -> Shape:
    """A graph also serves passes with fewer scored tokens, so their number is no part of a bucket."""
    return replace(own.shape, scored=0)
