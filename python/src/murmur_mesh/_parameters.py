"""The model's tensors as one float32 vector, which the peer reads and changes while the loop runs."""

import threading
from bisect import bisect_right
from collections.abc import Iterator
from itertools import cycle, islice

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from ._model import Entry

Floats = NDArray[np.float32]

PIECE_VALUES = 2**20
# Other devices, such as mps, must be used by one thread. The peer then reads a host copy, which the loop renews.
THREAD_SAFE_DEVICES = {"cpu", "cuda", "xpu"}
# Each copy from these waits for all kernels queued before it, so a read gathers its tensors and copies once.
QUEUED_DEVICES = {"cuda", "xpu"}
RENEWED_PER_STEP = 2**22


class Piece:
    """Some rows of a tensor. To the swarm, their value includes `pending`."""

    def __init__(self, entry: Entry, rows: slice, offset: int) -> None:
        self.entry, self.rows, self.offset = entry, rows, offset
        self.length = self.tensor().numel()
        # Deltas that wait for the end of a step, and what rounding to 16 bits left of earlier ones.
        self.pending: Floats | None = None
        self.replaces = False  # `pending` is the whole value
        is_variance = "var" in entry.name.rpartition(".")[2]
        self._stays_positive = entry.role == "statistic" and (is_variance or bool((self.tensor() > 0).all()))
        self.host_copy = None if self.tensor().device.type in THREAD_SAFE_DEVICES else self._fetch(slice(None)).copy()

    def tensor(self) -> Tensor:
        tensor = self.entry.get().detach()
        return tensor[self.rows] if tensor.dim() > 0 else tensor

    def read(self, span: slice, fetched: Floats | None = None) -> Floats:
        if self.pending is not None and self.replaces:
            return self.pending[span]
        if (values := fetched) is None:
            values = self._fetch(span) if self.host_copy is None else self.host_copy[span]
        return values if self.pending is None else values + self.pending[span]

    def add(self, span: slice, delta: Floats) -> None:
        if self.pending is None:
            self.pending = np.zeros(self.length, np.float32)
        self.pending[span] += delta

    def write(self, span: slice, values: Floats) -> None:
        whole = self.read(slice(None)).copy()
        whole[span] = values
        self.pending, self.replaces = whole, True

    def commit(self) -> None:
        tensor = self.tensor()
        exact = torch.promote_types(tensor.dtype, torch.float32)
        value = torch.from_numpy(self.pending).view(tensor.shape).to(tensor.device, exact)
        if not self.replaces and tensor.dtype == exact and self.entry.role != "statistic":
            tensor.add_(value)  # one pass, as the loop waits for it
            self.pending = None
            self.renew()
            return
        if not self.replaces:
            value += tensor
            if self._stays_positive:
                # A stale or quantised delta can overshoot, and a negative variance gives NaN in evaluation.
                value = value.where((value > 0) | (tensor < 0), tensor)
        if self.entry.role == "statistic":  # no defence has bounded it
            value = value.where(value.to(tensor.dtype).isfinite(), tensor)
        tensor.copy_(value)
        self.pending = None if tensor.dtype == exact else value.sub_(tensor).flatten().cpu().numpy()
        self.replaces = False
        self.renew()

    def renew(self) -> None:
        if self.host_copy is not None:
            self.host_copy[:] = self._fetch(slice(None))

    def _fetch(self, span: slice) -> Floats:
        return self.tensor().flatten()[span].cpu().float().numpy()


class Parameters:
    """`read`, `add` and `write` are for any thread. Only `commit`, in the loop's thread, changes the model.

    A read does not wait for the optimizer, so it may see part of an update. That is harmless: both partners derive one
    delta from what was read, and the sum over the swarm is preserved.
    """

    def __init__(self, entries: list[Entry]) -> None:
        self.pieces: list[Piece] = []
        offset = 0
        for entry in entries:
            tensor = entry.get()
            rows = tensor.shape[0] if tensor.dim() > 0 else 1
            together = max(1, PIECE_VALUES * rows // tensor.numel())
            for row in range(0, rows, together):
                self.pieces.append(Piece(entry, slice(row, row + together), offset))
                offset += self.pieces[-1].length
        self._copied = [piece for piece in self.pieces if piece.host_copy is not None]
        self._oldest = cycle(self._copied)
        self._changed: set[int] = set()
        self._lock = threading.Lock()

    def read(self, offset: int, length: int) -> Floats:
        values = np.empty(length, np.float32)
        with self._lock:
            parts = list(self.split(offset, values))
            fetched = self._gather({index: span for index, span, _ in parts})
            for index, span, part in parts:
                part[:] = self.pieces[index].read(span, fetched.get(index))
        return values

    def add(self, offset: int, delta: Floats) -> None:
        with self._lock:
            for index, span, part in self.split(offset, delta):
                self.pieces[index].add(span, part)
                self._changed.add(index)

    def write(self, offset: int, values: Floats) -> None:
        with self._lock:
            for index, span, part in self.split(offset, values):
                self.pieces[index].write(span, part)
                self._changed.add(index)

    def commit(self) -> list[int]:
        """Moves what has arrived into the model. Returns the indices of the pieces that changed."""
        if not self._changed:
            return []
        with self._lock:
            changed = sorted(self._changed)
            for index in changed:
                self._changed.remove(index)
                self.pieces[index].commit()
        return changed

    def renew_copies(self, *, everything: bool) -> None:
        renewed = 0
        for piece in islice(self._oldest, len(self._copied)):
            with self._lock:
                piece.renew()
            renewed += piece.length
            if renewed >= RENEWED_PER_STEP and not everything:
                return

    def are_finite(self) -> bool:
        return all(piece.tensor().isfinite().all() for piece in self.pieces)

    def _gather(self, spans: dict[int, slice]) -> dict[int, Floats]:
        devices: dict[torch.device, dict[int, Tensor]] = {}
        for index, span in spans.items():
            if (tensor := self.pieces[index].tensor()).device.type in QUEUED_DEVICES:
                devices.setdefault(tensor.device, {})[index] = tensor.flatten()[span]
        fetched: dict[int, Floats] = {}
        for parts in devices.values():
            whole = torch.cat(list(parts.values())).cpu().float()
            for index, part in zip(parts, whole.split([len(part) for part in parts.values()]), strict=True):
                fetched[index] = part.numpy()
        return fetched

    def split(self, offset: int, values: Floats) -> Iterator[tuple[int, slice, Floats]]:
        index = bisect_right(self.pieces, offset, key=lambda piece: piece.offset) - 1
        start = offset - self.pieces[index].offset
        while len(values) > 0:
            count = min(len(values), self.pieces[index].length - start)
            yield index, slice(start, start + count), values[:count]
            index, start, values = index + 1, 0, values[count:]
