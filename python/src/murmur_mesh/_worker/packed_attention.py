"""Attention for examples that share one row, none of which may see another.

It plugs into transformers' interfaces for attention and masks. The model still says which earlier tokens a token sees,
so sliding windows and chunks hold within each example.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from inspect import signature
from typing import Any, Literal

import torch
from torch import Tensor
from transformers import AttentionInterface, AttentionMaskInterface, PreTrainedConfig, masking_utils
from transformers.integrations.sdpa_attention import sdpa_attention_forward
from transformers.masking_utils import eager_mask, sdpa_mask

from .batch_layout import Inputs

Kernel = Literal["varlen", "masked", "separate"]
"""`varlen` is FlashAttention with the examples' bounds. `masked` gives the model's own attention a mask over the whole
row. `separate` calls it once for each example, which wastes nothing but has other shapes in every pass."""

NAME = "murmur_packed"

try:
    from torch.nn.attention.varlen import varlen_attn

    # Releases of torch without this option accept grouped keys unasked.
    GROUPED: dict[str, Any] = {"enable_gqa": True} if "enable_gqa" in signature(varlen_attn).parameters else {}
    HAS_VARLEN = True
except ImportError:
    HAS_VARLEN = False


class _Row:
    """The pass under way. Not every model hands its arguments down to its attention, so both functions read it here."""

    kernel: Kernel
    is_eager: bool
    inputs: Inputs
    bounds: Tensor
    longest: int


_row = _Row()


class PackedAttention:
    def __init__(self, base: Any, kernel: Kernel) -> None:
        self.kernel = kernel
        configs = {id(each.config): each.config for each in base.modules() if hasattr(each, "config")}.values()
        self._usual = [(each, each._attn_implementation) for each in configs if isinstance(each, PreTrainedConfig)]
        self._is_eager = base.config.get_text_config()._attn_implementation == "eager"

    @contextmanager
    def over(self, inputs: Inputs) -> Iterator[dict[str, Tensor]]:
        """Surrounds a pass, including a backward pass that recomputes blocks. Yields further arguments of the model."""
        _row.kernel, _row.is_eager, _row.inputs = self.kernel, self._is_eager, inputs
        _row.bounds, _row.longest = inputs.bounds.int(), inputs.shape.longest
        for config, _ in self._usual:
            config._attn_implementation = NAME
        try:
            # Without a mask, transformers would wait for the device to see whether the row is packed.
            yield {"position_ids": inputs.positions[None], "attention_mask": torch.ones_like(inputs.tokens)}
        finally:
            for config, usual in self._usual:
                config._attn_implementation = usual


@contextmanager
def unpacked() -> Iterator[dict[str, Tensor]]:
    """Surrounds a padded pass, in which transformers must not look for packed rows.

    It would wait for the device to find out. In a capture it cannot, and builds a mask, which FlashAttention refuses.
    """
    usual = masking_utils.find_packed_sequence_indices
    masking_utils.find_packed_sequence_indices = lambda position_ids: None
    try:
        yield {}
    finally:
        masking_utils.find_packed_sequence_indices = usual


def _mask(**options: Any) -> Tensor | None:
    """Returns the mask of one example under `separate`, and else that of the row. None stands for plain causality."""
    # Under `varlen`, the size decides whether a window needs a mask, which must not differ among compiled passes.
    size = _row.longest if _row.kernel == "varlen" else min(_row.longest, _row.inputs.shape.length)
    options |= {"q_length": size, "kv_length": size, "attention_mask": None}
    if _row.kernel == "masked":
        options["allow_is_causal_skip"] = False
    make: Callable[..., Tensor | None] = eager_mask if _row.is_eager else sdpa_mask
    mask = make(**options)
    if mask is None or _row.kernel == "separate":
        return mask
    positions = _row.inputs.positions
    example = (positions == 0).cumsum(0)
    hidden = torch.finfo(mask.dtype).min if mask.is_floating_point() else False
    return mask[:, :, positions[:, None], positions].masked_fill_(example[:, None] != example, hidden)


def _attend(module: Any, query: Tensor, key: Tensor, value: Tensor, attention_mask: Any, **options: Any) -> Any:
    window = options.get("sliding_window")
    if _row.kernel == "varlen" and not _row.is_eager and (attention_mask is None or window):
        if any(options.get(name) is not None for name in ("position_bias", "softcap", "s_aux")):
            raise NotImplementedError("FlashAttention cannot change the scores")
        reach = -1 if attention_mask is None or not window else window - 1
        states = [each.squeeze(0).transpose(0, 1) for each in (query, key, value)]
        limits = _row.bounds, _row.bounds, _row.longest, _row.longest
        flash: Callable[..., Any] = varlen_attn
        return flash(*states, *limits, scale=options.get("scaling"), window_size=(reach, 0), **GROUPED)[None], None
    own: Callable[..., Any] = sdpa_attention_forward
    if _row.is_eager:
        own = sys.modules[type(module).__module__].eager_attention_forward
    if _row.kernel != "separate":
        return own(module, query, key, value, attention_mask, **options)
    sizes, outputs = list(_row.inputs.sizes), []
    for size, *states in zip(sizes, *(each.split(sizes, 2) for each in (query, key, value)), strict=True):
        mask = None if attention_mask is None else attention_mask[:, :, :size, :size]
        outputs.append(own(module, *states, mask, **options)[0])
    return torch.cat(outputs, 1), None


AttentionInterface.register(NAME, _attend)
AttentionMaskInterface.register(NAME, _mask)
