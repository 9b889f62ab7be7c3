"""Gives the arithmetic of `sparse` averaging the shared adapter, and its second moment if the optimizer has one."""

from collections.abc import Iterable

import torch
from torch import Tensor

from .._tensors.entry import Entry
from .._tensors.moments import Key
from .._tensors.parameters import Parameters
from .._tensors.sparse.work import SparseWork
from . import Json


class AdapterWork:
    def __init__(self, adapter: Tensor, second: Tensor | None) -> None:
        self._adapter, self._second, self._bias = adapter, second, 0.0
        self._parameters = Parameters([Entry("adapter", lambda: adapter)])
        self._work = SparseWork(self._parameters, self._find_moments)

    def answer(self, payload: memoryview, fields: Json, bias: float) -> Json:
        """`bias` is the second moment's ratio to the bias-corrected one."""
        self._bias = bias
        answered, result = self._work.answer(fields, payload)
        torch.autograd.graph.increment_version(self._adapter)  # The layers' copy is renewed when this has changed.
        return {"fields": answered, "values": torch.frombuffer(result, dtype=torch.uint8) if result else None}

    def _find_moments(self, keys: Iterable[Key]) -> dict[Key, tuple[Tensor, float]]:
        if self._second is None or not self._bias:
            return {}
        pieces = self._parameters.pieces
        return {key: (pieces[key[0]].rows_of(self._second), self._bias) for key in keys if key[1] == "second"}
