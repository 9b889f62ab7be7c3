"""How one range lies on the device: its blocks are sorted by shape, so that one kernel serves all of a shape."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple

import numpy as np
import torch
from numpy.typing import ArrayLike, NDArray
from torch import Tensor

from ..parameters import Piece
from ..transfer import move

# Blocks are padded with zeros to whole tiles. A table with an entry for each tile then takes a number of each block or
# tensor to all of its values.
TILE = 256


class Block(NamedTuple):
    """Consecutive rows of a tensor, or statistics, which have no tensor. `own` is their place in the model's vector."""

    start: int
    end: int
    own: int
    columns: int = 1
    tensor: int = -1


class Group(NamedTuple):
    """Blocks of one shape. Of their `rows`, the last may be incomplete, and is then not among the `whole` ones."""

    at: int
    blocks: int
    stride: int
    rows: int
    whole: int
    columns: int
    is_matrix: bool
    edge: int
    """Where their *edges* begin: a number for each column of all blocks, and then one for each row."""

    def matrices(self, values: Tensor, rows: int) -> Tensor:
        return _strided(values, self.at, (self.blocks, rows, self.columns), (self.stride, self.columns, 1))

    def of_columns(self, edges: Tensor) -> Tensor:
        """Of edges in k rows, a view of the shape (blocks, k, columns). `of_rows` is alike."""
        return _strided(edges, self.edge, (self.blocks, len(edges), self.columns), (self.columns, edges.stride(0), 1))

    def of_rows(self, edges: Tensor, rows: int) -> Tensor:
        start = self.edge + self.blocks * self.columns
        return _strided(edges, start, (self.blocks, len(edges), rows), (self.rows, edges.stride(0), 1))


@dataclass
class Section:
    """The values that the model holds in one type, cut into parts of its pieces, and padding."""

    dtype: torch.dtype
    is_statistic: bool
    start: int
    stop: int
    parts: list[tuple[int, int, int]] = field(default_factory=list)
    """The index of a piece, which is -1 for padding, and a span of its values."""

    def add(self, piece: int, start: int, stop: int) -> None:
        self.stop += stop - start
        if self.parts and self.parts[-1][0] == piece and self.parts[-1][2] == start:
            start = self.parts.pop()[1]
        self.parts.append((piece, start, stop))

    def split(self, values: Tensor) -> list[tuple[int, slice, Tensor]]:
        """Views of the values of each part but the padding."""
        views = values[self.start : self.stop].split([stop - start for _, start, stop in self.parts])
        return [
            (i, slice(start, stop), view) for (i, start, stop), view in zip(self.parts, views, strict=True) if i >= 0
        ]


