"""Loads models in transformers, or adapters in PEFT, as a user would, and prints their greedy answers."""

import json
import sys
from typing import Any

import torch
from peft import AutoPeftModelForCausalLM, PeftModel
from transformers import AutoModelForCausalLM, AutoTokenizer


def load(folder: str, adapter: bool = False, base: str | None = None) -> Any:
    if base is not None:
        return PeftModel.from_pretrained(load(base), folder)
    loader = AutoPeftModelForCausalLM if adapter else AutoModelForCausalLM
    return loader.from_pretrained(folder, dtype=torch.float32)


def answer(source: dict[str, Any], question: str, max_tokens: int) -> dict[str, Any]:
    model = load(**source)
    tokenizer = AutoTokenizer.from_pretrained(source["folder"])
    messages = [{"role": "user", "content": question}]
    inputs = tokenizer.apply_chat_template(messages, add_generation_prompt=True, return_tensors="pt")
    length = inputs["input_ids"].shape[1]
    tokens = model.generate(**inputs, max_new_tokens=max_tokens, do_sample=False)[0, length:]
    return {
        "answer": {
            "text": tokenizer.decode(tokens, skip_special_tokens=True),
            "finishReason": "stop" if len(tokens) < max_tokens else "length",
            "promptTokens": length,
        },
        "questionTokens": tokenizer(question)["input_ids"],
        "special": [tokenizer.bos_token, tokenizer.eos_token, tokenizer.pad_token],
    }


request = json.load(sys.stdin)
print(json.dumps([answer(source, request["question"], request["maxTokens"]) for source in request["sources"]]))
