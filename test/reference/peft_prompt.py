"""Logits, masked loss and gradients of exported soft prompts, by transformers and PEFT."""

import json
import sys
from typing import Any

import torch
from peft import PeftModel
from transformers import AutoModelForCausalLM, AutoTokenizer

from peft_gradients import masked_gradients


def compute(case: dict[str, str], request: dict[str, Any]) -> dict[str, Any]:
    base = AutoModelForCausalLM.from_pretrained(case["base"], dtype=torch.float32)
    model = PeftModel.from_pretrained(base, case["adapter"]).eval()
    model.prompt_encoder.requires_grad_(True)  # PEFT refuses `is_trainable` for a soft prompt
    tokenizer = AutoTokenizer.from_pretrained(case["base"])
    return {
        "logits": model(torch.tensor([request["tokens"]])).logits.flatten().tolist(),
        **masked_gradients(model, tokenizer, request["conversations"]),
    }


def main() -> None:
    request = json.load(sys.stdin)
    json.dump([compute(case, request) for case in request["cases"]], sys.stdout)


if __name__ == "__main__":
    main()
