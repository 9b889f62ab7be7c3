"""Room for values that wait for the end of a step."""

import tempfile
from collections.abc import Hashable
from pathlib import Path
from typing import IO, Generic, TypeVar

import numpy as np

from .transfer import Floats

K = TypeVar("K", bound=Hashable)


class Stash(Generic[K]):
    """Arrays by key: `room` values in one block of memory that is reused, and the rest in a file without a name.

    Making the peer wait instead would stall its partners for as long as the loop pauses. The file lasts until the next
    step, so it seldom reaches the disk. Its folder is not the system's temporary one, which may be memory.
    """

    def __init__(self, room: int, folder: Path | None) -> None:
        self._memory = np.empty(room, np.float32)
        self._folder = folder
        self._file: IO[bytes] | None = None
        self._places: dict[K, slice] = {}
        self._end = 0

    def get(self, key: K) -> Floats:
        """A view or a copy, so `put` it back after changing it."""
        place = self._places[key]
        if place.stop <= len(self._memory):
            return self._memory[place]
        return np.fromfile(self._seek(place), np.float32, place.stop - place.start)

    def room(self, key: K, length: int) -> Floats:
        """An array to fill and then `put`, which copies nothing while there is memory."""
        place = self._place(key, length)
        return self._memory[place] if place.stop <= len(self._memory) else np.empty(length, np.float32)

    def put(self, key: K, values: Floats) -> None:
        """All arrays of one key have the same length."""
        place = self._place(key, len(values))
        if place.stop <= len(self._memory):
            self._memory[place] = values
        else:
            (file := self._seek(place)).write(values.data)
            file.flush()

    def clear(self) -> None:
        file, self._file, self._places, self._end = self._file, None, {}, 0
        if file:
            file.close()

    def close(self) -> None:
        self.clear()
        self._memory = np.empty(0, np.float32)

    def _place(self, key: K, length: int) -> slice:
        place = self._places.setdefault(key, slice(self._end, self._end + length))
        self._end = max(self._end, place.stop)
        return place

    def _seek(self, place: slice) -> IO[bytes]:
        if self._file is None:
            if self._folder:
                self._folder.mkdir(0o700, parents=True, exist_ok=True)  # a rank may be on another host than its peer
            self._file = tempfile.TemporaryFile(dir=self._folder)  # noqa: SIM115
        self._file.seek(place.start * self._memory.itemsize)
        return self._file
