"""Notices a loop that puts other weights into its model, for an evaluation or for good."""

import threading
import time
from collections.abc import Callable, Sequence
from typing import Literal, TypeVar

import torch
from torch import Tensor

from ._parameters import THREAD_SAFE_DEVICES
from ._sharding import local
from ._transfer import download, strided

T = TypeVar("T")
Author = Literal["script", "optimizer", "swarm"]

VALUES = 64
# Clipping, masks and Lookahead also change weights outside the optimizer. A reload changes at least this share of them,
# and either restores those of some steps ago or is as long as many steps.
SHARE, AGE, STEPS = 0.2, 4, 10
# Of the weights' norm. Less is the rounding of a swap that was undone by arithmetic.
ROUNDING = 1e-5
REMEMBERED = 2**16
MOST_UNJUDGED = 64


class Reloads:
    """Goes by a sample of the values, since a change through `.data` leaves no other trace. For one rank."""

    def __init__(self, tensors: Sequence[Tensor]) -> None:
        self._tensors = tensors
        self.guards_reads = False
        self._is_found = False
        self._expected: Tensor | None = None  # while nothing but the script may change the weights
        # Samples stay on the device, so that a step waits for it only once.
        self._unjudged: list[tuple[Author, Tensor]] = []
        self._last: Tensor | None = None
        self._step_length = 0.0
        self._steps = 0
        self._seen: dict[int, int] = {}
        self._lock = threading.RLock()

    def note(self, author: Author) -> None:
        """Called when one of those that may change the weights has had its turn."""
        with self._lock:
            if (author == "script" and self._expected is None) or (sample := self._sample()) is None:
                return
            self._unjudged.append((author, sample))
            self._expected = None if author == "script" else sample
            if len(self._unjudged) > MOST_UNJUDGED:
                self.is_found()

    def is_found(self) -> bool:
        """Whether the script has reloaded since the last `accept`."""
        with self._lock:
            turns, self._unjudged = self._unjudged, []
            samples = download({index: sample for index, (_, sample) in enumerate(turns)})
            for index, (author, _) in enumerate(turns):
                self._judge(author, samples[index].nan_to_num(0, 0, 0))
            return self._is_found

    def accept(self) -> None:
        """The swarm's turn begins, with the weights as they are."""
        with self._lock:
            self._expected, self._is_found = None, False

    def when_restored(self, read: Callable[[], T]) -> T:
        """For the peer's thread. Waits while other weights are swapped in, at most until the loop's next step."""
        while True:
            if not self._is_swapped():
                values = read()
                if not self._is_swapped():
                    return values
            time.sleep(0.02)

    def _is_swapped(self) -> bool:
        # Of other devices, the peer reads a copy that is renewed only in a step.
        if not self.guards_reads or any(each.device.type not in THREAD_SAFE_DEVICES for each in self._tensors):
            return False
        with self._lock:
            if self._is_found or (any(author == "script" for author, _ in self._unjudged) and self.is_found()):
                return True
            if self._expected is None or (now := self._sample()) is None:
                return False
            return not torch.equal(now, self._expected.to(now))

    def _judge(self, author: Author, now: Tensor) -> None:
        before, self._last = now if self._last is None else self._last, now
        if author == "optimizer":
            self._steps += 1
            self._step_length = max(0.8 * self._step_length, float(now.float().dist(before.float())))
        if author != "script":
            self._seen[_key(now)] = self._steps
        elif length := _jump(before, now):
            is_earlier = self._seen.get(_key(now), self._steps) <= self._steps - AGE
            self._is_found |= is_earlier or (length > STEPS * self._step_length and not 0 < self._steps <= AGE)
            if not self._is_found:
                self._step_length = max(self._step_length, length)
        if len(self._seen) > REMEMBERED:
            self._seen = dict(list(self._seen.items())[REMEMBERED // 2 :])

    def _sample(self) -> Tensor | None:
        if not self._tensors or (self._tensors[0].is_cuda and torch.cuda.is_current_stream_capturing()):
            return None
        parts = [strided(value, min(VALUES, 1 + value.numel() // 16)) for value in map(local, self._tensors)]
        return torch.cat([part.to(parts[0].device) for part in parts])


def _jump(before: Tensor, now: Tensor) -> float:
    """The length of a change, or 0 if it is too slight for a reload. A cast is none."""
    if before.shape != now.shape or (before.to(now) != now).sum() <= SHARE * len(now):
        return 0
    length = float(now.float().dist(before.float()))
    return length if length > ROUNDING * float(before.float().norm()) else 0


def _key(sample: Tensor) -> int:
    return hash(sample.float().numpy().tobytes())
