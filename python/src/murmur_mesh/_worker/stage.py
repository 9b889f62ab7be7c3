"""One pipeline stage of a base: some of its blocks and, in the first stage, the embedding and the head."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import torch

from . import Json
from .cut import Cut
from .device import Plan
from .model import AdaptedModel


@dataclass
class OpenPass:
    """A micro-batch between its forward and its backward pass."""

    inputs: torch.Tensor
    run: Callable[[], torch.Tensor]
    adapter: torch.Tensor | None
    output: torch.Tensor | None = None


class AdaptedStage(AdaptedModel):
    """A micro-batch is a row of packed examples, with a `slot` between its passes. Gradients add up on the device."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None) -> None:
        super().__init__(base, plan, lora)
        self.cut = Cut(base)
        self._open: dict[int, OpenPass] = {}
        self._sum = torch.zeros_like(self.parameters)
        self._adapter: torch.Tensor | None = None
        self._predicted: torch.Tensor | None = None
        self._loaded: torch.Tensor | None = None

    def set_adapter(self, values: memoryview, predicted: bool = False) -> None:
        """A `predicted` adapter serves only the forward passes that ask for it."""
        adapter = torch.frombuffer(values, dtype=torch.float32).to(self._device, copy=True)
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

        def compute() -> torch.Tensor:
            inputs = torch.tensor([tokens], device=self._device) if tokens else self._upload(values).requires_grad_()
            run = partial(self._run_packed, inputs, prefix, sizes)
            with torch.set_grad_enabled(trains):
                output = run()
            if trains:
                self._open[slot] = OpenPass(inputs, run, self._loaded, output)
            return output.detach()

        return self._within_memory(compute)

    def backward(self, values: memoryview, slot: int, counts: bool) -> Json:
        """The input's gradient, from the output's. That of the adapter is added to the sum if it `counts`."""
        own = self._open.pop(slot)
        # Recomputed blocks must repeat their forward pass: with another adapter, a router might choose other experts.
        self._load(own.adapter if self.plan.checkpointing else self._adapter)

        def compute() -> Any:
            # Apart from the sum, as a pass that runs out of memory leaves some gradients behind.
            self._result.zero_()
            output, own.output, own.inputs.grad = own.output, None, None
            torch.autograd.backward(own.run() if output is None else output, self._upload(values))
            if counts:
                self._sum += self._result[:-1]
            return own.inputs.grad

        return self._within_memory(compute)

    def head(self, values: memoryview, rows: list[int], targets: list[int], weight: float, trains: bool) -> Json:
        """The activations' gradient if it `trains`, then loss and accuracy: sums over `rows`, times `weight`."""

        def compute() -> torch.Tensor:
            inputs = self._upload(values).requires_grad_(trains)
            wanted, expected = torch.tensor([rows, targets], dtype=torch.long, device=self._device)
            logits = self.cut.logits(inputs[0].index_select(0, wanted))
            # On a CPU, cross_entropy sums a vocabulary so coarsely that GPT-2's gradients move by 1e-4.
            loss = weight * (logits.logsumexp(1) - logits.gather(1, expected[:, None])[:, 0]).sum()
            measured = torch.stack([loss.detach(), weight * (logits.argmax(1) == expected).sum()])
            return torch.cat([torch.autograd.grad(loss, inputs)[0].flatten().float(), measured]) if trains else measured

        return self._within_memory(compute)

    def collect(self, _: memoryview) -> Json:
        """The sum of the adapter's gradients since the last call."""
        total = self._result[:-1].copy_(self._sum)
        self._sum.zero_()
        return {"values": total}

    def _load(self, adapter: torch.Tensor | None) -> None:
        if adapter is not None and adapter is not self._loaded:
            self.parameters.copy_(adapter)
            self._loaded = adapter

    def _run_packed(self, inputs: torch.Tensor, prefix: int, sizes: Sequence[int]) -> torch.Tensor:
        """As in the unsplit model, each example becomes a row that ends in padding. So no family needs a mask."""
        if len(sizes) < 2:
            return self.cut.run_blocks(inputs)
        length = prefix + max(sizes)
        spread: list[int] = []
        packed = list(range(prefix))
        for size in sizes:
            start = len(spread) + prefix
            spread += [*range(prefix), *range(len(packed), len(packed) + size), *[0] * (length - prefix - size)]
            packed += range(start, start + size)
        into, back = torch.tensor(spread + packed, device=self._device).split([len(spread), len(packed)])
        output = self.cut.run_blocks(inputs[0].index_select(0, into).unflatten(0, (len(sizes), length)))
        return output.flatten(0, 1).index_select(0, back)[None]

    def _upload(self, values: memoryview) -> torch.Tensor:
        """Copies on the CPU too, as the next request overwrites `values`."""
        stream = torch.frombuffer(values, dtype=torch.float32).view(1, -1, self.cut.width)
        return stream.to(self._device, self.plan.dtype, copy=True)

    def _free_memory(self) -> None:
        for each in self._open.values():
            each.output = None  # `backward` computes it again
        super()._free_memory()
