"""Divides a batch into passes, and lays each out as one array of integers, which goes to the device in one copy."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate

import numpy as np
import torch
from torch import Tensor

from . import Json

PACKED_TOKENS = 4096
"""The most tokens of a packed or scoring pass with several examples. They fill any device, so more only take memory."""

IGNORED = -100
"""The target that `cross_entropy` leaves out."""


@dataclass(frozen=True)
class Shape:
    """Everything about a pass that a CUDA graph fixes."""

    rows: int
    length: int
    scored: int
    """The tokens that get logits."""
    examples: int
    longest: int
    """No example is longer, nor is the filler that follows them. Compiled code fixes it too, so a run has only one."""


@dataclass(frozen=True)
class Inputs:
    """A pass on the device. Only a packed pass uses `positions` and `bounds`, between which its examples lie."""

    shape: Shape
    sizes: Sequence[int]
    tokens: Tensor
    wanted: Tensor
    targets: Tensor
    positions: Tensor
    bounds: Tensor


class Pass:
    """Examples that are computed at once: packed into one row, or else as rows that end in padding.

    A causal model needs no mask for what comes last. With `limit`, the longest example that the data has, the shape is
    one of a few buckets.
    """

    def __init__(self, examples: list[Json], is_packed: bool, limit: int | None = None) -> None:
        self.examples, self.is_packed = examples, is_packed
        # The last token of an example is only a target.
        self.sizes = [len(example["tokens"]) - 1 for example in examples]
        self.scored = sum(sum(example["trained"][1:]) for example in examples)
        longest = max(self.sizes)
        rows, length, scored = (1, sum(self.sizes), self.scored) if is_packed else (len(examples), longest, self.scored)
        if limit is not None:
            limit = max(limit, longest)
            # Padding must not exceed the positions that the model has. A packed pass's filler counts none.
            length = bucket(length) if is_packed else min(bucket(length, rows), limit)
            longest, scored = max(limit, bucket_step(max(limit, PACKED_TOKENS))), min(bucket(scored), rows * length)
        self.shape = Shape(rows, length, max(1, scored), len(examples), longest)

    def fits(self, shape: Shape) -> bool:
        """Whether more filler or padding gives it that shape."""
        own, filler = self.shape, shape.length - sum(self.sizes) if self.is_packed else 0
        is_alike = (own.rows, own.examples, own.longest) == (shape.rows, shape.examples, shape.longest)
        return is_alike and own.length <= shape.length and self.scored <= shape.scored and filler <= shape.longest

    def lay_out(self, shape: Shape) -> Tensor:
        """Returns the values on the host, for a shape that this pass fits."""
        values = np.zeros(sum(_lengths(shape)), np.int64)
        tokens, wanted, targets, positions, bounds = np.split(values, list(accumulate(_lengths(shape)[:-1])))
        ends = list(accumulate(self.sizes))
        starts = [0, *ends[:-1]] if self.is_packed else range(0, len(tokens), shape.length)
        targets[:], bounds[1:-1], bounds[-1] = IGNORED, ends, shape.length
        count = 0
        for example, start, size in zip(self.examples, starts, self.sizes, strict=True):
            own, trained = np.array(example["tokens"]), np.flatnonzero(example["trained"][1:])
            tokens[start : start + size], positions[start : start + size] = own[:-1], np.arange(size)
            wanted[count : count + len(trained)], targets[count : count + len(trained)] = (
                start + trained,
                own[trained + 1],
            )
            count += len(trained)
        return torch.from_numpy(values)

    def inputs(self, values: Tensor, shape: Shape) -> Inputs:
        """Names the parts of what `lay_out` has returned, once it is on the device."""
        tokens, *others = values.split(_lengths(shape))
        return Inputs(shape, self.sizes, tokens.view(shape.rows, shape.length), *others)

    def upload(self, device: str) -> Inputs:
        # Apple's GPU would read the host's memory later, when it has been freed.
        return self.inputs(self.lay_out(self.shape).to(device, non_blocking=device == "cuda"), self.shape)


def _lengths(shape: Shape) -> list[int]:
    tokens = shape.rows * shape.length
    return [tokens, shape.scored, shape.scored, tokens, shape.examples + 2]


def bucket_step(length: int, rows: int = 1) -> int:
    """Returns the distance of the buckets near a row's length. Eight buckets for each doubling waste about 4%."""
    return max(8, 64 // rows, 1 << max(0, (length - 1).bit_length() - 4))


def bucket(length: int, rows: int = 1) -> int:
    return length + -length % bucket_step(length, rows)


def padding_share(examples: list[Json]) -> float:
    sizes = [len(example["tokens"]) for example in examples]
    return 1 - sum(sizes) / (len(sizes) * max(sizes))


def micro_batches(examples: list[Json], most: int, is_packed: bool, budget: int | None = None) -> Iterator[list[Json]]:
    """Groups at `most` so many examples, within a `budget` of tokens that counts padding too.

    Padded examples are grouped by their length, for less padding.
    """
    budget = budget or (PACKED_TOKENS if is_packed else sys.maxsize)
    group: list[Json] = []
    tokens = 0
    for example in examples if is_packed else sorted(examples, key=lambda example: -len(example["tokens"])):
        size = len(example["tokens"]) - 1
        if group and (len(group) == most or tokens + (size if is_packed else tokens // len(group)) > budget):
            yield group
            group, tokens = [], 0
        group.append(example)
        tokens += size if is_packed else len(group[0]["tokens"]) - 1
    if group:
        yield group


def trained_tokens(examples: list[Json]) -> int:
    return max(1, sum(sum(example["trained"][1:]) for example in examples))
