"""Loads a base from the byte ranges that murmur names. transformers gets no path, so it can open no other file."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from importlib.util import find_spec
from math import prod
from pathlib import Path
from typing import Any

import numpy as np
import torch
import transformers

from .._tensors.streams import on_default_stream
from . import Json, Refusal
from .architecture import linear_layers, mixture_note, skeleton
from .cut import stage_skeleton
from .decoding import DecodingStage
from .device import Device, Plan, Sizes, find_device, make_plan
from .model import AdaptedModel
from .stage import AdaptedStage

DTYPES = {
    "F64": torch.float64,
    "F32": torch.float32,
    "F16": torch.float16,
    "BF16": torch.bfloat16,
    "I64": torch.int64,
    "I32": torch.int32,
    "I16": torch.int16,
    "I8": torch.int8,
    "U8": torch.uint8,
    "BOOL": torch.bool,
}

READ_BYTES = 2**23

PROCESS_BYTES = 600e6
"""Of Python with its libraries, about."""

ADAPTER_COPIES = 6
"""A device holds the adapter and its gradient, both also in the base's precision, and Adam's two moments. In their
place, a stage holds the sum of the gradients, and the current and the predicted weights."""


@dataclass
class StoredTensor:
    """Read when it is indexed, like a slice of safetensors, so that one tensor at a time goes to the device."""

    path: str
    offset: int
    format: str
    shape: list[int]
    order: Json
    minus: float = 0
    """GGUF adds 1 to the norms of Gemma."""

    def __getitem__(self, index: Any) -> torch.Tensor:
        values = self._values().reshape(self.shape)
        if self.order["kind"] == "transposed":
            values = values.T.contiguous()
        elif self.order["kind"] == "pairs":  # llama.cpp interleaves the halves of each head for RoPE
            values = values.reshape(-1, self.order["size"] // 2, 2, self.shape[-1]).transpose(1, 2).reshape(self.shape)
        return (values.float() - self.minus if self.minus else values)[index]

    def _values(self) -> torch.Tensor:
        if dtype := DTYPES.get(self.format):
            return torch.from_numpy(self._bytes(prod(self.shape) * dtype.itemsize)).view(dtype)
        import gguf

        kind = gguf.GGMLQuantizationType[self.format]
        values, size = gguf.GGML_QUANT_SIZES[kind]
        rows = self._bytes(prod(self.shape) // values * size).reshape(*self.shape[:-1], -1)
        return torch.from_numpy(gguf.dequantize(rows, kind))

    def _bytes(self, count: int) -> Any:
        """Reads pieces side by side, since one thread fills fresh memory far more slowly than a GPU takes it."""
        values = np.empty(count, np.uint8)

        def read(start: int) -> None:
            with Path(self.path).open("rb") as file:
                file.seek(self.offset + start)
                piece = values[start : start + READ_BYTES]
                if file.readinto(piece.data) < len(piece):
                    raise Refusal("CHECKPOINT_INVALID", f"{self.path} ends within a tensor")

        with ThreadPoolExecutor(torch.get_num_threads()) as threads:
            list(threads.map(read, range(0, count, READ_BYTES)))
        return values


def import_ahead() -> None:
    """Imports what loading needs. transformers puts that off until a model is built."""
    skeleton({"model_type": "llama", "num_hidden_layers": 1})


def load(
    config: Json,
    tensors: dict[str, Json],
    threads: int,
    memory: Json,
    lora: Json | None = None,
    rows: int = 0,
    tokens: int = 0,
    weights: str | None = None,
    trained: int | None = None,
    float16: bool = True,
    stage: Json | None = None,
    loss_scale: Json | None = None,
) -> AdaptedModel:
    """A `stage` names its `blocks`, and has `slots` for micro-batches in flight. Without `rows`, it generates."""
    torch.set_num_threads(threads)
    empty, zeros = stage_skeleton(config, stage["blocks"]) if stage else (skeleton(config), {})
    layers = linear_layers(empty)
    device = find_device()
    device.prepare()
    sizes = Sizes(
        parameters=empty.num_parameters(),
        quantizable=sum(prod(layer["shape"]) for layer in layers),
        units=sum(sum(layer["shape"]) for layer in layers),
        blocks=len({layer["block"] for layer in layers}),
        vocabulary=empty.get_input_embeddings().weight.shape[0],
        is_stage=bool(stage),
        waiting=stage["slots"] - 1 if stage else 0,
        width=empty.get_input_embeddings().weight.shape[1],
        adapter=ADAPTER_COPIES * adapter_size(layers, lora),
        unfused_heads=unfused_heads(empty, device),
    )
    free = memory["free"] if device.free_bytes is None else device.free_bytes
    used = memory["used"] + PROCESS_BYTES if device.free_bytes is None else 0
    usable = min(free, memory.get("limit", np.inf) - used)
    plan = make_plan(device, sizes, usable, rows, tokens, weights, trained, float16)
    if lora and rows:
        plan.note = mixture_note(empty, lora["layers"])
    # Only a GPU's allocator can be held to --memory. On the CPU, a base that exceeds it still loads.
    room = usable if device.total_bytes else free
    if plan.weight_bytes(sizes) > room:
        needed = f"The {'stage' if stage else 'base'} needs {plan.weight_bytes(sizes) / 1e9:.3g} GB in {plan.weights}"
        has = f"--memory leaves {max(0, room) / 1e9:.3g} GB of {device.name}"
        has = has if room < free else f"{device.name} has {free / 1e9:.1f} GB free"
        raise Refusal("BACKEND_UNAVAILABLE", f"{needed}, and {has}")
    device.cap_memory(room)
    base = with_weights(empty, {name: StoredTensor(**tensor) for name, tensor in tensors.items()} | zeros, plan)
    if stage and rows:
        return AdaptedStage(base, plan, lora, stage["slots"])
    return DecodingStage(base, plan, lora) if stage else AdaptedModel(base, plan, lora, loss_scale)


def unfused_heads(empty: Any, device: Device) -> int:
    """transformers computes the attention of some families, such as BLOOM, without a fused kernel on every device."""
    config = empty.config.get_text_config()
    if device.fuses_attention and config._attn_implementation != "eager":
        return 0
    heads = getattr(config, "num_attention_heads", None) or 0  # a recurrent model has none
    return int(max(heads) if isinstance(heads, list | tuple) else heads)


def adapter_size(layers: list[Json], lora: Json | None) -> int:
    """Returns the parameters of LoRA on some of the `layers`, whose names may lack the base's prefix."""
    adapted = [layer for layer in layers if lora and layer["name"].endswith(tuple(lora["layers"]))]
    return sum(lora["rank"] * sum(layer["shape"]) for layer in adapted) if lora else 0


def with_weights(empty: Any, tensors: Json, plan: Plan) -> Any:
    with on_default_stream(torch.device(plan.device.kind)):
        base, report = type(empty).from_pretrained(
            None,
            config=empty.config,
            state_dict=tensors,
            dtype=plan.dtype,
            device_map={"": plan.device.kind},
            quantization_config=four_bits(plan) if plan.four_bit else None,
            output_loading_info=True,
            ignore_mismatched_sizes=True,  # to name them below
        )
    # transformers would go on with random values, which differ at each site.
    if faulty := sorted([*report["missing_keys"], *(name for name, *_ in report["mismatched_keys"])]):
        raise Refusal(
            "CHECKPOINT_INVALID", f"The model has no tensor {faulty[0]} of the shape that config.json implies"
        )
    return base


def four_bits(plan: Plan) -> Any:
    if find_spec("bitsandbytes") is None:
        raise Refusal("BACKEND_UNAVAILABLE", "The base has to be held in 4 bits: run `pip install bitsandbytes`")
    return transformers.BitsAndBytesConfig(
        load_in_4bit=True, bnb_4bit_quant_type="nf4", bnb_4bit_compute_dtype=plan.dtype
    )
