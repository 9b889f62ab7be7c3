"""A model that is cut to the blocks of one pipeline stage.

A stage runs the model's own `forward`. Activations take the place of its first block's input, and the pass ends after
its last block. So multipliers, positions, masks and soft-capping are what transformers makes them, in every family.
"""

from functools import partial
from typing import Any, NoReturn

import torch

from . import Json
from .architecture import skeleton
from .dataflow import Blocks, cannot_split, drop_towers, stream_in, trace_blocks, with_stream


class AbsentBlock(torch.nn.Module):
    """Keeps the other blocks at their indices, on which names, windows and rotary embeddings depend."""

    def __init__(self, block: torch.nn.Module, extras: int | None) -> None:
        super().__init__()
        self.__dict__["_block"] = block  # As a submodule, it would be loaded.
        self._extras = extras

    def __getattr__(self, name: str) -> Any:
        """Models ask a block, for example, which mask it needs."""
        return super().__getattr__(name) if name.startswith("_") else getattr(self._block, name)

    def forward(self, *args: Any, **kwargs: Any) -> Any:
        stream = stream_in(args, kwargs)
        return stream if self._extras is None else (stream, *[None] * self._extras)


def trace_cut(config: Json, starts: list[int]) -> Blocks:
    """Refuses a model that cannot be cut at the blocks `starts`, or between its last block and its head."""

    def run_head(model: Any, traced: Blocks) -> torch.Tensor:
        ignore_router_logits(model)
        model.traced_blocks = traced
        return Cut(model).logits(torch.zeros(2, traced.width))

    return trace_blocks(config, starts, run_head)


def ignore_router_logits(model: Any) -> None:
    """Keeps the head from computing a balancing loss of no blocks."""
    if getattr(text := model.config.get_text_config(), "output_router_logits", False):
        text.output_router_logits = False


def stage_skeleton(config: Json, blocks: list[int]) -> tuple[Any, Json]:
    """A model of a class that has only these blocks, and zeros for the other weights, which a later stage lacks."""
    traced, whole = trace_cut(config, [blocks[0], blocks[-1] + 1]), skeleton(config)
    family, is_first = type(whole), 0 in blocks
    ignore_router_logits(whole)

    def initialize(self: Any, config: Any) -> None:
        family.__init__(self, config)
        drop_towers(self, traced.name)
        layers = self.get_submodule(traced.name)
        for index in set(range(len(layers))) - set(blocks):
            layers[index] = AbsentBlock(layers[index], traced.extras[index])
        if not is_first:
            keep_one_token(self)

    # from_pretrained builds the model itself, and looks up a class's abilities by its name and module.
    members = {"__init__": initialize, "__module__": family.__module__, "traced_blocks": traced}
    with torch.device("meta"):
        empty = type(family.__name__, (family,), members)(whole.config)
    lacking = {} if is_first else empty.state_dict()
    outside = {name: each for name, each in lacking.items() if not name.startswith(f"{traced.name}.")}
    return empty, {name: torch.zeros(each.shape, dtype=each.dtype) for name, each in outside.items()}


def keep_one_token(model: Any) -> None:
    """A later stage looks up only token 0, for a result that it discards, and never reaches the head."""
    table = model.get_input_embeddings()
    table.padding_idx = None
    for module in table, model.get_output_embeddings():
        module.weight = torch.nn.Parameter(module.weight[:1])


class Reached(Exception):
    """Ends a pass with the output of the stage's last block."""


class Cut:
    """Computes the parts of a model that was loaded from a `stage_skeleton`."""

    def __init__(self, base: Any) -> None:
        traced = base.traced_blocks
        self.width: int = traced.width
        self._base, self._layers = base, base.get_submodule(traced.name)
        self._own = [block for block in self._layers if not isinstance(block, AbsentBlock)]
        self._absent = {str(i): AbsentBlock(block, traced.extras[i]) for i, block in enumerate(self._layers)}

    def run_blocks(self, inputs: torch.Tensor, **options: Any) -> torch.Tensor:
        """The last block's output, for tokens [batch, length] or activations [batch, length, width].

        The `options`, such as `position_ids` and `attention_mask`, go to the model's own `forward`.
        """
        stream = inputs if inputs.is_floating_point() else None
        tokens = inputs if stream is None else inputs.new_zeros(inputs.shape[:2], dtype=torch.long)
        with (
            self._own[0].register_forward_pre_hook(partial(feed, stream), with_kwargs=True),
            self._own[-1].register_forward_hook(stop),
        ):
            try:
                self._base(input_ids=tokens, **{"use_cache": False} | options)
            except Reached as reached:
                output: torch.Tensor = reached.args[0]
        return output.flatten(2)

    def require_causal(self) -> None:
        """Refuses blocks in which a token reads later ones. Padding and shared prompts would change their results."""
        weight = next(self._own[0].parameters())
        stream, direction = torch.randn(2, 1, 4, self.width, generator=torch.Generator().manual_seed(0))
        inputs = stream.to(weight.device).requires_grad_()
        with torch.enable_grad():
            earlier = (self.run_blocks(inputs) * direction.to(weight.device))[:, :-1].sum()
        gradient = torch.autograd.grad(earlier, inputs)[0].cpu()
        # A mask makes this gradient exactly zero, in any precision.
        if gradient[:, -1].norm() > 1e-6 * gradient.norm():
            reason = "it is not causal: its tokens attend to later ones"
            raise cannot_split(self._base.config.model_type, reason, "Choose another base")

    def logits(self, rows: torch.Tensor) -> torch.Tensor:
        """The float32 logits [rows, vocabulary] for outputs [rows, width] of the model's last block."""
        if len(rows) == 0:  # Models cannot reshape an empty batch.
            return self.logits(rows.sum(0, keepdim=True))[:0]
        # Each row is a sequence of its own, so any number of them fits the model's positions.
        tokens = rows.new_zeros((len(rows), 1), dtype=torch.long)
        last = self._absent[str(len(self._absent) - 1)]
        own, self._layers._modules = self._layers._modules, self._absent
        try:
            with last.register_forward_pre_hook(partial(feed, rows), with_kwargs=True):
                # With a cache, which stays empty, transformers does not wait for the device to look for packing.
                logits: torch.Tensor = self._base(input_ids=tokens, use_cache=True, return_dict=True).logits
        finally:
            self._layers._modules = own
        return logits[:, 0].float()


def feed(stream: torch.Tensor | None, _: Any, args: tuple[Any, ...], kwargs: Json) -> Any:
    given = stream_in(args, kwargs)
    return None if stream is None else with_stream(stream.reshape(given.shape).to(given.dtype), args, kwargs)


def stop(_: Any, __: Any, output: Any) -> NoReturn:
    raise Reached(output[0] if isinstance(output, tuple | list) else output)
