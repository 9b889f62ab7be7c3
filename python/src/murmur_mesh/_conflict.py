"""Measures whether the other sites teach the model the opposite of this site's data: docs/mistakes.md."""

from collections.abc import Iterator
from contextlib import contextmanager

import torch
from torch import Tensor, nn
from torch.nn.modules.module import register_module_forward_hook
from torch.utils.hooks import RemovableHandle

from ._model import Entry
from ._sharding import is_a, is_sharded

# A measurement takes at least so many steps and examples, and of each step at most `ROWS` examples.
STEPS, EXAMPLES, ROWS = 16, 384, 64
# After the first measurements, steps between two. Hooks slow a small model down.
FIRST_MEASUREMENTS, PAUSE = 12, 200
# A step keeps this share of the other sites' earlier changes.
DECAY = 0.97
# Steps before a measurement in which those changes are followed, at the cost of a copy of the last layer each.
REMEMBERED = 64
MOST_OUTPUTS = 4096


class Conflict:
    """For models that end in a trained linear layer, under any loss. For one rank; one number leaves the loop."""

    def __init__(self, model: nn.Module, entries: list[Entry]) -> None:
        self._trained = {entry.get() for entry in entries if entry.role == "trained"}
        is_compiled = any(is_a(each, "OptimizedModule") or each._compiled_call_impl for each in model.modules())
        self._layers = {id(each) for each in model.modules() if each._parameters and entries and not is_compiled}
        self._last: nn.Module | None = None
        self._head: nn.Linear | None = None
        self._foreign = torch.zeros(0)
        """What the swarm has lately added to the head's weights."""
        self._batch: tuple[Tensor, Tensor] | None = None
        self._rows: list[Tensor] = []
        self._measurements = self._pause = 0
        self._hook: RemovableHandle | None = None

    @contextmanager
    def following(self, *, gradient: bool = False) -> Iterator[None]:
        """Surrounds whatever lets the swarm change the weights, or their gradient."""
        value = None if self._head is None else self._head.weight.grad if gradient else self._head.weight.detach()
        if value is None or self._pause > REMEMBERED:
            yield
            return
        before = value.clone()
        yield
        with torch.inference_mode():  # allows changes in place, in whichever mode the tensors were made
            self._foreign = self._foreign.to(value.device).add_(before.sub_(value), alpha=1 if gradient else -1)

    def forget(self) -> None:
        self._foreign, self._batch, self._rows = torch.zeros_like(self._foreign), None, []

    def take(self, *, has_partners: bool) -> float | None:
        """Called after every step. Returns a measurement when one is complete."""
        self.close()
        if self._head is None and self._last is not None:
            self._choose(self._last)
        if self._batch:
            (inputs, errors), self._batch = self._batch, None
            shifts = inputs.float() @ self._foreign.to(inputs.device).T
            self._rows.append(torch.stack([errors.float(), shifts.float()]))
        with torch.inference_mode():
            self._foreign.mul_(DECAY)
        self._pause -= 1
        if self._layers and has_partners and self._pause <= 0:
            # Unlike a hook on the layer, this one is not copied, pickled or scripted with the model.
            self._hook = register_module_forward_hook(self._on_forward)
        if len(self._rows) < STEPS or sum(rows.shape[1] for rows in self._rows) < EXAMPLES:
            return None
        rows, self._rows = torch.cat(self._rows, 1).cpu().double(), []
        self._measurements += 1
        self._pause = PAUSE if self._measurements >= FIRST_MEASUREMENTS else 0
        return _conflict(*rows)

    def close(self) -> None:
        if self._hook:
            self._hook.remove()

    def _choose(self, last: nn.Module) -> None:
        self._last, self._layers = None, set()
        if type(last) is not nn.Linear or last.weight not in self._trained or is_sharded(last.weight):
            return
        if last.out_features <= MOST_OUTPUTS:
            self._head, self._layers = last, {id(last)}
            self._foreign = torch.zeros_like(last.weight, dtype=torch.float32)

    def _on_forward(self, module: nn.Module, inputs: tuple[Tensor, ...], output: object) -> None:
        if torch.compiler.is_compiling() or id(module) not in self._layers:
            return
        if not (type(output) is Tensor and output.requires_grad and output.numel() > 0 and inputs):
            return
        if self._head is None:
            # A container with a parameter of its own returns after its layers.
            self._last = self._last if module._modules else module
            return
        features = _some_rows(inputs[0])

        def on_gradient(errors: Tensor | None) -> None:
            self._batch = None if errors is None else (features, _some_rows(errors))

        output.register_hook(on_gradient)


def _some_rows(values: Tensor) -> Tensor:
    rows = values.detach().reshape(-1, values.shape[-1])
    return rows[:: -(-len(rows) // ROWS)].clone()


def _conflict(errors: Tensor, shifts: Tensor) -> float:
    """For each example: the loss's gradient by the outputs, and how far the other sites have moved those.

    Their product is the harm to that example, and the result is near 1 if all examples are harmed alike. Sites with
    other classes move all outputs the same way, so means do not count, and errors that lean one way count against it.
    """
    is_scored = errors.any(1)
    errors, shifts = errors[is_scored], shifts[is_scored]
    harm = ((errors - errors.mean(0)) * (shifts - shifts.mean(0))).sum(1)
    lean = errors.mean(0).abs().sum() / errors.abs().mean(0).sum()
    return float((harm.mean() / harm.square().mean().sqrt() - lean).clamp(min=-1))
