"""The model's tensors as one float32 vector, which the peer reads and changes while the loop runs."""

import threading
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import cycle, islice
from pathlib import Path

import numpy as np
import torch
from torch import Tensor

from .entry import Entry, is_finite
from .rounding import DROPPED_BITS, Rounding
from .sharding import is_sharded, local, own_rank, rows_by_rank
from .stash import Stash
from .streams import ReadOrder
from .transfer import Floats, Late, batches, download, move, writing

PIECE_VALUES = 2**20
# Other devices, such as mps, must be used by one thread. The peer then reads a host copy, which the loop renews.
THREAD_SAFE_DEVICES = {"cpu", "cuda", "xpu"}
RENEWED_PER_STEP = 2**22
# In memory: three of the longest parts of `sparse`, with the pieces at their edges.
PENDING_VALUES = 52 * 2**20
# Up to so many 16-bit weights, what rounding drops is kept exactly. Beyond, it would take twice the model's memory.
RESIDUAL_VALUES = 2**25


class Piece:
    """Some rows of a tensor, counted among those that `rank` holds. That rank answers for them."""

    def __init__(self, entry: Entry, rank: int, rows: slice, offset: int) -> None:
        whole = entry.get()
        self.entry, self.rank, self.rows, self.offset = entry, rank, rows, offset
        self.length: int = (rows.stop - rows.start) * whole.shape[1:].numel()
        self.is_shard = is_sharded(whole)
        self.is_rounded = False
        self.residual: Floats | None = None
        self.host_copy: Tensor | None = None
        is_variance = "var" in entry.name.rpartition(".")[2]
        self._stays_positive = entry.role == "statistic" and (is_variance or bool((self.tensor() > 0).all()))

    def tensor(self) -> Tensor:
        return self.rows_of(self.entry.get())

    def rows_of(self, whole: Tensor) -> Tensor:
        return local(whole)[self.rows] if whole.dim() > 0 else local(whole)

    def commit(self, value: Tensor, rounding: Rounding, *, replaces: bool) -> Tensor | None:
        """Overwrites `value`. Returns the new residual, if it keeps one."""
        tensor = self.tensor()
        value = value.view(tensor.shape).to(torch.promote_types(tensor.dtype, torch.float32))
        is_statistic = self.entry.role == "statistic"
        if not (replaces or is_statistic) and tensor.dtype == value.dtype and self.residual is None:
            tensor.add_(value)  # one pass, as the loop waits for it
            return None
        if not replaces:
            value += tensor
            if self._stays_positive:
                # A stale or quantised delta can overshoot, and a negative variance gives NaN in evaluation.
                value = value.where((value > 0) | (tensor < 0), tensor)
            if self.residual is None and tensor.dtype in DROPPED_BITS:
                rounding.apply(value, tensor.dtype)
        if is_statistic:  # no defence has bounded it
            value = value.where(value.to(tensor.dtype).isfinite(), tensor)
        tensor.copy_(value)
        return None if self.residual is None else value.sub_(tensor)


