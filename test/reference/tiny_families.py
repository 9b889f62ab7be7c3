"""Saves a tiny random chat model of each family, or computes with it and with murmur's exports of it."""

import json
import re
import sys
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

import torch
from huggingface_hub import snapshot_download
from peft import PeftModel
from tokenizers import ByteLevelBPETokenizer, Tokenizer
from transformers import AutoConfig, AutoModelForCausalLM, AutoTokenizer, PreTrainedTokenizerFast

from peft_gradients import masked_gradients

SIZES = {
    "vocab_size": 384,  # more than the tokenizer has, as in most released models
    "hidden_size": 64,
    "intermediate_size": 96,
    "num_hidden_layers": 2,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "max_position_embeddings": 1024,
    **dict.fromkeys(["bos_token_id", "eos_token_id", "pad_token_id"]),
}


def chat_template(name: str) -> str:
    if "/" in name:
        folder = Path(snapshot_download(name, allow_patterns=["tokenizer_config.json", "*.jinja"]))
        config = json.loads((folder / "tokenizer_config.json").read_text())
        source = config.get("chat_template") or (folder / "chat_template.jinja").read_text()
    else:
        source = distribution("trl").locate_file(f"trl/chat_templates/{name}.jinja").read_text()
    # The date may change between murmur's rendering and Python's.
    return re.sub(r"strftime_now\(.*?\)", 'strftime_now("today")', source)


def save(family: dict[str, Any], request: dict[str, Any]) -> None:
    folder = Path(family["folder"])
    released = {**SIZES, **family["config"]}
    (folder / "config.json").write_text(json.dumps(released))
    torch.manual_seed(0)
    model = AutoModelForCausalLM.from_config(AutoConfig.from_pretrained(folder))
    for parameter in model.parameters():
        parameter.data += (0.2 if parameter.ndim == 1 else 0.1) * torch.randn_like(parameter)
    template = chat_template(family["template"])
    bpe = ByteLevelBPETokenizer()
    bpe.train_from_iterator([json.dumps(request["conversations"])], vocab_size=340, show_progress=False)
    bpe.add_special_tokens(re.findall(r"<\|\w+\|>|<\w+_of_turn>|</?think>", template))
    tokenizer = PreTrainedTokenizerFast(
        tokenizer_object=Tokenizer.from_str(bpe.to_str()),
        bos_token="<s>",
        eos_token=family["eos"],
        chat_template=template,
    )
    for name in ("base", "resaved"):
        model.save_pretrained(folder / name)
        tokenizer.save_pretrained(folder / name)
    (folder / "base/config.json").write_text(json.dumps({**released, "architectures": [type(model).__name__]}))


def compute(family: dict[str, Any], request: dict[str, Any]) -> dict[str, Any]:
    folder = Path(family["folder"])
    base, exported = (AutoModelForCausalLM.from_pretrained(folder / name) for name in ("base", "exported"))
    logits = [model(torch.tensor([request["tokens"]])).logits.flatten().tolist() for model in (base, exported)]
    tokenizer = PreTrainedTokenizerFast.from_pretrained(folder / "base")
    adapted = PeftModel.from_pretrained(base, folder / "adapter", is_trainable=True).eval()
    return {
        "logits": logits[0],
        "exportedLogits": logits[1],
        "exportedEos": AutoTokenizer.from_pretrained(folder / "exported").eos_token,
        **masked_gradients(adapted, tokenizer, request["conversations"]),
    }


def main() -> None:
    request = json.load(sys.stdin)
    task = {"save": save, "compute": compute}[request["task"]]
    json.dump([task(family, request) for family in request["families"]], sys.stdout)


if __name__ == "__main__":
    main()
