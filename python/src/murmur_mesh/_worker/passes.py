"""One pass of a whole base over some examples, packed wherever the architecture allows that."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import cached_property, partial
from typing import Any

import torch
from torch import Tensor
from torch.nn.functional import cross_entropy

from . import Json
from .adapter import Adapter
from .batch_layout import Inputs, Pass, micro_batches, trained_tokens
from .device import CPU, Plan, is_out_of_memory
from .logits import Logits
from .packed_attention import HAS_VARLEN, Kernel, PackedAttention
from .rehearsal import Outcome, Rehearsal, observe

PROBE_SIZES = 9, 4, 6
"""The tokens of the examples on which packing is tried. In short ones, anything that crosses a bound weighs much."""


class Passes:
    """A training pass leaves its results in `loss` and the adapter's `pass_gradient`, and so does its replay."""

    def __init__(self, base: Any, plan: Plan, adapter: Adapter) -> None:
        self._base, self._plan, self._adapter = base, plan, adapter
        self.packs = plan.device == CPU
        """Whether examples are packed if the architecture allows it. On a GPU, a rehearsal decides that."""
        self.loss = torch.zeros((), device=plan.device.kind)
        """The sum of the trained tokens' losses."""
        self.weight = torch.ones_like(self.loss)
        """The factor on that sum, of which the gradient is taken."""

    @property
    def attention(self) -> PackedAttention | None:
        return self.possible_attention if self.packs else None

    @cached_property
    def possible_attention(self) -> PackedAttention | None:
        """The first kernel under which packed examples come out as padded ones do. Recurrent layers allow none."""
        plan = self._plan
        kernels: list[Kernel] = ["separate"]
        if plan.device.has_graphs:
            kernels = ["varlen", "masked"] if HAS_VARLEN and plan.device.fuses_attention else ["masked"]
        if not plan.rows:
            return None
        generator, vocabulary = torch.Generator().manual_seed(0), len(self._base.get_input_embeddings().weight)
        rows = [torch.randint(vocabulary, (size,), generator=generator).tolist() for size in PROBE_SIZES]
        examples = [{"tokens": row, "trained": [True] * len(row)} for row in rows]
        padded = self._probe(examples, None)
        for attention in (PackedAttention(self._base, kernel) for kernel in kernels):
            try:
                if (
                    self._keeps_apart(examples, attention)
                    and Rehearsal(padded, self._probe(examples, attention)).is_same
                ):
                    return attention
            except Exception as error:  # This model, precision or device does not take the kernel.
                if is_out_of_memory(error):
                    raise
        return None

    def of(self, examples: list[Json], most: int) -> Iterator[Pass]:
        """Divides examples into passes of at `most` so many."""
        return (self._pass(each, self.attention) for each in micro_batches(examples, most, bool(self.attention)))

    def train(self, inputs: Inputs) -> None:
        self._train(inputs, self.attention)

    def observe(self, compute: Callable[[], object]) -> Outcome:
        return observe(compute, self.loss, self._adapter.pass_gradient)

    def restore(self, outcome: Outcome) -> None:
        self.loss.fill_(outcome.loss)
        self._adapter.pass_gradient.copy_(outcome.gradient)

    @torch.no_grad()
    def predict(self, own: Pass) -> Iterator[tuple[Tensor, Tensor]]:
        """Yields the logits and the targets of a pass's trained tokens, in chunks."""
        inputs = own.upload(self._plan.device.kind)
        with self._forward(inputs, self.attention) as forward:
            for place, _, logits in forward.chunks():
                if len(targets := inputs.targets[: own.scored][place]):
                    yield logits[: len(targets)], targets

    def _pass(self, examples: list[Json], attention: PackedAttention | None) -> Pass:
        return Pass(examples, bool(attention), self._plan.tokens if self._plan.device.has_graphs else None)

    @contextmanager
    def _forward(self, inputs: Inputs, attention: PackedAttention | None) -> Iterator[Logits]:
        with ExitStack() as stack:
            packing = stack.enter_context(attention.over(inputs)) if attention else {}
            yield Logits(self._base, inputs.wanted, input_ids=inputs.tokens, use_cache=False, **packing)

    def _train(self, inputs: Inputs, attention: PackedAttention | None) -> None:
        with self._forward(inputs, attention) as forward:
            losses, gradients = [], []
            for place, rows, logits in forward.chunks():
                loss = cross_entropy(logits, inputs.targets[place], reduction="sum")
                gradients.append(torch.autograd.grad(loss, rows, self.weight)[0])
                losses.append(loss.detach())
            self._adapter.backward(forward.hidden, torch.cat(gradients))
        torch.sum(torch.stack(losses), 0, out=self.loss)

    def _probe(self, examples: list[Json], attention: PackedAttention | None) -> Outcome:
        self.weight.fill_(1 / trained_tokens(examples))
        return self.observe(
            partial(self._train, self._pass(examples, attention).upload(self._plan.device.kind), attention)
        )

    def _keeps_apart(self, examples: list[Json], attention: PackedAttention) -> bool:
        """Whether the later examples' gradient for the first one's embeddings is zero, as it is in any precision."""
        own, embedded = self._pass(examples, attention), []

        def track(_: Any, __: Any, output: Tensor) -> Tensor:
            embedded.append(output.detach().requires_grad_())
            return embedded[-1].clone()

        with (
            self._base.get_input_embeddings().register_forward_hook(track),
            self._forward(own.upload(self._plan.device.kind), attention) as forward,
        ):
            next(forward.chunks())
            later = forward.hidden[own.sizes[0] : own.scored]
            gradient = torch.autograd.grad(later.float().sin().mean(), embedded[0])[0].cpu()
        return bool(gradient.any()) and not gradient[:, : own.sizes[0]].any()
