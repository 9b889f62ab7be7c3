"""A model that is cut to the blocks of one pipeline stage."""

from typing import Any

import torch

from . import Json, Refusal
from .architecture import skeleton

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


class Cut:
    """Computes the parts of a model that was loaded from a `stage_skeleton`."""

    def __init__(self, base: Any) -> None:
        self._base = base
        name = FAMILIES[base.config.model_type][1]
        self._norm = base.base_model.get_submodule(name)
        base.base_model.set_submodule(name, torch.nn.Identity())
        self.width: int = base.config.hidden_size

    def run_blocks(self, inputs: torch.Tensor, **options: Any) -> torch.Tensor:
        """The last block's output, for tokens [batch, length] or activations [batch, length, width].

        The `options`, such as `position_ids` and `attention_mask`, go to the model's own `forward`.
        """
        given = {"inputs_embeds" if inputs.is_floating_point() else "input_ids": inputs, "use_cache": False}
        output: torch.Tensor = self._base.base_model(**given | options, return_dict=True).last_hidden_state
        return output

    def logits(self, rows: torch.Tensor) -> torch.Tensor:
        """The float32 logits [rows, vocabulary] for outputs [rows, width] of the model's last block."""
        logits: torch.Tensor = self._base.get_output_embeddings()(self._norm(rows)).float()
        return logits
