"""One pass of a whole base over some examples, packed wherever the architecture allows that."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cached_property, partial
from typing import Any

import torch
from torch import Tensor
from torch.nn.functional import cross_entropy

from . import Json
from .adapter import Adapter
from .batch_layout import PACKED_TOKENS, Inputs, Pass, micro_batches, trained_tokens
from .device import CPU, Plan, is_out_of_memory
from .logits import Logits
from .packed_attention import HAS_VARLEN, Kernel, PackedAttention, unpacked
from .rehearsal import TOLERANCES, Outcome, Rehearsal, centred, log_failure, observe, relative_difference

PROBE_SIZES = 9, 4, 6
"""The tokens of the examples on which packing is tried. In short ones, anything that crosses a bound weighs much."""

COMPARED_TOKENS = 64
"""So many tokens at the end of a long row show whether their place in it matters."""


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
        self._proven = 0, 0
        """The tokens of the longest row, and of the longest example in it, for which packing has been proven."""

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
        examples = self.drawn(PROBE_SIZES)
        padded = self._probe(examples, None)
        for attention in (PackedAttention(self._base, kernel) for kernel in kernels):
            try:
                if (
                    self._keeps_apart(examples, attention)
                    and Rehearsal(padded, self._probe(examples, attention)).is_same
                ):
                    return attention
                log_failure("packed", f"under `{attention.kernel}`, examples do not come out as padded ones do")
            except Exception as error:  # This model, precision or device does not take the kernel.
                if is_out_of_memory(error):
                    raise
                log_failure("packed", error)
        return None

    def can_pack(self, examples: list[Json]) -> bool:
        """Proves packing for a row of these examples, unless a longer one has. A failure ends packing for good.

        Some layers use a token's place in the row, or choose among the row's tokens, only beyond some length.
        """
        sizes, (row, longest) = [len(each["tokens"]) - 1 for each in examples], self._proven
        attention = self.possible_attention
        # Under `separate`, a single example is computed just as it is without packing.
        is_plain = not attention or (attention.kernel == "separate" and len(examples) == 1)
        if attention and not is_plain and (sum(sizes) > row or max(sizes) > longest):
            # Rounding up keeps the proofs of a run few, and their cost in proportion to its rows.
            most = max(self._plan.tokens, *sizes)
            row = max(row, min(1 << (sum(sizes) - 1).bit_length(), max(PACKED_TOKENS, most)))
            longest = max(longest, min(most, row))
            if self._ends_as_alone(row, longest, attention):
                self._proven = row, longest
            else:
                self.possible_attention = None
        return bool(self.possible_attention)

    def of(self, examples: list[Json], most: int, budget: int | None = None) -> Iterator[Pass]:
        """Divides examples into passes of at `most` so many. See `micro_batches` for the `budget`."""
        is_packed = self.packs and all(map(self.can_pack, micro_batches(examples, most, True, budget)))
        return (self._pass(each, self.attention) for each in micro_batches(examples, most, is_packed, budget))

    def drawn(self, sizes: Iterable[int]) -> list[Json]:
        """Examples of random tokens, which are the same in every run."""
        generator, vocabulary = torch.Generator().manual_seed(0), len(self._base.get_input_embeddings().weight)
        rows = [torch.randint(vocabulary, (size,), generator=generator).tolist() for size in sizes]
        return [{"tokens": row, "trained": [True] * len(row)} for row in rows]

    def train(self, inputs: Inputs) -> None:
        self._train(inputs, self.attention)

    def row_gradients(self, examples: list[Json]) -> Tensor:
        """Trains on padded examples, and returns the gradient of each one's summed loss as a row of its own."""
        self.weight.fill_(1)
        inputs = Pass(examples, False).upload(self._plan.device.kind)
        with self._adapter.by_row(len(examples)) as backward, self._forward(inputs, None) as forward:
            gradient = self._head_gradient(forward, inputs)
            return backward(forward.hidden, gradient)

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
        with attention.over(inputs) if attention else unpacked() as packing:
            yield Logits(self._base, inputs.wanted, input_ids=inputs.tokens, use_cache=False, **packing)

    def _train(self, inputs: Inputs, attention: PackedAttention | None) -> None:
        with self._forward(inputs, attention) as forward:
            gradient = self._head_gradient(forward, inputs)
            self._adapter.backward(forward.hidden, gradient)

    def _head_gradient(self, forward: Logits, inputs: Inputs) -> Tensor:
        """Computes `loss`, and returns the gradient of the head's input."""
        losses, gradients = [], []
        for place, rows, logits in forward.chunks():
            loss = cross_entropy(logits, inputs.targets[place], reduction="sum")
            gradients.append(torch.autograd.grad(loss, rows, self.weight)[0])
            losses.append(loss.detach())
        torch.sum(torch.stack(losses), 0, out=self.loss)
        return torch.cat(gradients)

    def _probe(self, examples: list[Json], attention: PackedAttention | None) -> Outcome:
        self.weight.fill_(1 / trained_tokens(examples))
        return self.observe(
            partial(self._train, self._pass(examples, attention).upload(self._plan.device.kind), attention)
        )

    @torch.no_grad()
    def _ends_as_alone(self, row: int, longest: int, attention: PackedAttention) -> bool:
        """Whether an example of `longest` tokens comes out at the end of such a `row` as in a pass of its own."""
        count, rest = divmod(max(row - longest, PROBE_SIZES[0]), longest)
        examples = self.drawn(size + 1 for size in [rest, *[longest] * (count + 1)] if size)
        for each in examples:
            each["trained"] = [
                each is examples[-1] and i > longest - COMPARED_TOKENS for i in range(len(each["tokens"]))
            ]

        def logits(some: list[Json], way: PackedAttention | None) -> Tensor:
            own = self._pass(some, way)
            with self._forward(own.upload(self._plan.device.kind), way) as forward:
                found = next(forward.chunks())[2][: own.scored]
            return centred(found)

        alone = logits(examples[-1:], None)
        try:
            difference = relative_difference(logits(examples, attention), alone)
        except Exception as error:
            if is_out_of_memory(error):
                raise
            log_failure("packed", error)
            return False
        if not (is_same := difference <= TOLERANCES[self._plan.dtype]):
            log_failure("packed", f"at the end of a row of {row} tokens, the logits differ by {difference:.0e}")
        return is_same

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
