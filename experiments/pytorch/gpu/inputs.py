"""The bases and examples of the GPU's cases. card.py names the environment variables."""

import csv
import json
import os
import random
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Any

DATA = Path(os.environ["DATA"])
WORK = Path(os.environ.get("WORK") or os.environ.setdefault("WORK", tempfile.mkdtemp(prefix="murmur-gpu-")))
TOKENIZER = os.environ.get("TOKENIZER", "HuggingFaceTB/SmolLM2-135M-Instruct")
TINY = bool(os.environ.get("TINY"))

SHAPES = {
    "tiny": (32, 2, 2, 2, 64, 49152),
    "135m": (576, 30, 9, 3, 1536, 49152),
    "1b": (2048, 16, 32, 8, 8192, 128256),
    "8b": (4096, 32, 32, 8, 14336, 128256),
}
"""Width, layers, heads, key-value heads, inner width and vocabulary of SmolLM2, Llama 3.2 and Llama 3.1."""


def llama(size: str, device: str) -> Any:
    """Random weights in a real model's shape, which take the same time and memory."""
    import torch
    import transformers

    keys = "hidden_size num_hidden_layers num_attention_heads num_key_value_heads intermediate_size vocab_size"
    shape = dict(zip(keys.split(), SHAPES["tiny" if TINY else size], strict=True))
    config = transformers.LlamaConfig(**shape, max_position_embeddings=8192, tie_word_embeddings=size != "8b")
    torch.manual_seed(0)
    with torch.device(device):
        return transformers.AutoModelForCausalLM.from_config(config, dtype=torch.bfloat16)


def base(size: str) -> Path:
    """Returns the folder of such a model, with SmolLM2's tokenizer."""
    folder = WORK / f"base-{size}"
    if not (folder / "tokenizer.json").exists():
        import torch
        import transformers

        llama(size, "cpu" if TINY else "cuda").save_pretrained(folder, max_shard_size="5GB")
        torch.cuda.empty_cache()
        transformers.AutoTokenizer.from_pretrained(TOKENIZER).save_pretrained(folder)
    return folder


def write(name: str, pairs: Iterable[tuple[str, str]]) -> Path:
    lines = (json.dumps({"prompt": prompt, "completion": completion}) + "\n" for prompt, completion in pairs)
    (WORK / name).write_text("".join(lines))
    return WORK / name


def intents(name: str, count: int) -> list[Path]:
    """Two sites' files of Banking77's questions, with other intents each. An example has about 55 tokens."""
    with (DATA / "banking77/train.csv").open(newline="", encoding="utf-8") as file:
        rows = [(row["text"], row["category"]) for row in csv.DictReader(file)]
    names = sorted({intent for _, intent in rows})
    random.Random(0).shuffle(rows)
    return [write(f"{name}-{i}.jsonl", [row for row in rows if row[1] in names[i::2]][:count]) for i in range(2)]


def passages(name: str, count: int) -> list[Path]:
    """Two sites' files of Shakespeare. An example has about 150 to 900 tokens, two thirds of which are the answer."""
    text, draw = (DATA / "tinyshakespeare.txt").read_text(), random.Random(0)

    def passage() -> tuple[str, str]:
        at, size = draw.randrange(len(text) - 3000), draw.randrange(400, 2700) // (8 if TINY else 1)
        return text[at : at + size // 3], text[at + size // 3 : at + size]

    return [write(f"{name}-{i}.jsonl", [passage() for _ in range(count)]) for i in range(2)]
