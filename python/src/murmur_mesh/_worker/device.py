"""The device that computes, and how a model fits into its memory."""

import ctypes
import gc
import os
import warnings
from dataclasses import dataclass
from functools import cache

import torch

from . import Json


@dataclass(frozen=True)
class Device:
    kind: str
    name: str
    has_bfloat16: bool
    free_bytes: int | None
    """None where it is the host's memory, which murmur knows, file cache and container limits included."""
    total_bytes: int | None = None
    """The amount that the allocator's limit is a fraction of. None if it has no such limit."""
    fuses_attention: bool = True
    """Whether torch's attention surely has a kernel here that trains without storing its weights."""
    has_graphs: bool = False
    """Whether it can replay recorded kernels. Passes then have a few fixed shapes."""

    def prepare(self) -> None:
        if self.kind == "cuda":
            # cuDNN's attention builds a plan for each shape, and so for each generated token, and never frees one.
            torch.backends.cuda.enable_cudnn_sdp(False)
            # CUDA cannot record its default stream, so everything runs on another.
            torch.cuda.synchronize()
            torch.cuda.set_stream(torch.cuda.Stream())

    def cap_memory(self, most: float) -> None:
        """Makes the allocator fail beyond `most` bytes, so that a smaller batch is tried.

        Without a cap, one site takes what another was promised, and Windows spills into main memory instead of failing.
        """
        if self.total_bytes and most < self.total_bytes:
            getattr(torch, self.kind).set_per_process_memory_fraction(most / self.total_bytes)

    def release_memory(self) -> None:
        gc.collect()
        if self.kind != "cpu":
            getattr(torch, self.kind).empty_cache()


CPU = Device("cpu", "the CPU", False, None)


BUILDS = "from https://pytorch.org/get-started/locally/"


@cache
def gpu_problem() -> Json | None:
    """The `cause` and `remedy` if this machine has a GPU that torch cannot use."""
    if os.getenv("CUDA_VISIBLE_DEVICES") in ("", "-1"):
        return None
    build = f"torch {torch.__version__}"
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        is_available = torch.cuda.is_available()
    if is_available:
        if has_kernels():
            return None
        kind = "sm_{}{}".format(*torch.cuda.get_device_capability()) if torch.version.cuda else "this GPU"
        known = " ".join(torch.cuda.get_arch_list())
        cause = f"{build} has no kernels for {torch.cuda.get_device_name()}, only for {known}"
        return {"cause": cause, "remedy": f"install a torch for {kind} {BUILDS}; cards before sm_75 need CUDA 12"}
    if warned:
        said = " ".join(str(warned[0].message).split()).split(" Please ")[0].split(" (Triggered ")[0].rstrip(".")
        remedy = f"update the driver, or install a torch for at most the CUDA version that nvidia-smi shows, {BUILDS}"
        return {"cause": f"{build} cannot use the GPU: {said[:300]}", "remedy": remedy}
    if not torch.backends.cuda.is_built() and has_nvidia_gpu():
        cause = f"{build} is built without CUDA, though NVIDIA's driver has a GPU"
        return {"cause": cause, "remedy": f"install a torch for CUDA {BUILDS}"}
    return None


def has_nvidia_gpu() -> bool:
    try:
        return not ctypes.CDLL("nvcuda.dll" if os.name == "nt" else "libcuda.so.1").cuInit(0)
    except OSError:
        return False


def has_kernels() -> bool:
    try:
        torch.ones(1, device="cuda").item()
    except RuntimeError as error:
        if "no kernel image" in str(error) or "invalid device function" in str(error):
            return False
        raise
    return True


def find_device() -> Device:
    if not gpu_problem() and torch.cuda.is_available():  # ROCm too
        library = f"ROCm {torch.version.hip}" if torch.version.hip else f"CUDA {torch.version.cuda}"
        has_bfloat16 = torch.cuda.is_bf16_supported(including_emulation=False)
        # With unified memory, CUDA counts the file cache as used. AMD's APUs have a share of their own.
        is_unified = not torch.version.hip and torch.cuda.get_device_properties(0).is_integrated
        free, total = torch.cuda.mem_get_info()
        name = f"{torch.cuda.get_device_name()} ({library})"
        # The cards that lack bfloat16 also lack FlashAttention.
        own = None if is_unified else free
        return Device("cuda", name, has_bfloat16, own, total, fuses_attention=has_bfloat16, has_graphs=True)
    if torch.backends.mps.is_available():
        if "PYTORCH_MPS_HIGH_WATERMARK_RATIO" not in os.environ:
            torch.mps.set_per_process_memory_fraction(1.0)  # by default it swaps up to 1.7 before it raises an error
        has_bfloat16 = torch.backends.mps.is_macos_or_newer(14, 0)
        most = torch.mps.recommended_max_memory()
        return Device("mps", "Apple's GPU", has_bfloat16, most, most, fuses_attention=False)
    return CPU


def is_out_of_memory(error: Exception) -> bool:
    """Only CUDA's own allocator has a class for it. cuBLAS, cuDNN and their kin report a status."""
    statuses = ("_ALLOC_FAILED", "_ALLOCATION_FAILED")
    phrases = ("out of memory", "can't allocate memory", "not enough memory", "Invalid buffer size", *statuses)
    return isinstance(error, torch.OutOfMemoryError | MemoryError) or any(each in str(error) for each in phrases)


