"""One pipeline stage of a base: some of its blocks and, in the first stage, the embedding and the head."""

from typing import Any

import torch

from . import Json, Refusal
from .architecture import skeleton
from .device import Plan
from .model import AdaptedModel

FAMILIES = {"gpt2": ("h", "ln_f")} | dict.fromkeys(
    ("gemma3_text", "llama", "mistral", "olmo2", "phi3", "qwen2", "qwen3", "smollm3"), ("layers", "norm")
)
"""The names of blocks and final norm. In other families, more than the residual stream may pass between blocks."""


class AbsentBlock(torch.nn.Module):
    """Keeps the other blocks at their indices, on which names, windows and rotary embeddings depend."""

    def forward(self, hidden_states: torch.Tensor, *_: Any, **__: Any) -> torch.Tensor:
        return hidden_states


def stage_skeleton(config: Json, blocks: list[int]) -> tuple[Any, Json]:
    """A model of a class that has only these blocks, and zeros for the embeddings that a later stage lacks."""
    if (kind := config.get("model_type")) not in FAMILIES:
        raise Refusal("USAGE", f"The architecture {kind} cannot be split into stages")
    is_first = 0 in blocks
    whole = skeleton(config if is_first else {**config, "vocab_size": 1, "tie_word_embeddings": True})
    family = type(whole)

    def initialize(self: Any, config: Any) -> None:
        family.__init__(self, config)
        layers = self.base_model.get_submodule(FAMILIES[kind][0])
        for index in set(range(len(layers))) - set(blocks):
            layers[index] = AbsentBlock()
        if not is_first:
            self.base_model.set_submodule(FAMILIES[kind][1], torch.nn.Identity())

    # from_pretrained builds the model itself, and looks up a class's abilities by its name and module.
    cut = type(family.__name__, (family,), {"__init__": initialize, "__module__": family.__module__})
    with torch.device("meta"):
        empty = cut(whole.config)
    tables = [(name, each) for name, each in empty.named_modules() if isinstance(each, torch.nn.Embedding)]
    return empty, {} if is_first else {f"{name}.weight": torch.zeros(each.weight.shape) for name, each in tables}


class AdaptedStage(AdaptedModel):
    """A micro-batch is one sequence, which has a `slot` between its passes. Gradients add up on the device."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None) -> None:
        super().__init__(base, plan, lora)
        name = FAMILIES[base.config.model_type][1]
        self._norm = base.base_model.get_submodule(name)
        base.base_model.set_submodule(name, torch.nn.Identity())
        self._inputs: dict[int, torch.Tensor] = {}
        self._outputs: dict[int, torch.Tensor] = {}
        self._sum = torch.zeros_like(self.parameters)

    def forward(self, values: memoryview, slot: int, trains: bool, tokens: list[int] | None = None) -> Json:
        """The last block's output, for `tokens` or the activations in `values`."""
        self._outputs.pop(slot, None)  # of a micro-batch that was given up

        def compute() -> torch.Tensor:
            inputs = torch.tensor([tokens], device=self._device) if tokens else self._upload(values).requires_grad_()
            with torch.set_grad_enabled(trains):
                output = self._run_blocks(inputs)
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
            output = self._outputs.pop(slot) if slot in self._outputs else self._run_blocks(inputs)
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
            logits = self.base.get_output_embeddings()(self._norm(inputs[0].index_select(0, wanted))).float()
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
        stream = torch.frombuffer(values, dtype=torch.float32).view(1, -1, self.base.config.hidden_size)
        return stream.to(self._device, self.plan.dtype, copy=True)

    def _run_blocks(self, inputs: torch.Tensor) -> torch.Tensor:
        given = {"inputs_embeds" if inputs.is_floating_point() else "input_ids": inputs}
        output: torch.Tensor = self.base.base_model(**given, use_cache=False, return_dict=True).last_hidden_state
        return output

    def _free_memory(self) -> None:
        self._outputs.clear()  # `backward` computes them again
        super()._free_memory()
