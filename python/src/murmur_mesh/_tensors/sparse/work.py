"""Takes the peer's calls at any time, and does their arithmetic between two steps."""

import math
import threading
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from ..._base.errors import MurmurError, warn
from ..moments import Key
from ..parameters import Parameters
from ..rounding import Rounding
from .account import Account
from .buffers import Buffers
from .crossing import Answer, Arrays, Batch, Staged, Staging, arrays_in
from .layout import Layout
from .moment_sums import FindMoments
from .samples import Samples
from .weights import Weights

NO_ROOM = (
    "The device has no room for the state of sparse averaging ({:.1f} GB with a margin), so the peer keeps that in "
    "host memory, and computes there. That is slower: free some memory, as with a smaller batch"
)

Reply = Callable[[Callable[[], Answer]], None]
"""Gets a function that returns a call's answer. That may wait for the device, and may be called on any thread."""


class _Call(NamedTuple):
    fields: Mapping[str, Any]
    staged: Staged
    reply: Reply | None


class Calls(NamedTuple):
    calls: list[_Call]
    staging: Staging


class Changed(NamedTuple):
    pieces: list[int]
    moments: list[Key]


class SparseWork:
    """`submit` is for any thread, and `run` for the one that trains. All pieces must be this rank's, and whole."""

    def __init__(self, parameters: Parameters, find_moments: FindMoments) -> None:
        self._parameters, self._find_moments = parameters, find_moments
        self._device = parameters.pieces[0].tensor().device
        self._accounts: list[Account] = []
        self._calls: list[_Call] = []
        self._staging = Staging(self._device)
        self._has_failed = False
        self._lock = threading.Lock()

    @property
    def is_open(self) -> bool:
        return bool(self._accounts)

    def submit(self, fields: Mapping[str, Any], payload: memoryview, reply: Reply) -> None:
        """Copies the payload. A call that has no result is answered at once, so that the peer need not keep its own."""
        is_refused = self._has_failed and fields["kind"] == "open"
        is_answered = is_refused or fields["kind"] in ("load", "mix")
        if not is_refused:
            with self._lock:
                self._calls.append(_Call(fields, self._staging.put(payload), None if is_answered else reply))
        if is_answered:
            reply(lambda: ({}, memoryview(b"")))

    def answer(self, fields: Mapping[str, Any], payload: memoryview) -> Answer:
        """Does one call now, for a trainer that gets its calls between two steps."""
        answers: list[Callable[[], Answer]] = []
        self.submit(fields, payload, answers.append)
        if calls := self.take():
            self.run(calls)
        return answers[0]()

    def take(self) -> Calls | None:
        """The calls that have come, which must then be `run`."""
        if not self._calls:
            return None
        with self._lock:
            taken, self._calls, self._staging = Calls(self._calls, self._staging), [], Staging(self._device)
        return taken

    def run(self, taken: Calls, *, moves: bool = True) -> Changed:
        """Without `moves`, model and optimizer stay as they are."""
        changed, replies = Changed([], []), [call.reply for call in taken.calls]
        try:
            answers = self._do(*taken, changed, moves=moves)
        except BaseException as error:
            # Some calls may be half done, so the state is void, and later calls fail too.
            self._has_failed, self._accounts = True, []
            failure: Answer = {"error": repr(error)}, memoryview(b"")
            for reply in filter(None, replies):
                reply(lambda: failure)
            raise
        for each, answer in zip(replies, answers, strict=True):
            if each:
                each(answer)
        return changed

    def close(self) -> None:
        """Frees the state, and drops the calls of a peer that has ended."""
        with self._lock:
            self._accounts, self._calls, self._staging = [], [], Staging(self._device)

    @torch.inference_mode()
    def _do(self, calls: list[_Call], staging: Staging, changed: Changed, *, moves: bool) -> list[Callable[[], Answer]]:
        if self._has_failed:
            raise MurmurError("An earlier call of sparse averaging was interrupted")
        batch, blocks, results = Batch(self._device), staging.upload(), []
        if calls[0].fields["kind"] == "open":  # The peer makes no other call until it has the answer.
            opened = self._open(calls[0].fields, arrays_in(blocks, calls[0].staged, calls[0].fields["arrays"]))
            return [lambda: ({"device": self._device.type} if opened else {}, memoryview(b""))]
        for fields, staged, _ in calls:
            account, arrays = self._accounts[fields["range"]], arrays_in(blocks, staged, fields["arrays"])
            result: dict[str, Tensor] = {}
            match fields["kind"]:
                case "load":
                    account.load(fields, arrays)
                case "extract":
                    result = account.extract(fields, arrays, self._find_moments)
                case "rest":
                    result = account.rest(fields, arrays)
                case "mix" if moves:
                    changed.moments.extend(account.mix(arrays))
                case "settle":
                    result = account.settle(fields, arrays)
                    if moves and "retained" in arrays:
                        account.move()
                        changed.pieces.extend(account.weights.pieces)
            results.append(result)
        if changed.pieces or changed.moments:
            self._parameters.order.mark()  # Else a read by the peer could overtake the kernels that are still queued.
        return batch.download(results)

    def _open(self, call: Mapping[str, Any], arrays: Arrays) -> bool:
        self._accounts = []
        tensors = [piece.tensor() for piece in self._parameters.pieces]
        if any(each.device != self._device or not each.is_floating_point() for each in tensors):
            return False
        try:
            if call["room"] <= _room(self._device):
                self._accounts = self._new_accounts(call, arrays)
        except torch.cuda.OutOfMemoryError:
            pass  # Not every device can say beforehand what it has left.
        if not self._accounts:
            warn(NO_ROOM.format(call["room"] / 1e9))
        return self.is_open

    def _new_accounts(self, call: Mapping[str, Any], arrays: Arrays) -> list[Account]:
        projection, rounding, accounts = arrays["projection"].clone(), Rounding(), []
        chunks = np.split(arrays["chunks"].cpu().numpy().reshape(-1, 2), np.cumsum(call["chunkCounts"]))
        sampled = arrays["sampled"].cpu().numpy().reshape(-1, len(projection))
        tables = zip(call["ranges"], chunks, strict=False)
        layouts = [Layout(table, own, self._parameters.pieces, self._device) for table, own in tables]
        buffers = Buffers(max(layout.length for layout in layouts), self._device)
        for layout in layouts:
            places, sampled = sampled[: layout.tensors], sampled[layout.tensors :]
            samples = Samples(layout, layout.table(layout.place(places)), projection)
            weights = Weights(self._parameters, layout, rounding, buffers)
            accounts.append(Account(layout, weights, samples, buffers, call["rules"]))
        return accounts


def _room(device: torch.device) -> float:
    """The bytes that were left at the peak of the steps so far. Between two steps, their activations are gone."""
    module: Any = getattr(torch, device.type, None)
    if hasattr(module, "recommended_max_memory"):  # Apple's GPU shares the host's memory.
        return float(module.recommended_max_memory() - module.driver_allocated_memory())
    if not hasattr(module, "mem_get_info"):
        return math.inf
    free, total = module.mem_get_info(device)
    allowed = total * getattr(module, "get_per_process_memory_fraction", lambda _: 1)(device)
    return float(min(allowed, free + module.memory_reserved(device)) - module.max_memory_reserved(device))