def is_device_error(error: Exception) -> bool:
    """Whether the device or its libraries have failed, which says nothing about the model."""
    phrases = ("CUDA error", "HIP error", "CUBLAS_STATUS", "CUDNN_STATUS", "MPS backend")
    return is_out_of_memory(error) or any(each in str(error) for each in phrases)


@dataclass(frozen=True)
class Sizes:
    parameters: int
    quantizable: int
    """Parameters of linear layers. bitsandbytes leaves embeddings and fused experts as they are."""
    units: int
    """Inputs and outputs of all linear layers, which is about what the backward pass keeps for a token."""
    blocks: int
    vocabulary: int
    is_stage: bool = False
    waiting: int = 0
    """Further micro-batches that a pipeline stage holds between their two passes."""
    width: int = 0
    adapter: int = 0
    """The float32 values of all copies of the adapter on the device."""
    unfused_heads: int = 0
    """The heads of a block whose attention stores a weight for each pair of tokens; 0 with a fused kernel."""


@dataclass
class Plan:
    device: Device
    dtype: torch.dtype
    four_bit: bool = False
    checkpointing: bool = False
    rows: int = 0
    """Examples in a micro-batch; 0 for generation."""
    tokens: int = 0
    """The length of the longest example."""
    lacking_bytes: float = 0
    """By the estimate, if even the leanest plan does not fit."""
    saving: str = ""
    """What 4 bits save, in words. That is little where most weights are fused experts."""
    note: str = ""
    """A sentence about the base that follows the summary."""

    @property
    def weights(self) -> str:
        return "nf4" if self.four_bit else str(self.dtype).removeprefix("torch.")

    def weight_bytes(self, sizes: Sizes) -> float:
        quantized = sizes.quantizable if self.four_bit else 0
        return (sizes.parameters - quantized) * self.dtype.itemsize + quantized * 4.5 / 8

    def summary(self) -> str:
        parts = [f"PyTorch computes on {self.device.name}", f"with the base in {self.weights}{self.saving}"]
        parts += [f"micro-batches of {self.rows}"] if self.rows else []
        parts += ["loss scaling"] if self.rows and self.dtype == torch.float16 else []
        parts += ["gradient checkpointing"] if self.checkpointing else []
        lack = f"; the longest example may exceed the memory by {self.lacking_bytes / 1e9:.2g} GB"
        return ", ".join(parts) + (lack if self.lacking_bytes else "") + (f". {self.note}" if self.note else "")


WEIGHTS_SHARE = 0.75
"""Of the memory. A larger base leaves too little for activations."""

MOST_LOGITS = 2**26
"""The logits that are computed at once. They take 256 MB in float32."""

KEPT_SQUARES = 2
"""Unfused attention keeps its weights for the backward pass twice: in float32, and in the base's format."""

PASSING_SQUARES = 3
"""The block that is being computed also holds its scores, their masked copy and their gradient."""


def make_plan(
    device: Device,
    sizes: Sizes,
    memory: float,
    rows: int,
    tokens: int,
    weights: str | None,
    trained: int | None = None,
    float16: bool = True,
) -> Plan:
    """The most exact and then the fastest plan that fits. An example has at most `tokens`, and logits for `trained`."""
    plan = Plan(device, dtype_for(device, weights, float16), rows=rows, tokens=tokens)

    def needed(rows: int, checkpointing: bool) -> float:
        units = sizes.units * (min(1, 2 / sizes.blocks) if checkpointing else 1)
        units += sizes.waiting * (sizes.blocks * sizes.width if checkpointing else sizes.units)
        kept_blocks = 1 if checkpointing else sizes.blocks * (1 + sizes.waiting)
        units += sizes.unfused_heads * tokens * (KEPT_SQUARES * kept_blocks + PASSING_SQUARES)
        # The loss holds three copies of the logits. A pipeline stage computes those of a whole pass.
        logits = rows * (trained or tokens) * sizes.vocabulary
        activations = rows * tokens * units + 3 * (logits if sizes.is_stage else min(logits, MOST_LOGITS))
        return plan.weight_bytes(sizes) + 4 * (sizes.adapter + activations)

    is_tight = plan.weight_bytes(sizes) > WEIGHTS_SHARE * memory or needed(min(rows, 1), True) > memory
    unrounded = plan.weight_bytes(sizes)
    plan.four_bit = weights == "int4" or (weights != "float32" and is_tight)
    if plan.four_bit:
        gigabytes = f"{plan.weight_bytes(sizes) / 1e9:.3g} GB instead of {unrounded / 1e9:.3g}"
        plan.saving = f" ({sizes.quantizable / sizes.parameters:.0%} of its weights: {gigabytes})"
    plan.checkpointing = rows > 0 and needed(rows, False) > memory
    while plan.rows > 1 and needed(plan.rows, plan.checkpointing) > memory:
        plan.rows //= 2
    plan.lacking_bytes = max(0, needed(1, True) - memory) if rows else 0
    return plan


def dtype_for(device: Device, weights: str | None, float16: bool) -> torch.dtype:
    """A GPU never emulates bfloat16, which is slower than float32."""
    if weights == "float32":
        return torch.float32
    if device.has_bfloat16 or (device.kind == "cpu" and weights == "bfloat16"):
        return torch.bfloat16
    return torch.float16 if float16 and device.kind != "cpu" else torch.float32
