"""Answers the peer's requests for ranges of parameters, moments and gradients, wherever in the site they are."""

import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch
import torch.distributed as dist
from numpy.typing import NDArray

from .._base.errors import MurmurError, warn
from .._loop.reloads import Reloads
from .._tensors.gradients import Gradients
from .._tensors.moments import Floor, Moments
from .._tensors.parameters import Parameters
from .._tensors.sharding import own_rank
from .._tensors.sparse.work import SparseWork
from .._tensors.transfer import Floats
from .lazy_copies import LazyCopies

KINDS = ("read", "add", "write", "read-moment", "mix-moment", "add-moment", "read-gradient", "write-gradient")
STATE_KINDS = ("save-state", "load-state", "checkpoint", "rest")
CODES = (*KINDS, "leaving", "closed")
# A site without partners asks for nothing between two checkpoints.
IDLE = timedelta(days=365)
# How long a rank that stops waits for the leader to stop too. It may be the only one that has failed.
STOPPING_SECONDS = 30


class Request(NamedTuple):
    kind: str
    offset: int = 0
    length: int = 0
    moment: str = "first"
    share: float = 0
    kept: float = 0
    cover: float = 0


class StateRequest(NamedTuple):
    """One of `STATE_KINDS`, which only the loop's thread can answer, between two steps."""

    kind: str
    folder: Path
    step: int