class Parameters:
    """`read`, `add` and `write` are for any thread, and skip other ranks' pieces. Only `commit` changes the model.

    To the swarm, a piece's value includes its residual and what is pending. A read does not wait for the optimizer, so
    it may see part of an update. That is harmless: both partners derive one delta from what was read, and the sum over
    the swarm is preserved.
    """

    def __init__(self, entries: list[Entry], folder: Path | None = None) -> None:
        self.pieces = list(_cut(entries))
        self.ranks = [piece.rank for piece in self.pieces]
        self.length = sum(piece.length for piece in self.pieces)
        self.copies_of: Callable[[Tensor], list[Tensor]] = lambda _: []
        """An optimizer's copies of a parameter."""
        self.replacements = 0
        """Counts the pieces that `commit` has replaced, as opposed to added to."""
        self._rank = own_rank()
        self._own = [piece for piece in self.pieces if piece.rank == self._rank]
        self.order = ReadOrder(piece.tensor().device for piece in self._own)
        self._residuals: list[Late[Piece]] = []  # on their way from a card
        self._pending: dict[int, bool] = {}  # whether the stash has a piece's whole value, or a delta
        self._stash = Stash[int](min(self.length, PENDING_VALUES), folder)
        self._rounding = Rounding()
        self._lock = threading.Lock()
        narrow = [piece for piece in self.pieces if piece.entry.get().dtype in DROPPED_BITS]
        is_large = sum(piece.length for piece in narrow if piece.entry.role == "trained") > RESIDUAL_VALUES
        for piece in narrow:
            piece.is_rounded = is_large and piece.entry.role == "trained"
            if piece.rank == self._rank and not piece.is_rounded:
                piece.residual = np.zeros(piece.length, np.float32)
        self._copied = [piece for piece in self._own if piece.tensor().device.type not in THREAD_SAFE_DEVICES]
        self._oldest = cycle(self._copied)
        for piece in self._copied:
            piece.host_copy = torch.empty(piece.length, dtype=piece.tensor().dtype, device="cpu")
        _renew(self._copied)

    def rounded(self) -> dict[str, str]:
        """The types of the tensors that keep no residual, by name."""
        entries = (piece.entry for piece in self.pieces if piece.is_rounded)
        return {entry.name: str(entry.get().dtype).removeprefix("torch.") for entry in entries}

    def read(self, offset: int, length: int, into: Floats | None = None) -> Floats:
        values = np.empty(length, np.float32) if into is None else into
        self.order.wait(self.pieces[index].tensor() for index, _, _ in self._own_parts(offset, values))
        with self._lock:
            return self._read(offset, values)

    def add(self, offset: int, delta: Floats) -> None:
        with self._lock:
            for index, span, part in self._own_parts(offset, delta):
                if index in self._pending:
                    whole = self._stash.get(index)
                    whole[span] += part
                else:
                    whole = self._stash.room(index, self.pieces[index].length)
                    whole[: span.start], whole[span], whole[span.stop :] = 0, part, 0
                self._stash.put(index, whole)
                self._pending.setdefault(index, False)

    def write(self, offset: int, values: Floats) -> None:
        with self._lock:
            for index, span, part in self._own_parts(offset, values):
                whole, piece = part, self.pieces[index]
                if len(part) < piece.length:
                    whole = self._read(piece.offset, np.empty(piece.length, np.float32))
                    whole[span] = part
                if piece.is_rounded:  # to the nearest, and now: all sites then hold and read back the same values
                    whole = torch.from_numpy(whole).to(piece.entry.get().dtype).float().numpy()
                self._stash.put(index, whole)
                self._pending[index] = True

    def commit(self) -> list[int]:
        """Moves what has arrived into the model. Returns the changed pieces of which other ranks have copies."""
        if not self._pending:
            return []
        with self._lock:
            self._take_residuals()
            changed = sorted(self._pending)
            self.replacements += sum(self._pending.values())
            for batch in batches(changed, lambda index: self.pieces[index].length):
                self._commit(batch)
            self._stash.clear()
            self.order.mark()
        return [index for index in changed if not self.pieces[index].is_shard]

    @contextmanager
    def moving(self, piece: Piece) -> Iterator[None]:
        """Surrounds a change of a piece, and makes the same change in the optimizer's copies."""
        copies = [(piece.rows_of(each), piece.tensor().clone()) for each in self.copies_of(piece.entry.get())]
        yield
        for rows, before in copies:
            rows.add_(piece.tensor().to(rows) - before.to(rows))

    def renew_copies(self, *, everything: bool) -> None:
        """Shows the peer's thread the loop's latest values: all of them, or those that are cheap to show."""
        if everything:
            self.order.mark()
        else:
            self.order.follow()
        pieces, values = [], 0
        for piece in islice(self._oldest, len(self._copied)):
            pieces.append(piece)
            values += piece.length
            if values >= RENEWED_PER_STEP and not everything:
                break
        if pieces:
            with self._lock:
                _renew(pieces)

    def are_finite(self) -> bool:
        return all(is_finite(piece.tensor()) for piece in self._own)

    def close(self) -> None:
        with self._lock:
            self._pending, self._residuals = {}, []
            self._stash.close()

    def split(self, offset: int, values: Floats) -> Iterator[tuple[int, slice, Floats]]:
        index = bisect_right(self.pieces, offset, key=lambda piece: piece.offset) - 1
        start = offset - self.pieces[index].offset
        while len(values) > 0:
            count = min(len(values), self.pieces[index].length - start)
            yield index, slice(start, start + count), values[:count]
            index, start, values = index + 1, 0, values[count:]

    def _own_parts(self, offset: int, values: Floats) -> list[tuple[int, slice, Floats]]:
        return [part for part in self.split(offset, values) if self.ranks[part[0]] == self._rank]

    def _read(self, offset: int, values: Floats) -> Floats:
        self._take_residuals()
        for parts in batches(self._own_parts(offset, values), lambda each: len(each[2])):
            self._fill(parts)
        return values

    def _fill(self, parts: list[tuple[int, slice, Floats]]) -> None:
        tensors = {i: _readable(self.pieces[i]) for i, _, _ in parts if not self._pending.get(i)}
        with self.order.reading(tensors.values()):
            held = download({i: tensors[i].flatten()[span] for i, span, _ in parts if i in tensors})
        for index, span, part in parts:
            if index not in held:
                part[:] = self._stash.get(index)[span]
                continue
            torch.from_numpy(part).copy_(held[index])
            if (residual := self.pieces[index].residual) is not None:
                part += residual[span]
            if index in self._pending:
                part += self._stash.get(index)[span]

    def _commit(self, batch: list[int]) -> None:
        arrived, residuals = {}, {}
        for index in batch:
            values, residual = self._stash.get(index), self.pieces[index].residual
            arrived[index] = torch.from_numpy(values if residual is None or self._pending[index] else values + residual)
        for index, value in move(arrived, lambda index: self.pieces[index].tensor().device).items():
            piece = self.pieces[index]
            with writing(local(piece.entry.get())), self.moving(piece):
                left = piece.commit(value, self._rounding, replaces=self._pending.pop(index))
            if left is not None:
                residuals[piece] = left
        if residuals:
            self._residuals.append(Late(residuals))
        if not self.order.devices:
            self._take_residuals()
        _renew(self.pieces[index] for index in batch)

    def _take_residuals(self) -> None:
        while self._residuals:
            for piece, left in self._residuals.pop().get().items():
                torch.from_numpy(piece.residual).copy_(left)


def _cut(entries: list[Entry]) -> Iterator[Piece]:
    offset = 0
    for entry in entries:
        together = max(1, PIECE_VALUES // entry.get().shape[1:].numel())
        for rank, rows in enumerate(rows_by_rank(entry.get())):
            for row in range(0, rows, together):
                yield (piece := Piece(entry, rank, slice(row, min(rows, row + together)), offset))
                offset += piece.length


def _readable(piece: Piece) -> Tensor:
    return piece.tensor() if piece.host_copy is None else piece.host_copy


def _renew(pieces: Iterable[Piece]) -> None:
    copies = {piece: piece.host_copy for piece in pieces if piece.host_copy is not None}
    for batch in batches(copies, lambda piece: piece.length):
        for piece, values in download({piece: piece.tensor() for piece in batch}).items():
            copies[piece].copy_(values)
