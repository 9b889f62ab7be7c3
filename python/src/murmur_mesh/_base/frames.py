"""The messages between murmur and Python, for the bridge and the backend's worker alike.

src/core/frames/frames.ts is the other end, and describes the format.
"""

import json
import math
import struct
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .shared_memory import SharedMemory

LENGTHS = struct.Struct("<II")
NOTHING = memoryview(b"")


class Frame(NamedTuple):
    message: dict[str, Any]
    payload: memoryview
    """Bytes that the next frame may overwrite, so copy what must last longer."""
    lends_memory: bool
    """Whether the shared memory is this process's to use until it has replied."""


class Frames:
    """One thread at a time may receive, and one may send."""

    def __init__(
        self,
        read_into: Callable[[memoryview], int],
        write: Callable[[bytes | memoryview], object],
        memory: SharedMemory,
    ) -> None:
        """`read_into` returns how many bytes it has read, which is 0 at the end. `write` writes all of its bytes."""
        self._read_into, self._write, self._memory = read_into, write, memory
        self._payload = bytearray()

    def receive(self) -> Frame:
        """Raises EOFError when murmur has gone."""
        json_bytes, payload_bytes = LENGTHS.unpack(self._fill(bytearray(LENGTHS.size)))
        message = json.loads(self._fill(bytearray(json_bytes)))
        if (shared := message.pop("shared", None)) is not None:
            return Frame(message, self._memory.view(shared), lends_memory=True)
        if not payload_bytes:
            return Frame(message, NOTHING, lends_memory=False)
        if len(self._payload) != payload_bytes:  # Fresh pages cost more than the copy.
            self._payload = bytearray(payload_bytes)
        return Frame(message, memoryview(self._fill(self._payload)), lends_memory=False)

    def room(self, request: Frame, size: int) -> memoryview:
        """Where to put so many bytes of a reply, so that `send` need not copy them. It may be the request's payload."""
        return self._memory.view(size) if request.lends_memory else fresh_room(size)

    def send(self, message: Mapping[str, object], payload: memoryview = NOTHING, request: Frame | None = None) -> None:
        """A reply names its request, and may have a payload of any length."""
        if payload.nbytes and request and request.lends_memory:
            import numpy as np

            # NumPy copies nothing if the payload is in its room already.
            np.copyto(np.asarray(self.room(request, payload.nbytes)), np.asarray(payload.cast("B")))
            message, payload = {**message, "shared": payload.nbytes}, NOTHING
        text = json.dumps({key: _finite(value) for key, value in message.items()}, default=str).encode()
        self._write(LENGTHS.pack(len(text), payload.nbytes) + text)
        if payload.nbytes:
            self._write(payload.cast("B"))

    def _fill(self, data: bytearray) -> bytearray:
        rest = memoryview(data)
        while rest:
            if not (count := self._read_into(rest)):
                raise EOFError
            rest = rest[count:]
        return data


def fresh_room(size: int) -> memoryview:
    return memoryview(bytearray(size))


def _finite(value: object) -> object:
    """JSON has no NaN, so null stands for it."""
    return None if isinstance(value, float) and not math.isfinite(value) else value
