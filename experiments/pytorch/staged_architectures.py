"""Cuts a tiny random model of each causal architecture in transformers in two, and compares it with the whole.

    PYTHONPATH=python/src python experiments/pytorch/staged_architectures.py [model_type ...]

A row says `equal` if the stages give the whole model's logits, in one pass and token by token, within 1e-4 of their
norm. `untested` means that the shrunk configuration does not run even unsplit.
"""

import json
import re
import sys
import warnings
from collections import Counter
from tempfile import TemporaryDirectory
from typing import Any

import torch
import transformers
from safetensors.torch import load_file
from transformers.models.auto.modeling_auto import MODEL_FOR_CAUSAL_LM_MAPPING_NAMES

from murmur_mesh._worker import Refusal
from murmur_mesh._worker.architecture import skeleton
from murmur_mesh._worker.cut import stage_skeleton
from murmur_mesh._worker.decoding import DecodingStage
from murmur_mesh._worker.device import CPU, Plan
from murmur_mesh._worker.loading import with_weights

BLOCKS, VOCABULARY, MOST_PARAMETERS = 4, 64, 20e6
SIZES = {
    r"(num_hidden_|n_|num_|decoder_)layers?": BLOCKS,
    r"hidden_size|n_embd|d_model|word_embed_proj_dim|embedding_size|lru_width|attention_hidden_size": 64,
    r".*(intermediate|ffn_hidden|ff)_size.*|.*ffn_dim|n_inner|dff|.*lora_rank": 32,
    r"(num_|n_)(attention_|key_value_|kv_)?heads?|decoder_attention_heads": 4,
    r"head_dim|v_head_dim|qk_head_dim|rotary_dim|mamba_d_state|(ssm_)?state_size": 16,
    r"qk_(rope|nope)_head_dim|(mamba_)?chunk_size": 8,
    r"(num_|n_|moe_num_)(local_|routed_)?experts": 4,
    r"num_experts_per_tok(en)?|moe_k|moe_topk": 2,
    r"n_groups?|topk_group|first_k_dense_replace": 1,
    r"vocab_size.*": VOCABULARY,
    r"sliding_window": 4,
    r"attn_layer_period": 2,
    r"attn_layer_offset": 1,
    r"mamba_(n|num)_heads": 8,
    r"mamba_(d_head|head_dim)": 16,
}


def shrunk(config: dict[str, Any]) -> dict[str, Any]:
    layers = next((value for key, value in config.items() if re.fullmatch(next(iter(SIZES)), key)), None)
    small: dict[str, Any] = {}
    for key, value in config.items():
        size = next((size for pattern, size in SIZES.items() if re.fullmatch(pattern, key)), None)
        if key == "per_layer_config" and value:
            small[key] = {index: shrunk(own) for index, own in value.items() if int(index) < BLOCKS}
        elif isinstance(value, dict):
            small[key] = shrunk(value)
        elif isinstance(value, list) and len(value) == layers:
            kinds = [each for each in value if each != value[0]] or value  # A hybrid keeps both kinds of blocks.
            small[key] = [value[0], kinds[0]] * (BLOCKS // 2)
        elif key.endswith("_token_id") and isinstance(value, int):
            small[key] = 0
        else:
            small[key] = size if size and type(value) is int and value else value
    if "num_key_value_heads" in small:
        small["num_key_value_heads"] = 4
    if "head_dim" in small:
        small["head_dim"] = 8 if "qk_rope_head_dim" in small else 16
    if small.get("num_experts_per_tok", 2) is None:
        small["num_experts_per_tok"] = 2
    if small.get("model_type") == "mamba2":
        small["num_heads"] = 8
    return small


def whole_model(kind: str, tokens: torch.Tensor) -> tuple[dict[str, Any], dict[str, torch.Tensor], list[torch.Tensor]]:
    """The configuration, the tensors under the names that files give them, and the logits of all tokens and of five."""
    config = shrunk(json.loads(transformers.CONFIG_MAPPING[kind]().to_json_string(use_diff=False)))
    empty = skeleton(config)
    if empty.num_parameters() > MOST_PARAMETERS:
        raise ValueError("it stays too large")
    model = type(empty)(empty.config).float().eval()
    for tensor in model.parameters():
        tensor.add_(0.05 * torch.randn_like(tensor))  # Some families begin with blocks that do nothing.
    with TemporaryDirectory() as folder:
        model.save_pretrained(folder)
        tensors = load_file(f"{folder}/model.safetensors")
    return config, tensors, [model(input_ids=each, use_cache=False).logits[0] for each in (tokens, tokens[:, :5])]


def load_stage(config: dict[str, Any], tensors: dict[str, torch.Tensor], blocks: list[int]) -> DecodingStage:
    empty, zeros = stage_skeleton(config, blocks)
    indices = {name: re.search(r"\.(\d+)\.", name) for name in tensors}
    own = {name: tensors[name] for name, found in indices.items() if 0 in blocks or (found and int(found[1]) in blocks)}
    plan = Plan(CPU, torch.float32)
    return DecodingStage(with_weights(empty, own | zeros, plan), plan, None)


def staged_logits(first: DecodingStage, last: DecodingStage, tokens: list[int], starts: list[int]) -> torch.Tensor:
    def sent(reply: dict[str, Any]) -> memoryview:
        return memoryview(reply["values"].flatten().numpy())

    pieces = []
    for start, end in zip(starts, [*starts[1:], len(tokens)], strict=True):
        states = sent(first.extend(memoryview(b""), 0, [start], tokens[start:end]))
        pieces.append(first.logits(sent(last.extend(states, 0, [start])))["values"])
    return torch.cat(pieces)


@torch.no_grad()
def outcome(kind: str) -> tuple[str, str]:
    torch.manual_seed(0)
    tokens = torch.randint(3, VOCABULARY, (1, 10))
    try:
        config, tensors, (expected, early) = whole_model(kind, tokens)
    except Refusal:
        return "not causal", ""
    except Exception as error:
        return "untested", repr(error)
    if (early - expected[:5]).norm() > 1e-4 * early.norm():
        return "not causal", ""
    try:
        count = len(stage_skeleton(config, [0, 1])[0].traced_blocks.extras)
    except Refusal as refusal:
        return "refused", str(refusal).partition("because ")[2]
    try:
        first, last = (load_stage(config, tensors, list(each)) for each in (range(2), range(2, count)))
        found = [staged_logits(first, last, tokens[0].tolist(), starts) for starts in ([0], [0, 5, 7, 8, 9])]
    except Exception as error:
        return "FAILED", repr(error)
    errors = [float((each - expected).norm() / expected.norm()) for each in found]
    if not all(error < 1e-4 for error in errors):
        return "DIFFERENT", str(errors)
    return "equal" if first.has_cache and last.has_cache else "equal, without a KV cache", ""


def main() -> None:
    warnings.simplefilter("ignore")
    transformers.logging.set_verbosity(transformers.logging.CRITICAL)
    transformers.logging.disable_progress_bar()
    counts = Counter[str]()
    for kind in sys.argv[1:] or MODEL_FOR_CAUSAL_LM_MAPPING_NAMES:
        result, detail = outcome(kind)
        counts[result] += 1
        print(f"{kind}\t{result}\t{detail[:160]}", flush=True)
    print(f"transformers {transformers.__version__}: {dict(counts)}")


if __name__ == "__main__":
    main()
