"""What transformers reads from model folders: token ids, rendered chats and generation settings."""

import json
import sys
from pathlib import Path
from typing import Any

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer, ProcessorMixin

NOT_SETTINGS = {"transformers_version", "_from_model_config", "use_cache", "output_attentions", "output_hidden_states"}


def generation(folder: str) -> dict[str, Any]:
    model: Any = AutoModelForCausalLM.from_pretrained(folder)
    model.generate(torch.tensor([[5, 6]]), max_new_tokens=1)  # refuses a temperature of 2 that should be 2.0
    settings = model.generation_config.to_diff_dict()
    return {key: value for key, value in settings.items() if key not in NOT_SETTINGS and not key.endswith("_token_id")}


def read(folder: str, texts: list[str], messages: list[Any], tools: list[Any]) -> dict[str, Any]:
    tokenizer: Any = AutoTokenizer.from_pretrained(folder)
    template = None if tokenizer.chat_template else ProcessorMixin.get_processor_dict(folder)[0]["chat_template"]
    if template and "selectattr" in template:
        messages = [each | {"content": [{"type": "text", "text": each["content"]}]} for each in messages]
    options = {"chat_template": template, "add_generation_prompt": True, "tokenize": False}
    chats = [tokenizer.apply_chat_template(messages, tools=offered, **options) for offered in (None, tools)]
    return {
        "tokens": [tokenizer.encode(text) for text in [*texts, *chats]],
        "chats": chats,
        "generation": generation(folder) if Path(folder, "config.json").exists() else {},
    }


request = json.load(sys.stdin)
json.dump([read(folder, **request["probes"]) for folder in request["folders"]], sys.stdout)
