"""A base with LoRA, whose parameters and gradients are flat vectors in murmur's order."""

import sys
from collections.abc import Callable
from functools import partial
from itertools import groupby
from typing import Any

import torch
from torch.nn.functional import cross_entropy
from torch.nn.utils.rnn import pad_sequence
from transformers import GenerationConfig

from . import Float16Overflow, Json, Refusal
from .adapter import Adapter
from .batch_layout import PACKED_TOKENS, trained_tokens
from .blocks import Blocks
from .clipping import RowClipping
from .device import Plan, is_out_of_memory
from .logits import Logits
from .loss_scale import LossScale
from .norms import fuse_norms
from .passes import Passes
from .static_steps import Slot, Slots
from .tuning import Tuning


class AdaptedModel:
    """An example is `tokens` and, for each of them, whether it is `trained`. Tensors are returned as `values`."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None, loss_scale: Json | None = None) -> None:
        self.base, self.plan = base, plan
        self._device = plan.device.kind
        self._caches: dict[tuple[str | int | None, ...], Json | Slot] = {}
        self._slots = Slots(plan, self._extend_cache)
        self._scored_tokens = RowLimit(PACKED_TOKENS)
        self.adapters: dict[str, torch.Tensor] = {}
        self.chosen: str | None = None
        self.loss_scale = LossScale(**loss_scale or {}) if plan.dtype == torch.float16 else None
        blocks = Blocks(base, plan)
        fuse_norms(base)
        self.adapter = Adapter(base, self._device, plan.dtype, **lora or {"rank": 1, "alpha": 1, "layers": []})
        # The last value is for the loss, which JSON could not carry if it is not finite.
        self._result = torch.zeros(len(self.parameters) + 1 if plan.rows else 0, device=self._device)
        self.passes = Passes(base, plan, self.adapter)
        self.tuning = Tuning(self.passes, blocks, plan)
        self.row_clipping = RowClipping(self.passes, self.adapter, plan)
        base.eval()
        for module in base.modules():
            # In evaluation mode, bitsandbytes may repack weights for a CPU kernel that has no backward pass.
            module.training = plan.rows > 0 and type(module).__module__.startswith("bitsandbytes")

    @property
    def parameters(self) -> torch.Tensor:
        return self.adapter.parameters

    def set_adapter(self, values: memoryview) -> None:
        self.parameters.copy_(torch.frombuffer(values, dtype=torch.float32))
        self._caches.clear()

    def choose_adapter(self, name: str, values: memoryview) -> None:
        """Switches among several adapters. Only an adapter's first request has `values`."""
        if values:
            self.adapters[name] = self._stored(values)
            self._caches = {key: cache for key, cache in self._caches.items() if key[0] != name}
        if values or name != self.chosen:
            self.parameters.copy_(self.adapters[name])
            self.chosen = name

    def _stored(self, values: memoryview) -> torch.Tensor:
        """Copies an adapter to the device. If that is full, the copy stays on the host, and only loads more slowly."""
        adapter = torch.frombuffer(values, dtype=torch.float32)
        try:
            return adapter.to(self._device, copy=True)
        except (RuntimeError, MemoryError) as error:
            if not is_out_of_memory(error):
                raise
        return adapter.clone()

    def gradients(self, examples: list[Json], clip: float | None = None, steps_left: float = 0) -> Json:
        """The gradient of the mean loss of trained tokens, then that loss. `clip` sums clipped ones, for DP-SGD.

        `steps_left` says how much a faster way of computing could still save.
        """

        def scaled(some: list[Json], scale: float) -> torch.Tensor:
            self._result.zero_()
            count = trained_tokens(some)
            for own in self.passes.of(some, self.plan.rows):
                self.passes.weight.fill_(scale / count)
                self.tuning.train(own)
                self.adapter.add_gradient(self._result[:-1])
                self._result[-1:].add_(self.passes.loss, alpha=1 / count)
            return self._result

        def mean(some: list[Json]) -> torch.Tensor:
            return self.loss_scale.step(partial(scaled, some)) if self.loss_scale else scaled(some, 1)

        def clipped(limit: float) -> torch.Tensor:
            total, count = torch.zeros_like(self._result), trained_tokens(examples)
            # The sequences of one conversation carry the same `record`, and count as one example.
            records = [list(group) for _, group in groupby(examples, lambda each: each.get("record", object()))]
            if self.row_clipping.works():
                self.row_clipping.add([record[0] for record in records if len(record) == 1], limit, count, total)
                records = [record for record in records if len(record) > 1]
            for record in records:
                own = mean(record)
                total[:-1] += own[:-1] * (limit / own[:-1].norm()).clamp(max=1)
                total[-1] += own[-1] * trained_tokens(record) / count
            return total

        self.adapter.refresh()
        # Passes that clip by row are neither packed nor compiled.
        tuned = examples if clip is None else [] if self.row_clipping.is_proven else examples[:1]
        with self.tuning.step(tuned, steps_left):
            reply = self._within_memory(lambda: mean(examples) if clip is None else clipped(clip))
        return reply | {"rehearsedMs": 1000 * self.tuning.rehearsed_seconds}

    def evaluate(self, examples: list[Json], best: bool = False) -> Json:
        """Loss and accuracy; with `best`, then the most probable token in place of each trained one."""

        def measure(logits: torch.Tensor, targets: torch.Tensor) -> list[torch.Tensor]:
            tokens = logits.argmax(1)
            return [cross_entropy(logits, targets, reduction="none"), tokens == targets, tokens]

        reply = self._score(examples, measure)
        means = reply["values"][:, :2].sum(0) / trained_tokens(examples)
        return reply | {"values": torch.cat([means, reply["values"][:, 2]]) if best else means}

    def review(self, requests: list[Json], symbols: int) -> Json:
        """For each request's `tokens` from `first` on: the best token, the given one's log-probability, the margin."""

        def measure(logits: torch.Tensor, targets: torch.Tensor) -> list[torch.Tensor]:
            top, best = logits[:, :symbols].topk(2)
            return [best[:, 0], -cross_entropy(logits[:, :symbols], targets, reduction="none"), top[:, 0] - top[:, 1]]

        examples = [each | {"trained": [i >= each["first"] for i in range(len(each["tokens"]))]} for each in requests]
        return self._score(examples, measure)

    def _score(self, examples: list[Json], measure: Callable[..., list[torch.Tensor]]) -> Json:
        """A row for each trained token, with the three columns that `measure` makes of logits and targets."""

        def compute() -> torch.Tensor:
            none = torch.zeros(0, 3, device=self._device)
            scores: dict[int, torch.Tensor] = {}
            for own in self.passes.of(examples, len(examples), self._scored_tokens.most):
                chunks = (measure(self._checked(logits), targets) for logits, targets in self.passes.predict(own))
                rows = torch.cat([none, *(torch.stack([each.float() for each in columns], 1) for columns in chunks)])
                counts = [sum(each["trained"][1:]) for each in own.examples]
                scores |= zip(map(id, own.examples), rows.split(counts), strict=True)
            return torch.cat([none, *(scores[id(example)] for example in examples)])

        self.adapter.refresh()
        longest = max((len(each["tokens"]) - 1 for each in examples), default=1)
        return self._within_memory(compute, partial(self._scored_tokens.halve, len(examples) * longest, longest))

    @torch.no_grad()
    def next_logits(self, tokens: list[int], sequences: int) -> Json:
        """Keeps the KV caches of the latest `sequences`. Each is only extended, as recurrent layers cannot go back."""
        return self._within_memory(partial(self._next_logits, tokens, sequences))

    def _next_logits(self, tokens: list[int], sequences: int) -> torch.Tensor:
        cache = self._caches.pop((self.chosen, *tokens[:-1]), {})
        if isinstance(cache, Slot) and len(tokens) <= cache.capacity:
            self.adapter.refresh_if_changed()
            logits = self._checked(cache.step(tokens[-1]))
        else:
            known = {} if isinstance(cache, Slot) else cache
            inputs = torch.tensor([tokens[-1:] if known else tokens], device=self._device)
            logits, grown = self._extend_cache(inputs, known)
            self._checked(logits)
            cache = self._slots.take(grown, len(tokens), self._caches.values()) or grown
        self._caches[(self.chosen, *tokens)] = cache
        if len(self._caches) > sequences:
            del self._caches[next(iter(self._caches))]
        return logits

    def _extend_cache(self, inputs: torch.Tensor, cache: Json) -> tuple[torch.Tensor, Json]:
        wanted = torch.full((1,), inputs.shape[1] - 1, device=self._device)
        forward = Logits(self.base, wanted, input_ids=inputs, use_cache=True, **cache)
        return next(forward.chunks())[2], _cache_of(forward.output)

    @torch.no_grad()
    def greedy(self, requests: list[Json], ends: list[int], symbols: int) -> Json:
        """A row for each `prompt`, with its next `count` tokens. What follows those or an end token means nothing."""
        prompts = [request["prompt"] for request in requests]
        width, count = max(map(len, prompts)), max(request["count"] for request in requests)
        context = getattr(self.base.config.get_text_config(), "max_position_embeddings", None) or width + count
        # Rows that have ended go on counting positions, so a long prompt and a long answer may not fit one batch.
        if len(requests) == 1:
            return self._within_memory(partial(self._continue, prompts, count, ends, symbols))
        if width + count <= context:
            try:
                return {"values": self._continue(prompts, count, ends, symbols)}
            except (RuntimeError, MemoryError) as error:
                if not is_out_of_memory(error):
                    raise
            self.plan.device.release_memory()
        halves = requests[: len(requests) // 2], requests[len(requests) // 2 :]
        rows = [row for half in halves for row in self.greedy(half, ends, symbols)["values"].cpu()]
        return {"values": pad_sequence(rows, batch_first=True)}

    def _continue(self, prompts: list[list[int]], count: int, ends: list[int], symbols: int) -> torch.Tensor:
        width = max(map(len, prompts))
        padded = torch.tensor([[-1] * (width - len(prompt)) + prompt for prompt in prompts], device=self._device)
        # A model's own defaults may sample, penalize repetitions or end at other tokens.
        self.base.generation_config = GenerationConfig(max_new_tokens=count, eos_token_id=ends or None, pad_token_id=0)
        inputs = {"input_ids": padded.clamp(min=0), "attention_mask": (padded >= 0).long()}
        tokens: torch.Tensor = self.base.generate(
            **inputs, logits_processor=[lambda _, logits: self._checked(logits)[:, :symbols]]
        )
        return tokens[:, width:].contiguous()

    def _checked(self, logits: torch.Tensor) -> torch.Tensor:
        """In training, the loss scale looks for an overflow, once for the whole batch."""
        if self.loss_scale and not logits.sum().isfinite():
            raise Float16Overflow
        return logits

    def _drop_recomputable(self) -> bool:
        """Frees what the device holds between requests and can compute again. Returns whether there was any."""
        had_any = bool(self._caches)
        self._caches.clear()
        return self._slots.give_up() or had_any

    def _shrink(self) -> bool:
        """Makes later passes need less memory. Returns False if they cannot need less."""
        if self.plan.rows > 1:
            self.plan.rows //= 2
        elif self.plan.rows and not self.plan.checkpointing:
            self.plan.checkpointing = True
        else:
            return False
        return True

    def _within_memory(self, compute: Callable[[], torch.Tensor], shrink: Callable[[], bool] | None = None) -> Json:
        """Repeats a computation that runs out of memory, for as long as something can be freed or made smaller."""
        notice: Json = {}
        while True:
            try:
                return {"values": compute(), **notice}
            except (RuntimeError, MemoryError) as error:
                if not is_out_of_memory(error):
                    raise
            # Only here has the traceback let go of the failed pass.
            if self.tuning.give_up_graphs():
                self.plan.device.release_memory()
                continue
            has_freed = self._drop_recomputable()
            self.plan.device.release_memory()
            if not (shrink or self._shrink)() and not has_freed:
                remedy = "choose a smaller base, or raise --memory if you gave it"
                setting = "adapter.context" if self.plan.rows else "--context"
                message = f"One example does not fit on {self.plan.device.name}: lower {setting}, or {remedy}"
                raise Refusal("BACKEND_UNAVAILABLE", message)
            summary = self.plan.summary()
            notice = {"summary": summary, "notice": f"Memory ran out, so the batch was repeated. {summary}"}


def _cache_of(output: Any) -> Json:
    """Returns a pass's KV cache as the argument with which the model takes it back."""
    # transformers is moving to the first of these names.
    key = next((key for key in ("cache", "past_key_values", "cache_params") if key in output), None)
    return {key: output[key]} if key else {}


class RowLimit:
    """The most rows that a computation takes at once. It halves whenever the device runs out of memory."""

    def __init__(self, most: int = sys.maxsize) -> None:
        self.most = most

    def halve(self, rows: int, least: int = 1) -> bool:
        """Lowers the limit after a computation of so many `rows` has failed. Returns False if it was at its `least`."""
        tried = min(self.most, rows)
        if tried <= least:
            return False
        self.most = max(least, tried // 2)
        return True