class Layout:
    """Made from the peer's table of a range. Its own tables are tensors of int32 on the device."""

    def __init__(
        self, table: Mapping[str, Any], chunks: NDArray[np.int32], pieces: Sequence[Piece], device: torch.device
    ) -> None:
        self.device = device
        self.blocks = blocks = [Block(*each) for each in table["blocks"]]
        self.tensors = blocks[-1].tensor + 1 if blocks else 0
        everything = blocks + [Block(*each) for each in table["statistics"]]
        self.groups: list[Group] = []
        self.sections: list[Section] = []
        self.starts = [0] * len(everything)
        """Where each block begins in this layout. The statistics follow the `trained` values."""
        self.length = self.trained = self.edges = 0
        tiles, edges = self._arrange(everything, set(table["matrices"]), pieces)
        self.is_padded = self.length > sum(end - start for start, end, *_ in everything)
        self._ends = np.array([block.end for block in blocks], np.int64)
        self._shifts = np.array([at - block.start for at, block in zip(self.starts, blocks, strict=False)], np.int64)
        self.block_ends, self.block_shifts = self.table(self._ends), self.table(self._shifts)
        tensor_of = np.array([block.tensor for block in blocks], np.int64)
        self.tile_blocks, self.tile_tensors = self.table(tiles), self.table(tensor_of[tiles])
        firsts = np.searchsorted(tensor_of, np.arange(self.tensors))
        lasts = np.searchsorted(tensor_of, np.arange(self.tensors), "right") - 1
        tensor_starts = np.array([blocks[first].start for first in firsts], np.int64)
        self.tensor_starts, self.tensor_lengths = (
            self.table(tensor_starts),
            self.table(self._ends[lasts] - tensor_starts),
        )
        chunk_tensors = np.searchsorted(tensor_starts, chunks[:, 0], "right") - 1
        self.chunk_starts, self.chunk_lasts = (
            self.table(self.place(chunks[:, 0])),
            self.table(self.place(chunks[:, 1] - 1)),
        )
        self.chunk_tensors = self.table(chunk_tensors)
        self.chunk_firsts = self.table(np.searchsorted(chunk_tensors, chunk_tensors))
        """The first chunk of each chunk's tensor."""
        sides = np.empty(self.edges, np.int64)
        for side, places in enumerate(side for both in edges for side in both):
            sides[places] = side
        self.edge_sides, self.side_tensors = self.table(sides), self.table(tensor_of.repeat(2))
        """A *side* is a block's columns, with twice the block's index, or its rows, with the next."""
        of_matrices = (both for both, block in zip(edges, blocks, strict=True) if block.tensor in table["matrices"])
        self.sums_order = self.table(_joined([side for both in edges for side in both]))
        self.pairs_order = self.table(_joined([side for both in of_matrices for side in both]))
        """The edges in the order of the peer's `sums` and `directions`."""
        statistics = list(zip(self.starts, everything, strict=True))[len(blocks) :]
        self.statistics = self.table(_joined([np.arange(at, at + end - start) for at, (start, end, *_) in statistics]))

    def table(self, indices: ArrayLike) -> Tensor:
        """Some are made between two steps, where a plain copy would make the loop wait for its card."""
        values = torch.from_numpy(np.array(indices, np.int32))
        return move({0: values}, lambda _: self.device)[0].view(values.shape)

    def zeros(self, *shape: int) -> Tensor:
        return torch.zeros(shape, dtype=torch.float32, device=self.device)

    def place(self, indices: NDArray[np.int32]) -> NDArray[np.int64]:
        """Where trained values lie, by their indices in the range."""
        places: NDArray[np.int64] = indices + self._shifts[np.searchsorted(self._ends, indices, "right")]
        return places

    def by_tile(self, of_tensors: Tensor) -> Tensor:
        """A column that gives each value of `tiles` the number of its tensor."""
        return of_tensors.index_select(0, self.tile_tensors).unsqueeze(1)

    def tiles(self, values: Tensor) -> Tensor:
        return _strided(values, 0, (self.trained // TILE, TILE), (TILE, 1))

    def _arrange(
        self, blocks: list[Block], matrices: set[int], pieces: Sequence[Piece]
    ) -> tuple[NDArray[np.int64], list[tuple[NDArray[np.int64], ...]]]:
        """Fills in groups and sections. Returns the block of each tile, and the edges of each block's sides."""

        def kind(index: int) -> tuple[bool, str, bool, int, int, int]:
            start, end, own, columns, tensor = blocks[index]
            dtype = pieces[next(_parts(pieces, own, 1))[0]].entry.get().dtype
            return (
                tensor < 0,
                str(dtype),
                tensor in matrices,
                columns,
                -((start - end) // columns),
                (end - start) // columns,
            )

        tiles: list[NDArray[np.int64]] = []
        edges: list[tuple[NDArray[np.int64], ...]] = [()] * len(self.blocks)
        for shape, alike in groupby(sorted(range(len(blocks)), key=kind), kind):
            (is_statistic, name, is_matrix, columns, rows, whole), members = shape, list(alike)
            dtype, stride = getattr(torch, name.removeprefix("torch.")), -(-rows * columns // TILE) * TILE
            if not self.sections or (self.sections[-1].dtype, self.sections[-1].is_statistic) != (dtype, is_statistic):
                self.sections.append(Section(dtype, is_statistic, self.length, self.length))
            group = Group(self.length, len(members), stride, rows, whole, columns, is_matrix, self.edges)
            for index in members:
                start, end, own, *_ = blocks[index]
                self.starts[index], self.length = self.length, self.length + stride
                for part in _parts(pieces, own, end - start):
                    self.sections[-1].add(*part)
                if stride > end - start:
                    self.sections[-1].add(-1, 0, stride - end + start)
            if is_statistic:
                continue
            self.groups.append(group)
            tiles.append(np.repeat(members, stride // TILE))
            self.trained, self.edges = self.length, self.edges + len(members) * (columns + rows)
            of_columns, of_rows = np.split(np.arange(group.edge, self.edges), [len(members) * columns])
            for index, *sides in zip(members, of_columns.reshape(-1, columns), of_rows.reshape(-1, rows), strict=True):
                edges[index] = tuple(sides)
        return _joined(tiles), edges


def _parts(pieces: Sequence[Piece], offset: int, length: int) -> Iterator[tuple[int, int, int]]:
    index = bisect_right(pieces, offset, key=lambda piece: piece.offset) - 1
    start = offset - pieces[index].offset
    while length > 0:
        count = min(length, pieces[index].length - start)
        yield index, start, start + count
        index, start, length = index + 1, 0, length - count


def _joined(parts: list[NDArray[np.int64]]) -> NDArray[np.int64]:
    return np.concatenate(parts) if parts else np.empty(0, np.int64)


def _strided(values: Tensor, start: int, shape: tuple[int, ...], strides: tuple[int, ...]) -> Tensor:
    """One call instead of a slice and a view. Such calls take most of the time that a GPU's loop spends here."""
    return values.as_strided(shape, strides, int(values.storage_offset()) + start)
