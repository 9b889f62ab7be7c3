"""Decides how the blocks of a base run: as they are, compiled, or again in the backward pass."""

from collections.abc import Callable
from functools import partial
from typing import Any

import torch
from torch.fx.experimental import _config as shapes_config
from torch.utils.checkpoint import checkpoint

from .architecture import linear_layers
from .device import Plan


class Blocks:
    def __init__(self, base: Any, plan: Plan) -> None:
        self.are_compiled = False
        """Whether training runs them through `torch.compile`. Equal blocks share their code, for any length."""
        self._plan = plan
        self._compiled: dict[str, Callable[..., Any]] = {}
        # transformers' own checkpointing needs training mode, whose dropout would change the loss.
        for index, name in enumerate(dict.fromkeys(layer["block"] for layer in linear_layers(base))):
            block = base.get_submodule(name)
            # The first block's input needs no gradient, so that block would be compiled separately.
            block.forward = partial(self._run, name if index else None, block.forward)

    def _run(self, name: str | None, forward: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if not torch.is_grad_enabled():
            return forward(*args, **kwargs)
        if self.are_compiled and name:
            forward = partial(self._run_compiled, name, forward)
        if self._plan.checkpointing:
            # Nothing is random, and a CUDA graph could not restore a generator.
            return checkpoint(partial(forward, **kwargs), *args, use_reentrant=False, preserve_rng_state=False)
        return forward(*args, **kwargs)

    def _run_compiled(self, name: str, forward: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Only a block's first call may stall the run by compiling. Inputs that do not fit its code run uncompiled."""
        if name in self._compiled:
            with torch.compiler.set_stance("eager_on_recompile"):
                return self._compiled[name](*args, **kwargs)
        self._compiled[name] = torch.compile(forward, dynamic=True)
        # Otherwise a length that happens to equal another size, such as the width, would have to stay equal to it.
        with shapes_config.patch(use_duck_shape=False):  # type: ignore[attr-defined]
            return self._compiled[name](*args, **kwargs)
