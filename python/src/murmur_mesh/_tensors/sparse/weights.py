"""Copies a range of the model's tensors into its layout, and adds changes back, with one kernel for each type."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager

import torch
from torch import Tensor

from ..parameters import Parameters
from ..rounding import DROPPED_BITS, Rounding
from .buffers import Buffers
from .layout import Layout, Section


class Weights:
    """16-bit tensors keep no residual here: the base is rounded as they are, and changes are rounded stochastically."""

    def __init__(self, parameters: Parameters, layout: Layout, rounding: Rounding, buffers: Buffers) -> None:
        self._parameters, self._layout, self._rounding, self._buffers = parameters, layout, rounding, buffers
        self.pieces = sorted({index for section in layout.sections for index, _, _ in section.parts if index >= 0})

    def read(self, values: Tensor) -> Tensor:
        layout = self._layout
        if layout.is_padded:
            values.zero_()
        flats = {index: self._parameters.pieces[index].tensor().flatten() for index in self.pieces}
        for section in layout.sections:
            torch._foreach_copy_(*paired(section, values, flats))
        return values

    def round(self, values: Tensor) -> None:
        """Replaces values by the nearest that the model can hold."""
        for section in self._layout.sections:
            if section.dtype in DROPPED_BITS:
                span = values[section.start : section.stop]
                span.copy_(span.to(section.dtype))

    def drop_residuals(self) -> None:
        for index in self.pieces:
            if (residual := self._parameters.pieces[index].residual) is not None:
                residual.fill(0)

    def add(self, delta: Tensor) -> None:
        """Overwrites `delta`."""
        parameters = self._parameters
        pieces = {index: parameters.pieces[index] for index in self.pieces}
        with ExitStack() as stack:
            for piece in pieces.values():
                if parameters.copies_of(piece.entry.get()):
                    stack.enter_context(parameters.moving(piece))
            for section in self._layout.sections:
                if section.is_statistic:
                    self._add_statistics(section, delta)
                    continue
                with flattened({i: pieces[i].tensor() for i, _, _ in section.parts if i >= 0}) as flats:
                    self._add_trained(section, delta, flats)

    def _add_trained(self, section: Section, delta: Tensor, flats: Mapping[int, Tensor]) -> None:
        changes, own = paired(section, delta, flats)
        if section.dtype not in DROPPED_BITS:
            torch._foreach_add_(own, changes)
            return
        # Kernels for lists are fast only within one type, so the sum is made on a copy in float32.
        span, held = delta[section.start : section.stop], self._buffers.take(len(delta)).zero_()
        torch._foreach_copy_([view for _, _, view in section.split(held)], own)
        self._rounding.apply(span.add_(held[section.start : section.stop]), section.dtype)
        torch._foreach_copy_(own, changes)
        self._buffers.give(held)

    def _add_statistics(self, section: Section, delta: Tensor) -> None:
        """One by one, since each has its own bounds. They are small, and only some models have any."""
        for index, span, change in section.split(delta):
            piece = self._parameters.pieces[index]
            whole = torch.nn.functional.pad(change, (span.start, piece.length - span.stop))
            piece.commit(whole, self._rounding, replaces=False)


def paired(section: Section, values: Tensor, flats: Mapping[int, Tensor]) -> tuple[list[Tensor], list[Tensor]]:
    """Views of a section's values, and of the same in those flat tensors of its pieces that are given."""
    parts = [(view, flats[index], span) for index, span, view in section.split(values) if index in flats]
    own = [flat if span.stop - span.start == flat.numel() else flat[span] for _, flat, span in parts]
    return [view for view, _, _ in parts], own


@contextmanager
def flattened(tensors: Mapping[int, Tensor]) -> Iterator[dict[int, Tensor]]:
    """Flat tensors to change. One in another memory format, such as channels last, is copied there and back."""
    flats = {index: tensor.flatten() for index, tensor in tensors.items()}
    yield flats
    for index, tensor in tensors.items():
        if flats[index].data_ptr() != tensor.data_ptr():
            tensor.copy_(flats[index].view(tensor.shape))
