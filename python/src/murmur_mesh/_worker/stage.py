"""One pipeline stage of a base: some of its blocks and, in the first stage, the embedding and the head."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import torch

from . import Json
from .cut import Cut
from .device import Plan
from .model import AdaptedModel, RowLimit
from .packing import Piece, divide

PIECE_TOKENS = 1024
"""The padded tokens that a stage computes at once, unless one example is longer or memory has run out."""


@dataclass
class OpenPass:
    """A micro-batch between its forward and its backward pass."""

    inputs: torch.Tensor
    """The tokens or activations, on the host."""
    whole: Piece
    adapter: torch.Tensor | None
    graphs: list[tuple[Piece, torch.Tensor, torch.Tensor]] = field(default_factory=list)
    """The first pieces, with their input and output on the device. The backward pass computes the others again."""


class AdaptedStage(AdaptedModel):
    """A micro-batch is a row of packed examples, with a `slot` between its passes. Gradients add up on the device.

    Results go to the host inside each computation, because converting them on the device would allocate memory there.
    """

    def __init__(self, base: Any, plan: Plan, lora: Json | None, slots: int = 4) -> None:
        super().__init__(base, plan, lora)
        self.cut = Cut(base)
        self.cut.require_causal()
        self._open: dict[int, OpenPass] = {}
        self._sum = torch.zeros_like(self.parameters)
        self._adapter: torch.Tensor | None = None
        self._predicted: torch.Tensor | None = None
        self._loaded: torch.Tensor | None = None
        self._piece_tokens = RowLimit(PIECE_TOKENS)
        self._head_rows = RowLimit()
        # The plan has room for the graphs of this many full pieces.
        self._most_graphs = slots

    def set_adapter(self, values: memoryview, predicted: bool = False) -> None:
        """A `predicted` adapter serves only the forward passes that ask for it."""
        adapter = self._stored(values)
        if predicted:
            self._predicted = adapter
        else:
            self._adapter = adapter
            self._load(adapter)

    def forward(
        self,
        values: memoryview,
        slot: int,
        trains: bool,
        tokens: list[int] | None = None,
        prefix: int = 0,
        sizes: Sequence[int] = (),
        predicted: bool = False,
    ) -> Json:
        """The last block's output, for `tokens` or the activations in `values`.

        The row holds a `prefix` that all examples begin with, and then the rest of each, of these `sizes`.
        """
        self._open.pop(slot, None)  # of a micro-batch that was given up
        self._load(self._predicted if predicted else self._adapter)
        # The next request overwrites `values`.
        inputs = torch.tensor([tokens]) if tokens else self._rows(values).clone()
        own = OpenPass(inputs, Piece(prefix, prefix, sizes or [inputs.shape[1] - prefix]), self._loaded)
        reply = self._within_memory(partial(self._forward_pieces, own, trains), partial(self._shrink_pass, own))
        if trains:
            self._open[slot] = own
        return reply

    def _forward_pieces(self, own: OpenPass, trains: bool) -> torch.Tensor:
        held = sum(piece.padded_tokens for each in self._open.values() for piece, *_ in each.graphs)
        graphs = []
        outputs: list[torch.Tensor] = []
        for piece in divide(own.whole, self._piece_tokens.most):
            held += piece.padded_tokens
            trains = trains and held <= self._most_graphs * max(self._piece_tokens.most, piece.padded_tokens)
            with torch.set_grad_enabled(trains):
                inputs, output = self._run_piece(own, piece)
            if trains:
                graphs.append((piece, inputs, output))
            outputs.append(output.detach().cpu()[:, piece.prefix if outputs else 0 :])
        own.graphs = graphs
        return torch.cat(outputs, 1)

    def backward(self, values: memoryview, slot: int, counts: bool) -> Json:
        """The input's gradient, from the output's. That of the adapter is added to the sum if it `counts`."""
        own = self._open.pop(slot)
        # Recomputed blocks must repeat their forward pass: with another adapter, a router might choose other experts.
        self._load(own.adapter if self.plan.checkpointing else self._adapter)
        compute = partial(self._backward_pieces, own, self._rows(values))
        reply = self._within_memory(compute, partial(self._shrink_pass, own))
        if counts:
            self._sum += self._result[:-1]
        return reply

    def _backward_pieces(self, own: OpenPass, output_gradient: torch.Tensor) -> Any:
        # The gradients stay apart from the sum, as a pass that runs out of memory leaves some behind.
        self._result.zero_()
        gradient = torch.zeros_like(own.inputs) if own.inputs.is_floating_point() else None
        for piece, inputs, output in self._graphs_of(own):
            incoming = piece.of(output_gradient)
            if piece.start > piece.prefix:
                incoming[:, : piece.prefix] = 0  # The prefix's output came from the first piece.
            earlier = self.adapter.backward(output, self._upload(incoming), [inputs] if inputs.requires_grad else [])
            self.adapter.add_gradient(self._result[:-1])
            if gradient is not None:
                found = earlier[0].cpu()
                gradient[:, : piece.prefix] += found[:, : piece.prefix]
                gradient[:, piece.own] = found[:, piece.prefix :]
        return gradient

    def _graphs_of(self, own: OpenPass) -> Iterator[tuple[Piece, torch.Tensor, torch.Tensor]]:
        """Takes a pass's stored graphs one by one, and then computes those of its other examples."""
        graphs, own.graphs = own.graphs, []
        start, sizes = own.whole.start, own.whole.sizes
        while graphs:
            start, sizes = graphs[0][0].own.stop, sizes[len(graphs[0][0].sizes) :]
            yield graphs.pop(0)
        for piece in divide(Piece(own.whole.prefix, start, sizes), self._piece_tokens.most) if sizes else []:
            yield piece, *self._run_piece(own, piece)

    def head(self, values: memoryview, rows: list[int], targets: list[int], weight: float, trains: bool) -> Json:
        """The activations' gradient if it `trains`, then loss and accuracy: sums over `rows`, times `weight`."""
        stream = self._rows(values)

        def measure(start: int, end: int) -> torch.Tensor:
            inputs = self._upload(stream[:, start:end]).requires_grad_(trains)
            pairs = [(row - start, target) for row, target in zip(rows, targets, strict=True) if start <= row < end]
            wanted, expected = torch.tensor(pairs, dtype=torch.long).view(-1, 2).T.contiguous().to(self._device)
            logits = self.cut.logits(inputs[0].index_select(0, wanted))
            # On a CPU, cross_entropy sums a vocabulary so coarsely that GPT-2's gradients move by 1e-4.
            loss = weight * (logits.logsumexp(1) - logits.gather(1, expected[:, None])[:, 0]).sum()
            measured = torch.stack([loss.detach(), weight * (logits.argmax(1) == expected).sum()])
            gradient = [torch.autograd.grad(loss, inputs)[0].flatten().float()] if trains else []
            return torch.cat([*gradient, measured]).cpu()

        def compute() -> torch.Tensor:
            size = min(self._head_rows.most, stream.shape[1])
            chunks = [measure(start, start + size) for start in range(0, stream.shape[1], size)]
            return torch.cat([*(each[:-2] for each in chunks), torch.stack([each[-2:] for each in chunks]).sum(0)])

        return self._within_memory(compute, partial(self._head_rows.halve, stream.shape[1]))

    def collect(self, _: memoryview) -> Json:
        """The sum of the adapter's gradients since the last call."""
        total = self._result[:-1].copy_(self._sum)
        self._sum.zero_()
        return {"values": total}

    def _load(self, adapter: torch.Tensor | None) -> None:
        if adapter is not None and adapter is not self._loaded:
            self.parameters.copy_(adapter)
            self.adapter.refresh()
            self._loaded = adapter

    def _run_piece(self, own: OpenPass, piece: Piece) -> tuple[torch.Tensor, torch.Tensor]:
        """Returns a piece's input on the device, and its output.

        As in the unsplit model, each example becomes a row that ends in padding. So no family needs a mask.
        """
        given = piece.of(own.inputs)
        inputs = self._upload(given).requires_grad_() if given.is_floating_point() else given.to(self._device)
        if len(piece.sizes) < 2:
            return inputs, self.cut.run_blocks(inputs)
        spread, packed = piece.indices()
        into, back = torch.tensor(spread + packed, device=self._device).split([len(spread), len(packed)])
        output = self.cut.run_blocks(inputs[0].index_select(0, into).unflatten(0, (len(piece.sizes), -1)))
        return inputs, output.flatten(0, 1).index_select(0, back)[None]

    def _rows(self, values: memoryview) -> torch.Tensor:
        return torch.frombuffer(values, dtype=torch.float32).view(1, -1, self.cut.width)

    def _upload(self, rows: torch.Tensor) -> torch.Tensor:
        return rows.to(self._device, self.plan.dtype, copy=True)

    def _shrink_pass(self, own: OpenPass) -> bool:
        """Halves the pieces down to one example, then recomputes each block, and at last stores no graph at all."""
        several = [each for each in divide(own.whole, self._piece_tokens.most) if len(each.sizes) > 1]
        if several:
            return self._piece_tokens.halve(max(each.padded_tokens for each in several))
        if self._shrink():
            return True
        stored_any, self._most_graphs = self._most_graphs > 0, 0
        return stored_any

    def _drop_recomputable(self) -> bool:
        had_any = any(each.graphs for each in self._open.values())
        for each in self._open.values():
            each.graphs = []
        return had_any
