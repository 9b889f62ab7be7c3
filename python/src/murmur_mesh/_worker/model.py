"""A base with LoRA, whose parameters and gradients are flat vectors in murmur's order."""

import sys
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import peft
import torch
from torch.nn.functional import cross_entropy
from torch.nn.utils.rnn import pad_sequence
from torch.utils.checkpoint import checkpoint
from transformers import GenerationConfig

from . import Float16Overflow, Json, Refusal
from .architecture import linear_layers
from .device import Plan, is_out_of_memory
from .loss_scale import LossScale


class AdaptedModel:
    """An example is `tokens` and, for each of them, whether it is `trained`. Tensors are returned as `values`."""

    def __init__(self, base: Any, plan: Plan, lora: Json | None) -> None:
        self.base, self.plan = base, plan
        self._device = plan.device.kind
        self._caches: dict[tuple[str | int | None, ...], Any] = {}
        self.adapters: dict[str, torch.Tensor] = {}
        self.chosen: str | None = None
        self.loss_scale = LossScale() if plan.dtype == torch.float16 else None
        self.parameters = torch.zeros(0)
        # transformers' own checkpointing needs training mode, whose dropout would change the loss.
        for name in {layer["block"] for layer in linear_layers(base)}:
            block = base.get_submodule(name)
            block.forward = partial(self._run_block, block.forward)
        if lora:
            self._add_lora(**lora)
        base.eval()
        for module in base.modules():
            # In evaluation mode, bitsandbytes may repack weights for a CPU kernel that has no backward pass.
            module.training = plan.rows > 0 and type(module).__module__.startswith("bitsandbytes")

    def _add_lora(self, rank: int, alpha: float, layers: list[str], frozen: bool = False) -> None:
        known = dict(self.base.named_modules())
        names = [name if name in known else f"{self.base.base_model_prefix}.{name}" for name in layers]
        if missing := [layer for layer, name in zip(layers, names, strict=True) if name not in known]:
            message = f"This release of transformers has no layer {missing[0]}: install the one that started the run"
            raise Refusal("MODEL_MISMATCH", message)
        peft.get_peft_model(self.base, peft.LoraConfig(r=rank, lora_alpha=alpha, target_modules=names))  # type: ignore[arg-type]
        tensors = [self.base.get_parameter(f"{name}.lora_{half}.default.weight") for name in names for half in "AB"]
        sizes = [tensor.numel() for tensor in tensors]
        self.parameters = torch.zeros(sum(sizes), device=self._device)
        # The last value is for the loss, which JSON could not carry if it is not finite.
        self._result = torch.zeros(sum(sizes) + 1, device=self._device)
        for tensor, values, gradient in zip(
            tensors, self.parameters.split(sizes), self._result[:-1].split(sizes), strict=True
        ):
            tensor.data = values.view_as(tensor)
            tensor.grad = gradient.view_as(tensor)
        for lora_a in tensors[::2]:
            lora_a.requires_grad_(not frozen)

    def _run_block(self, forward: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if self.plan.checkpointing and torch.is_grad_enabled():
            return checkpoint(partial(forward, **kwargs), *args, use_reentrant=False)
        return forward(*args, **kwargs)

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

    def gradients(self, examples: list[Json], clip: float | None = None) -> Json:
        """The gradient of the mean loss of trained tokens, then that loss. `clip` sums clipped ones, for DP-SGD."""

        def scaled(some: list[Json], scale: float) -> torch.Tensor:
            self._result.zero_()
            for part in self._micro_batches(some):
                loss = cross_entropy(*self._predict(part), reduction="sum") / trained_tokens(some)
                (scale * loss).backward()
                self._result[-1] += loss.detach()
            return self._result

        def mean(some: list[Json]) -> torch.Tensor:
            return self.loss_scale.step(partial(scaled, some)) if self.loss_scale else scaled(some, 1)

        def clipped(limit: float) -> torch.Tensor:
            total = torch.zeros_like(self._result)
            for example in examples:
                own = mean([example])
                total[:-1] += own[:-1] * (limit / own[:-1].norm()).clamp(max=1)
                total[-1] += own[-1] * trained_tokens([example]) / trained_tokens(examples)
            return total

        return self._within_memory(lambda: mean(examples) if clip is None else clipped(clip))

    @torch.no_grad()
    def evaluate(self, examples: list[Json], best: bool = False) -> Json:
        """Loss and accuracy; with `best`, then the most probable token in place of each trained one."""

        def measure() -> torch.Tensor:
            sums, predicted = [], {}
            for part in self._micro_batches(examples):
                logits, targets = self._predict(part)
                tokens = logits.argmax(1)
                sums.append(torch.stack([cross_entropy(logits, targets, reduction="sum"), (tokens == targets).sum()]))
                for example, own in zip(part, tokens.split([sum(each["trained"][1:]) for each in part]), strict=True):
                    predicted[id(example)] = own.float()
            means = torch.stack(sums).sum(0) / trained_tokens(examples)
            return torch.cat([means, *(predicted[id(example)] for example in examples)]) if best else means

        return self._within_memory(measure)

    @torch.no_grad()
    def review(self, tokens: list[int], first: int, symbols: int) -> Json:
        """For each token from `first` on: the most probable one, its own log-probability, and the former's lead."""

        def compute() -> torch.Tensor:
            example = {"tokens": tokens, "trained": [i >= first for i in range(len(tokens))]}
            logits, targets = self._predict([example])
            top, best = logits[:, :symbols].topk(2)
            own = -cross_entropy(logits[:, :symbols], targets, reduction="none")
            return torch.stack([best[:, 0], own, top[:, 0] - top[:, 1]], 1)

        return self._within_memory(compute)

    @torch.no_grad()
    def next_logits(self, tokens: list[int], sequences: int) -> Json:
        """Keeps the KV caches of the latest `sequences`. Each is only extended, as recurrent layers cannot go back."""
        return self._within_memory(partial(self._next_logits, tokens, sequences))

    def _next_logits(self, tokens: list[int], sequences: int) -> torch.Tensor:
        cache = self._caches.pop((self.chosen, *tokens[:-1]), {})
        inputs = torch.tensor([tokens[-1:] if cache else tokens], device=self._device)
        wanted = torch.full((1,), inputs.shape[1] - 1, device=self._device)
        logits, output = self._forward(inputs, wanted, use_cache=True, **cache)
        # transformers is moving to the first of these names.
        key = next((key for key in ("cache", "past_key_values", "cache_params") if key in output), None)
        self._caches[(self.chosen, *tokens)] = {key: output[key]} if key else {}
        if len(self._caches) > sequences:
            del self._caches[next(iter(self._caches))]
        return logits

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
        def checked(_: torch.Tensor, logits: torch.Tensor) -> torch.Tensor:
            if self.loss_scale and not logits.sum().isfinite():
                raise Float16Overflow
            return logits[:, :symbols]

        width = max(map(len, prompts))
        padded = torch.tensor([[-1] * (width - len(prompt)) + prompt for prompt in prompts], device=self._device)
        # A model's own defaults may sample, penalize repetitions or end at other tokens.
        self.base.generation_config = GenerationConfig(max_new_tokens=count, eos_token_id=ends or None, pad_token_id=0)
        inputs = {"input_ids": padded.clamp(min=0), "attention_mask": (padded >= 0).long()}
        tokens: torch.Tensor = self.base.generate(**inputs, logits_processor=[checked])
        return tokens[:, width:].contiguous()

    def _micro_batches(self, examples: list[Json]) -> Iterator[list[Json]]:
        ordered = sorted(examples, key=lambda example: -len(example["tokens"]))  # for less padding
        return (ordered[i : i + self.plan.rows] for i in range(0, len(ordered), self.plan.rows))

    def _predict(self, examples: list[Json]) -> tuple[torch.Tensor, torch.Tensor]:
        """Logits and targets of the trained tokens. Padding comes last, where a causal model needs no mask for it."""
        tokens, trained = (
            pad_sequence([torch.tensor(example[key]) for example in examples], batch_first=True)
            for key in ("tokens", "trained")
        )
        # Chosen on the host and sent in one piece: each mask and each copy would wait for the device.
        mask = trained[:, 1:]
        parts = [tokens[:, :-1].flatten(), mask.flatten().nonzero()[:, 0], tokens[:, 1:][mask]]
        inputs, wanted, targets = torch.cat(parts).to(self._device).split([len(part) for part in parts])
        return self._forward(inputs.view(mask.shape), wanted, use_cache=False)[0], targets

    def _forward(self, inputs: torch.Tensor, wanted: torch.Tensor, **options: Any) -> tuple[torch.Tensor, Any]:
        def pick(values: torch.Tensor) -> torch.Tensor:
            return values.flatten(0, 1).index_select(0, wanted)

        # The head runs only where its logits count. A hook keeps what the model does with them, such as soft-capping.
        with self.base.get_output_embeddings().register_forward_pre_hook(lambda _, args: pick(args[0])[None]):
            output = self.base(input_ids=inputs, return_dict=True, **options)
        logits = (pick(output.logits) if output.logits.shape[:2] == inputs.shape else output.logits[0]).float()
        # In training, the loss scale looks once for the whole batch.
        if self.loss_scale and not torch.is_grad_enabled() and not logits.sum().isfinite():
            raise Float16Overflow
        return logits, output

    def _drop_recomputable(self) -> bool:
        """Frees what the device holds between requests and can compute again. Returns whether there was any."""
        had_any = bool(self._caches)
        self._caches.clear()
        return had_any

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
            has_freed = self._drop_recomputable()
            self.plan.device.release_memory()
            if not (shrink or self._shrink)() and not has_freed:
                remedy = "choose a smaller base, or raise --memory if you gave it"
                setting = "adapter.context" if self.plan.rows else "--context"
                message = f"One example does not fit on {self.plan.device.name}: lower {setting}, or {remedy}"
                raise Refusal("BACKEND_UNAVAILABLE", message)
            summary = self.plan.summary()
            notice = {"summary": summary, "notice": f"Memory ran out, so the batch was repeated. {summary}"}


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


def trained_tokens(examples: list[Json]) -> int:
    return max(1, sum(sum(example["trained"][1:]) for example in examples))
