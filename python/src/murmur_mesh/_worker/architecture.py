"""What transformers makes of a config.json, without weights."""

import re
from typing import Any

import torch
import transformers
from transformers.pytorch_utils import Conv1D

from . import Json, Refusal

UNTRUSTED = re.compile(
    r"^_|_implementation|^(auto_map|custom_pipelines|(quantization|kernel)_config|transformers_weights"
    r"|model_args|backbone|backbone_kwargs|use_pretrained_backbone)$"
)
"""Keys by which a config names code or other files to load. timm opens pickles that `model_args` names."""

BLOCK = re.compile(r"^.*?\.\d+(?=\.)")

MAMBA = {"falcon_h1", "falcon_mamba", "mamba", "mamba2", "nemotron_h"}
"""PEFT refuses their `out_proj`, which fused kernels bypass."""


def trusted(value: Any) -> Any:
    if isinstance(value, dict) and "__float__" in value:  # how transformers writes Infinity, and murmur 30.0
        return float(value["__float__"])
    if isinstance(value, dict):
        return {key: trusted(each) for key, each in value.items() if not UNTRUSTED.search(key)}
    return [trusted(each) for each in value] if isinstance(value, list) else value


def skeleton(config: Json) -> Any:
    """The model as users will load it for PEFT, on the meta device. Only transformers' own classes are looked up."""
    kind = str(config.get("model_type"))
    library = f"transformers {transformers.__version__}"
    if kind not in transformers.CONFIG_MAPPING:
        remedy = "murmur never runs a model's own code" if "auto_map" in config else "upgrade transformers"
        raise Refusal("CHECKPOINT_INVALID", f"{library} does not know the architecture {kind[:60]!r}: {remedy}")
    parsed = transformers.CONFIG_MAPPING[kind].from_dict(trusted(config))
    is_encoder = type(parsed) in transformers.MODEL_FOR_MASKED_LM_MAPPING and not config.get("is_decoder")
    if not is_encoder and not parsed.is_encoder_decoder:
        with torch.device("meta"):
            if type(parsed) in transformers.MODEL_FOR_CAUSAL_LM_MAPPING:
                return transformers.AutoModelForCausalLM.from_config(parsed, trust_remote_code=False)
            if type(parsed) in transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING:
                return transformers.AutoModelForImageTextToText.from_config(parsed, trust_remote_code=False)
    raise Refusal("CHECKPOINT_INVALID", f"{kind} is not a causal language model")


def linear_layers(model: Any) -> list[Json]:
    """Those in the blocks of the text model. Routers stay frozen, since no loss balances the experts."""
    is_multimodal = model.config.get_text_config() is not model.config
    text = set((model.get_decoder() if is_multimodal else model).modules())
    frozen = {"gate", "router"} | ({"out_proj"} if model.config.model_type in MAMBA else set())
    layers = []
    for name, module in model.named_modules():
        block = BLOCK.match(name)
        if (
            block
            and module in text
            and isinstance(module, torch.nn.Linear | Conv1D)
            and frozen.isdisjoint(name.split("."))
        ):
            axis = 0 if isinstance(module, Conv1D) else 1
            layers.append({"name": name, "block": block[0], "shape": list(module.weight.shape), "inputsAxis": axis})
    return layers


def mixture_note(model: Any, adapted: list[str]) -> str:
    """Says which weights of a mixture of experts get LoRA, as users expect the experts to learn. Empty if dense."""
    in_blocks = {name: each for name, each in model.named_parameters() if BLOCK.match(name) and each.dim() > 1}
    if not any({"gate", "router", "experts"} & set(name.split(".")) for name in in_blocks):
        return ""
    frozen = sum(
        each.numel()
        for name, each in in_blocks.items()
        if ("experts" in name.split(".") or (each.dim() == 3 and "conv" not in name))
        and not name.removesuffix(".weight").endswith(tuple(adapted))
    )
    kinds = ", ".join(dict.fromkeys(name.rpartition(".")[2] for name in adapted))
    experts = f" and experts, {frozen / model.num_parameters():.0%} of the weights," if frozen else ""
    return f"The base is a mixture of experts: LoRA adapts {kinds}, and the routers{experts} stay frozen"


def declared_names(config: Json, layers: list[Json]) -> Json:
    """How the class that config.json names begins the layers' names, if that class wraps the text model in others."""
    parsed = transformers.CONFIG_MAPPING[config["model_type"]].from_dict(trusted(config))
    wrapper = transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING.get(type(parsed), None)
    if not isinstance(wrapper, type) or wrapper.__name__ not in (parsed.architectures or []):
        return {}
    try:
        with torch.device("meta"):
            model = transformers.AutoModelForImageTextToText.from_config(parsed, trust_remote_code=False)
    except ImportError:  # its towers need a package that training on text does not
        return {}
    own, theirs = ([layer["name"] for layer in each] for each in (layers, linear_layers(model)))
    replaces, prefix = (re.split(r"(?<=\.)\d+\.", "".join(names[:1]))[0] for names in (own, theirs))
    renamed = {prefix + name.removeprefix(replaces) for name in own}
    fits = prefix != replaces and renamed <= set(theirs) and all(name.startswith(replaces) for name in own)
    return {"declared": {"prefix": prefix, "replaces": replaces}} if fits else {}


def outline(config: Json) -> Json:
    model = skeleton(config)
    declared = getattr(model.config.get_text_config(), "max_position_embeddings", None)
    layers = linear_layers(model)
    return {
        "context": min(declared or 65_536, 65_536),
        "vocabulary": model.get_input_embeddings().weight.shape[0],
        "layers": layers,
    } | declared_names(config, layers)