class Requests:
    """Where other ranks hold part of a range, the leader asks a thread of theirs, over a gloo group for only that.

    So no rank sees more than one request's values of the others, and nobody waits for a step to end. Collectives on the
    job's own group would have to, and would hang once a rank has failed.
    """

    def __init__(self, parameters: Parameters, moments: Moments, gradients: Gradients, reloads: Reloads) -> None:
        self._reloads = reloads
        self.parameters, self._moments, self._gradients = parameters, moments, gradients
        self.states: deque[tuple[StateRequest, Callable[[], None]]] = deque()
        """With their replies. They wait for the loop's thread, and may outlast the peer."""
        self.sparse = SparseWork(parameters, moments.with_host_biases)
        """Its calls wait for the loop's thread too."""
        self.copies = LazyCopies(parameters)
        self.is_leaving = False
        self._group: Any = None
        self._thread: threading.Thread | None = None
        self._leaving = threading.Event()
        self._lock = threading.Lock()

    @property
    def is_whole(self) -> bool:
        """Whether the leader holds all parameters and moments, as the arithmetic of `sparse` needs."""
        return not any(self._moments.ranks) and not any(piece.is_shard for piece in self.parameters.pieces)

    def connect(self) -> None:
        """All ranks call this together."""
        if not any(self.parameters.ranks + self._moments.ranks):
            return
        try:
            self._group = dist.new_group(backend="gloo")
        except RuntimeError as error:
            raise MurmurError(f"The ranks cannot connect over gloo: set GLOO_SOCKET_IFNAME ({error})") from error
        if own_rank() > 0:
            self._thread = threading.Thread(target=self._serve, name="murmur", daemon=True)
            self._thread.start()

    def answer(self, request: Request, values: Floats) -> Floats | None:
        """For the leader. Returns what was read, in `values` if those have its length."""
        if request.kind == "read":
            self.copies.wait()
            return self._reloads.when_restored(lambda: self._answer_all(request, values))
        return self._answer_all(request, values)

    def _answer_all(self, request: Request, values: Floats) -> Floats | None:
        read = self._answer_own(request, values)
        with self._lock:
            for rank, parts in self._by_rank(request, values if read is None else read).items():
                self._send(_encoded(request), rank)
                if read is None:
                    self._send(np.concatenate(parts), rank)
                if not self._receive(np.empty(1), rank)[0]:
                    raise MurmurError(f"rank {rank} has failed")
                if read is not None:
                    self._fill(parts, rank)
        return read

    def leave(self) -> None:
        """The last checkpoint needs all ranks, so the others return only when the leader has closed."""
        self.is_leaving = True
        if self._thread is None:
            self._tell("leaving")
        elif self._leaving.wait(STOPPING_SECONDS):
            self._thread.join()

    def close(self) -> None:
        if self._thread is None:
            self._tell("closed")
        else:
            self._thread.join(5)
        if self._group and not (self._lock.locked() or (self._thread and self._thread.is_alive())):
            with suppress(ValueError, AssertionError):  # the script has destroyed all groups
                dist.destroy_process_group(self._group)
            self._group = None
        self.sparse.close()
        self.parameters.close()
        self._moments.close()

    def _answer_own(self, request: Request, values: Floats) -> Floats | None:
        into = values if len(values) == request.length else np.empty(request.length, np.float32)
        match request.kind:
            case "read":
                return self.parameters.read(request.offset, request.length, into)
            case "read-moment":
                return self._moments.read(request.moment, request.offset, request.length, into)
            case "read-gradient":
                return self._gradients.read(request.offset, into)
            case "write-gradient":
                self._gradients.write(request.offset, values)
            case "add":
                self.parameters.add(request.offset, values)
            case "write":
                self.parameters.write(request.offset, values)
            case "mix-moment":
                self._moments.mix(request.moment, request.offset, values, request.share)
            case "add-moment":
                self._moments.add(request.moment, request.offset, values, Floor(request.kept, request.cover))
        return None

    def _serve(self) -> None:
        rank = own_rank()
        with suppress(RuntimeError):  # the leader has died, which the loop notices too
            while (request := _decoded(self._receive(np.empty(len(Request._fields)), 0, IDLE))).kind != "closed":
                if request.kind == "leaving":
                    self._leaving.set()
                else:
                    self._answer_leader(request, rank)
        self._leaving.set()

    def _answer_leader(self, request: Request, rank: int) -> None:
        values = np.empty(request.length, np.float32)
        if not request.kind.startswith("read"):
            self._fill(self._by_rank(request, values)[rank], 0)
        try:
            read = self._answer_own(request, values)
        except Exception as error:  # the leader would wait for its reply
            self._send(np.zeros(1), 0)
            warn(f"Rank {rank} could not answer its peer: {error!r}")
            return
        self._send(np.ones(1), 0)
        if read is not None:
            self._send(np.concatenate(self._by_rank(request, read)[rank]), 0)

    def _by_rank(self, request: Request, values: Floats) -> dict[int, list[Floats]]:
        """Views of what ranks other than the leader hold."""
        ranks = self._moments.ranks if request.kind.endswith("moment") else self.parameters.ranks
        parts: dict[int, list[Floats]] = {}
        for index, _, part in self.parameters.split(request.offset, values):
            if ranks[index] > 0:
                parts.setdefault(ranks[index], []).append(part)
        return parts

    def _fill(self, parts: list[Floats], rank: int) -> None:
        values = self._receive(np.empty(sum(map(len, parts)), np.float32), rank)
        for part in parts:
            part[:], values = values[: len(part)], values[len(part) :]

    def _tell(self, kind: str) -> None:
        if self._group and self._lock.acquire(timeout=STOPPING_SECONDS):
            try:
                for rank in range(1, self._group.size()):
                    with suppress(RuntimeError):  # that rank has died
                        self._send(_encoded(Request(kind)), rank, timedelta(seconds=STOPPING_SECONDS))
            finally:
                self._lock.release()

    def _send(self, values: NDArray[Any], rank: int, *timeout: timedelta) -> None:
        self._group.send([torch.from_numpy(values)], rank, 0).wait(*timeout)

    def _receive(self, into: NDArray[Any], rank: int, *timeout: timedelta) -> NDArray[Any]:
        self._group.recv([torch.from_numpy(into)], rank, 0).wait(*timeout)
        return into


def _encoded(request: Request) -> NDArray[Any]:
    kind, offset, length, moment, *numbers = request
    return np.array([CODES.index(kind), offset, length, moment == "second", *numbers], np.float64)


def _decoded(header: NDArray[Any]) -> Request:
    kind, offset, length, is_second, *numbers = header.tolist()
    return Request(CODES[int(kind)], int(offset), int(length), "second" if is_second else "first", *numbers)
