"""The device that computes, and how a model fits into its memory."""

from dataclasses import dataclass

import torch


@dataclass(frozen=True)
class Device:
    kind: str
    name: str
    has_bfloat16: bool
    free_bytes: int | None
    """None for the CPU, whose memory murmur knows, container limits included."""


CPU = Device("cpu", "the CPU", False, None)


def find_device() -> Device:
    if torch.cuda.is_available():  # ROCm too
        library = f"ROCm {torch.version.hip}" if torch.version.hip else f"CUDA {torch.version.cuda}"
        has_bfloat16 = torch.cuda.is_bf16_supported(including_emulation=False)
        return Device("cuda", f"{torch.cuda.get_device_name()} ({library})", has_bfloat16, torch.cuda.mem_get_info()[0])
    if torch.backends.mps.is_available():
        has_bfloat16 = torch.backends.mps.is_macos_or_newer(14, 0)
        return Device("mps", "Apple's GPU", has_bfloat16, torch.mps.recommended_max_memory())
    return CPU


def is_out_of_memory(error: Exception) -> bool:
    """Only CUDA has a class for it."""
    phrases = ("out of memory", "can't allocate memory", "not enough memory", "Invalid buffer size")
    return isinstance(error, torch.OutOfMemoryError | MemoryError) or any(each in str(error) for each in phrases)


@dataclass(frozen=True)
class Sizes:
    parameters: int
    quantizable: int
    """Parameters of linear layers. bitsandbytes leaves embeddings and fused experts as they are."""
    units: int
    """Inputs and outputs of all linear layers, which is about what the backward pass keeps for a token."""
    blocks: int
    vocabulary: int


@dataclass
class Plan:
    device: Device
    dtype: torch.dtype
    four_bit: bool = False
    checkpointing: bool = False
    rows: int = 0
    """Examples in a micro-batch; 0 for generation."""

    @property
    def weights(self) -> str:
        return "nf4" if self.four_bit else str(self.dtype).removeprefix("torch.")

    def weight_bytes(self, sizes: Sizes) -> float:
        quantized = sizes.quantizable if self.four_bit else 0
        return (sizes.parameters - quantized) * self.dtype.itemsize + quantized * 4.5 / 8

    def summary(self) -> str:
        parts = [f"PyTorch computes on {self.device.name}", f"with the base in {self.weights}"]
        parts += [f"micro-batches of {self.rows}"] if self.rows else []
        return ", ".join(parts + (["gradient checkpointing"] if self.checkpointing else []))


WEIGHTS_SHARE = 0.75
"""Of the memory. A larger base leaves too little for activations."""


def make_plan(device: Device, sizes: Sizes, memory: float, rows: int, tokens: int, weights: str | None) -> Plan:
    """The most exact and then the fastest plan that fits. `tokens` is the length of the longest example."""
    is_half = weights == "bfloat16" or (device.has_bfloat16 and weights != "float32")
    plan = Plan(device, torch.bfloat16 if is_half else torch.float32, rows=rows)
    plan.four_bit = weights == "int4" or (weights != "float32" and plan.weight_bytes(sizes) > WEIGHTS_SHARE * memory)

    def fits() -> bool:
        units = sizes.units * (min(1, 2 / sizes.blocks) if plan.checkpointing else 1)
        # LoRA keeps its inputs in float32, and the loss three copies of the logits.
        return plan.weight_bytes(sizes) + 4 * plan.rows * tokens * (units + 3 * sizes.vocabulary) <= memory

    plan.checkpointing = rows > 0 and not fits()
    while plan.rows > 1 and not fits():
        plan.rows //= 2
    return plan
