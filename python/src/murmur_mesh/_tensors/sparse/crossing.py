"""Moves the calls of one step boundary to the device, and their answers back, without making a card's loop wait."""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from ..streams import has_streams, pinned, upload_early
from ..transfer import HOST, Late

BLOCK_BYTES = 2**24
ALIGNMENT = 16

Arrays = Mapping[str, Tensor]
Answer = tuple[dict[str, Any], memoryview]
"""Fields and bytes, in the form of src/exchange/sparse/device-calls.ts."""


class Staged(NamedTuple):
    block: int
    start: int


class Staging:
    """Holds payloads until the step's end. A card gets each at once on our own stream, other devices all together."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._blocks: list[Tensor] = []
        self._used: list[int] = []
        self._arrived: torch.cuda.Event | None = None

    def put(self, payload: memoryview) -> Staged:
        """It must not wait for the card, since the loop needs the caller's lock to end its step."""
        size, is_card = ALIGNMENT * (payload.nbytes // ALIGNMENT + 1), has_streams(self._device)
        if is_card or not self._blocks or self._used[-1] + size > len(self._blocks[-1]):
            room = max(size, BLOCK_BYTES)
            self._blocks.append(
                pinned(size, torch.uint8) if is_card else torch.empty(room, dtype=torch.uint8, device=HOST)
            )
            self._used.append(0)
        start = self._used[-1]
        self._blocks[-1].numpy()[start : start + payload.nbytes] = np.frombuffer(payload, np.uint8)
        self._used[-1] += size
        if is_card:
            # At the peak of a step the card may be full. The block then travels once the activations are gone.
            with suppress(torch.cuda.OutOfMemoryError):
                self._blocks[-1], self._arrived = upload_early(self._blocks[-1], self._device)
        return Staged(len(self._blocks) - 1, start)

    def upload(self) -> list[Tensor]:
        if self._arrived is not None:
            loop = torch.cuda.current_stream(self._device)
            loop.wait_event(self._arrived)
            for block in self._blocks:
                if not block.is_cpu:
                    block.record_stream(loop)  # Else the next payload could take its memory too early.
        return [block[:size].to(self._device) for block, size in zip(self._blocks, self._used, strict=True)]


def arrays_in(blocks: Sequence[Tensor], staged: Staged, table: Mapping[str, tuple[str, int, int]]) -> dict[str, Tensor]:
    """Views of a call's arrays. A view keeps its whole block alive, so copy what must last."""
    arrays = {}
    for name, (kind, at, length) in table.items():
        dtype, start = getattr(torch, kind), staged.start + at
        arrays[name] = blocks[staged.block][start : start + length * dtype.itemsize].view(dtype)
    return arrays


class Batch:
    """The work of one step boundary, from its making until `download`."""

    def __init__(self, device: torch.device) -> None:
        self._device, self._began = device, time.perf_counter()
        self._first = self._event()

    def download(self, results: Sequence[Arrays]) -> list[Callable[[], Answer]]:
        """Begins the copy. Each function waits for it, on any thread, and returns one call's answer."""
        parts, places, end = [], [], 0
        for arrays in results:
            table, start = {}, end
            # Wide types come first, so that each array is aligned.
            for name, array in sorted(arrays.items(), key=lambda each: -each[1].element_size()):
                table[name] = str(array.dtype).removeprefix("torch."), end - start, array.numel()
                parts.append(array.flatten().view(torch.uint8))
                end += array.nbytes
            places.append((table, slice(start, end)))
        late = Late({0: torch.cat(parts) if end else torch.empty(0, dtype=torch.uint8, device=HOST)})
        last, ms = self._event(), 1000 * (time.perf_counter() - self._began)

        @cache
        def finish() -> float:
            """The loop has lost the time of launching the kernels, or that of running them, whichever is longer."""
            if self._first is None or last is None:
                return ms
            last.synchronize()
            return max(ms, float(self._first.elapsed_time(last)))

        def answer(table: object, place: slice) -> Answer:
            return {"arrays": table, "ms": finish() / len(places)}, late.get()[0].numpy()[place].data

        return [partial(answer, *each) for each in places]

    def _event(self) -> torch.cuda.Event | None:
        if not has_streams(self._device):
            return None
        event = torch.cuda.Event(enable_timing=True, blocking=True)
        event.record(torch.cuda.current_stream(self._device))
        return event
