"""Finds the reference model of TRL's trainers, which lies outside the model that they train or is a frozen adapter."""

from functools import partial
from typing import Any

from torch import Tensor, nn

from .._base.errors import MODEL_MISMATCH, MurmurError
from .._loop.reference import Anchor
from .._model.model import WRAPPERS, is_opaque, unwrap
from .._tensors.sharding import sharded_modules

NAMES = "ref_model", "teacher_model"
PRECOMPUTED = (
    "precompute_ref_log_probs has taken this site's own model as the reference, and joining has replaced that model. "
    "Set precompute_ref_log_probs=False, or load the model that the run or its round began with"
)


def find_reference(trainer: Any, model: nn.Module, *, is_untrained: bool) -> Anchor | None:
    """None also where the reference is an adapter's base, which sites compare as they do all frozen weights."""
    model = unwrap(model)
    policy, forget = _weights(model), partial(_stop_precomputing, trainer)
    for name in NAMES:
        if isinstance(held := getattr(trainer, name, None), nn.Module) and unwrap(held) is not model:
            return None if is_opaque(held) else Anchor(name, _weights(unwrap(held)), policy, forget)
    if "ref" in getattr(model, "peft_config", {}):
        adapter = {name.replace(".ref.", ".default."): value for name, value in policy.items() if ".ref." in name}
        trained = {name: value for name, value in policy.items() if name in adapter}
        return Anchor(NAMES[0], adapter, trained, forget)
    if getattr(trainer, "precompute_ref_logps", False) and is_untrained and not hasattr(model, "peft_config"):
        return Anchor(NAMES[0], policy, policy, _refuse)
    return None


def _weights(model: nn.Module) -> dict[str, Tensor]:
    for module in sharded_modules(model):  # after a forward pass, FSDP shows gathered copies
        module.reshard()
    return {WRAPPERS.sub("", name): value for name, value in model.named_parameters()}


def _stop_precomputing(trainer: Any) -> None:
    """The trainer then asks its reference model in each step, and ignores the columns that it has added to the data."""
    if getattr(trainer, "precompute_ref_logps", False):
        trainer.precompute_ref_logps = False


def _refuse() -> None:
    raise MurmurError(PRECOMPUTED, MODEL_MISMATCH)
