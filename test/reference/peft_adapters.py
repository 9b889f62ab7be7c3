"""Saves random adapters on tiny random models with PEFT, and gives the logits that PEFT computes from their files."""

import json
import shutil
import sys
from pathlib import Path
from typing import Any

import torch
from peft import PeftModel, get_peft_config, get_peft_model
from transformers import AutoConfig, AutoModelForCausalLM


def save(case: dict[str, Any], request: dict[str, Any]) -> Any:
    base, adapter = (str(Path(case["folder"]) / name) for name in ("base", "adapter"))
    torch.manual_seed(0)
    shutil.copytree(request["tokenizer"], base)
    AutoModelForCausalLM.from_config(AutoConfig.for_model(**case["model"])).save_pretrained(base)
    config = get_peft_config({"peft_type": "LORA", "task_type": "CAUSAL_LM", **case["peft"]})
    model = get_peft_model(AutoModelForCausalLM.from_pretrained(base), config)
    for parameter in model.parameters():
        if parameter.requires_grad:
            parameter.data += 0.1 * torch.randn_like(parameter)
    model.to(getattr(torch, case.get("dtype", "float32"))).save_pretrained(adapter)
    loaded = PeftModel.from_pretrained(AutoModelForCausalLM.from_pretrained(base), adapter).eval()
    return loaded(torch.tensor([request["tokens"]])).logits.flatten().tolist()


def main() -> None:
    request = json.load(sys.stdin)
    json.dump([save(case, request) for case in request["cases"]], sys.stdout)


if __name__ == "__main__":
    main()
