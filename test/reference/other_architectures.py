"""Saves tiny random models, and measures what murmur exports of them with transformers and PEFT alone."""

import json
import sys
from pathlib import Path
from typing import Any

import torch
import transformers
from peft import AutoPeftModelForCausalLM, PeftModel
from transformers import AutoConfig, AutoModelForCausalLM, AutoModelForImageTextToText, AutoTokenizer


def save(folder: str, config: dict[str, Any], floats: dict[str, int] | None = None) -> None:
    """Replaces the model in a folder, and keeps its tokenizer and end tokens."""
    generation = Path(folder, "generation_config.json")
    kept = generation.read_bytes()
    config |= {key: float(value) for key, value in (floats or {}).items()}
    torch.manual_seed(0)
    kind = AutoModelForImageTextToText if "vision_config" in config else AutoModelForCausalLM
    kind.from_config(AutoConfig.for_model(**config)).save_pretrained(folder)
    generation.write_bytes(kept)


def decode(tokenizer: Any, tokens: torch.Tensor) -> str:
    """Keeps the valid characters among stray byte tokens, where `tokenizer.decode` would replace the whole run."""
    pieces = tokenizer.convert_ids_to_tokens(tokens.tolist(), skip_special_tokens=True)
    data = b"".join(bytes.fromhex(piece[3:5]) if piece.startswith("<0x") else piece.encode() for piece in pieces)
    return data.decode(errors="replace").replace("▁", " ").removeprefix(" ")


@torch.no_grad()
def load(folder: str, prompt: str, count: int) -> dict[str, Any]:
    tokenizer = AutoTokenizer.from_pretrained(folder)
    tokens = tokenizer(prompt, return_tensors="pt").input_ids
    adapted = AutoPeftModelForCausalLM.from_pretrained(f"{folder}/adapter")
    with adapted.disable_adapter():
        base = adapted(tokens).logits
    generated = adapted.generate(input_ids=tokens, max_new_tokens=count)[0]
    # transformers returns the end token, which is no part of the text, even if the tokenizer does not call it special.
    if torch.isin(generated[-1], torch.tensor(adapted.generation_config.eos_token_id)):
        generated = generated[:-1]
    origin = adapted.active_peft_config.base_model_name_or_path
    declared = getattr(transformers, json.loads(Path(origin, "config.json").read_text())["architectures"][0])
    return {
        "declared": PeftModel.from_pretrained(declared.from_pretrained(origin), f"{folder}/adapter")(tokens)
        .logits.flatten()
        .tolist(),
        "base": base.flatten().tolist(),
        "adapted": adapted(tokens).logits.flatten().tolist(),
        "merged": AutoModelForCausalLM.from_pretrained(folder)(tokens).logits.flatten().tolist(),
        "text": decode(tokenizer, generated),
    }


request = json.load(sys.stdin)
json.dump([(save if request["task"] == "save" else load)(**case) for case in request["cases"]], sys.stdout)
