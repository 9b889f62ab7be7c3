"""Records kernels as CUDA graphs. Python needs longer to launch a small model's kernels than a GPU to run them."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from weakref import WeakValueDictionary

import torch


class _Graphs(list[torch.cuda.CUDAGraph]):
    """All graphs of the process, which end together when none can be replayed any more.

    With any one graph, torch 2.12 to 2.14 free the stream's cuBLAS workspace, into which the others go on writing.
    """


_living = WeakValueDictionary[None, _Graphs]()


class Recorder:
    """Records graphs that share their memory, which is safe since none keeps a result there."""

    def __init__(self) -> None:
        self._pool = torch.cuda.graph_pool_handle()
        self._graphs: _Graphs | None = None

    def record(self, compute: Callable[[], object]) -> Callable[[], None]:
        """Returns the replay of something that has just run without a graph. After a failure, drop this recorder."""
        graphs = self._graphs = _living.setdefault(None, _Graphs())
        graphs.append(torch.cuda.CUDAGraph())
        index = len(graphs) - 1
        # During a capture, the allocator can neither use nor free what it has cached.
        torch.cuda.empty_cache()
        with _spare_generators():
            graphs[index].capture_begin(self._pool, capture_error_mode="thread_local")
            # A model that reads a value from the device cannot be replayed. This makes it fail before CUDA does.
            torch.cuda.set_sync_debug_mode("error")
            try:
                compute()
            finally:
                torch.cuda.set_sync_debug_mode("default")
                self._end(graphs[index])
        return lambda: graphs[index].replay()

    def _end(self, graph: torch.cuda.CUDAGraph) -> None:
        try:
            graph.capture_end()
        except RuntimeError:
            # Some releases leave the allocator believing in the capture, so that it never frees its cache again.
            with suppress(AttributeError, RuntimeError):
                torch._C._cuda_endAllocateToPool(torch.cuda.current_device(), self._pool)
                torch._C._cuda_releasePool(torch.cuda.current_device(), self._pool)
            raise


@contextmanager
def _spare_generators() -> Iterator[None]:
    """A capture that CUDA breaks off leaves the random generator unusable, so it gets a copy."""
    states = [(each, each.graphsafe_get_state()) for each in torch.cuda.default_generators]
    for generator, _ in states:
        generator.graphsafe_set_state(generator.clone_state())
    try:
        yield
    finally:
        for generator, state in states:
            generator.graphsafe_set_state(state)
