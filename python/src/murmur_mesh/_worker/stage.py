"""One pipeline stage of a base: some of its blocks and, in the first stage, the embedding and the head."""

from typing import Any

import torch

from . import Json
from .cut import Cut
from .device import Plan
from .model import AdaptedModel


class AdaptedStage(AdaptedModel):
    """A micro-batch is one sequence, which has a `slot` between its passes. Gradients add up on the device."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None) -> None:
        super().__init__(base, plan, lora)
        self.cut = Cut(base)
        self._inputs: dict[int, torch.Tensor] = {}
        self._outputs: dict[int, torch.Tensor] = {}
        self._sum = torch.zeros_like(self.parameters)

    def forward(self, values: memoryview, slot: int, trains: bool, tokens: list[int] | None = None) -> Json:
        """The last block's output, for `tokens` or the activations in `values`."""
        self._outputs.pop(slot, None)  # of a micro-batch that was given up

        def compute() -> torch.Tensor:
            inputs = torch.tensor([tokens], device=self._device) if tokens else self._upload(values).requires_grad_()
            with torch.set_grad_enabled(trains):
                output = self.cut.run_blocks(inputs)
            if trains:
                self._inputs[slot], self._outputs[slot] = inputs, output
            return output.detach()

        return self._within_memory(compute)

    def backward(self, values: memoryview, slot: int, counts: bool) -> Json:
        """The input's gradient, from the output's. That of the adapter is added to the sum if it `counts`."""
        inputs = self._inputs.pop(slot)

        def compute() -> Any:
            # Apart from the sum, as a pass that runs out of memory leaves some gradients behind.
            self._result.zero_()
            inputs.grad = None
            output = self._outputs.pop(slot) if slot in self._outputs else self.cut.run_blocks(inputs)
            torch.autograd.backward(output, self._upload(values))
            if counts:
                self._sum += self._result[:-1]
            return inputs.grad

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

    def _upload(self, values: memoryview) -> torch.Tensor:
        """Copies on the CPU too, as the next request overwrites `values`."""
        stream = torch.frombuffer(values, dtype=torch.float32).view(1, -1, self.cut.width)
        return stream.to(self._device, self.plan.dtype, copy=True)

    def _free_memory(self) -> None:
        self._outputs.clear()  # `backward` computes them again
        super()._free_memory()
