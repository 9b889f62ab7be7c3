"""CUDA's streams, by which the swarm's copies run beside the loop's kernels. Other devices need nothing of this."""

import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from weakref import WeakSet

import torch
from torch import Tensor
from torch.cuda import Event, Stream

# Uploads that the loop's stream has not reached yet may take so much of a card's memory, and as much pinned memory.
AHEAD_BYTES = 2**27


def has_streams(device: torch.device) -> bool:
    return device.type == "cuda"


def is_capturing() -> bool:
    """Whether a CUDA graph is being recorded, whose replays would repeat whatever is done now."""
    return bool(torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing())


def pinned(length: int, dtype: torch.dtype) -> Tensor:
    """Host memory that a card copies by itself. PyTorch reuses it, but only when those copies are over."""
    return torch.empty(length, dtype=dtype, device="cpu", pin_memory=True)


def reached(stream: Stream) -> Event:
    """An event behind all that is queued on the stream. Waiting for it sleeps, where CUDA's default takes a core."""
    event = Event(blocking=True)
    event.record(stream)
    return event


@contextmanager
def _on(stream: Stream) -> Iterator[None]:
    """A thread begins on the first card, and leaving a stream's block alone would make it take memory there."""
    with torch.cuda.device(stream.device), torch.cuda.stream(stream):
        yield


@contextmanager
def on_default_stream(device: torch.device) -> Iterator[None]:
    """For a library that launches kernels on CUDA's default stream, whichever is current, as bitsandbytes does.

    Nothing orders that stream with the others, so the block waits for them, and they for the block.
    """
    if not has_streams(device) or torch.cuda.current_stream(device) == torch.cuda.default_stream(device):
        yield
        return
    torch.cuda.synchronize(device)
    try:
        with torch.cuda.stream(torch.cuda.default_stream(device)):
            yield
    finally:
        torch.cuda.synchronize(device)


class _OwnStream:
    """It never waits for the loop's stream, so nothing on it waits for a training step."""

    def __init__(self, device: torch.device) -> None:
        self.stream = Stream(device, priority=-1)
        self._ahead: deque[tuple[Event, int]] = deque()
        self._lock = threading.Lock()

    def upload(self, values: Tensor) -> Tensor:
        loop = torch.cuda.current_stream(self.stream.device)
        with self._lock:
            while self._ahead and (self._ahead[0][0].query() or sum(size for _, size in self._ahead) > AHEAD_BYTES):
                self._ahead.popleft()[0].synchronize()
            with _on(self.stream):
                uploaded = values.to(self.stream.device, non_blocking=True)
            loop.wait_stream(self.stream)
            uploaded.record_stream(loop)  # Else the next upload could take its memory before the loop has used it.
            self._ahead.append((reached(loop), values.nbytes))
        return uploaded


_own = cache(_OwnStream)


def upload(values: Tensor, device: torch.device) -> Tensor:
    """Copies pinned values without waiting. The caller's stream may use the result at once."""
    return _own(device).upload(values)


def upload_early(values: Tensor, device: torch.device) -> tuple[Tensor, Event]:
    """Copies pinned values from any thread, and waits for nothing. The loop's stream must wait for the event."""
    stream = _own(device).stream
    with _on(stream):
        return values.to(device, non_blocking=True), reached(stream)


class ReadOrder:
    """Lets the peer's thread read a model on a card while the loop's kernels run, without queuing behind them.

    Such a read may see half of an update, as on a CPU. It waits only for what the loop has marked, and for tensors that
    it has not seen before, whose memory holds something else until the loop's stream has filled it.
    """

    def __init__(self, devices: Iterable[torch.device]) -> None:
        self.devices = set(filter(has_streams, devices))
        self._loop: dict[torch.device, Stream] = {}
        self._marks: list[Event] = []
        self._filled = WeakSet[torch.UntypedStorage]()
        self.mark()

    def follow(self) -> None:
        """For the loop's thread: notes the streams that it now uses."""
        if not is_capturing():
            self._loop = {device: torch.cuda.current_stream(device) for device in self.devices}

    def mark(self) -> None:
        """For the loop's thread: later reads see all that it has queued so far."""
        if self.devices and not is_capturing():
            self.follow()
            for event, stream in zip(self._marks, self._loop.values(), strict=False):
                stream.wait_event(event)  # The loop may have marked it on another stream.
            self._marks = [reached(stream) for stream in self._loop.values()]

    def wait(self, tensors: Iterable[Tensor]) -> None:
        """Returns when these may be read. Call it before taking a lock that the loop needs."""
        if not self.devices:
            return
        new = {each.untyped_storage() for each in tensors if each.device in self.devices}
        new = {each for each in new if each not in self._filled}
        queued = [_reached_outside_capture(self._loop[device]) for device in {each.device for each in new}]
        for event in self._marks + queued:
            event.synchronize()
        self._filled |= new

    @contextmanager
    def reading(self, tensors: Iterable[Tensor]) -> Iterator[None]:
        """A block on our own streams. It must hold on to these tensors until their values are on the host."""
        self.wait(tensors)
        with ExitStack() as streams:
            for device in self.devices:
                streams.enter_context(_on(_own(device).stream))
            yield


def _reached_outside_capture(stream: Stream) -> Event:
    """An event that is recorded during a capture would become part of the graph."""
    with _on(stream):
        while is_capturing():
            time.sleep(0.01)
        return reached(stream)
