"""The bases and examples of the GPU's cases. card.py names the environment variables."""

import json
import os
import random
import tempfile
from pathlib import Path
from typing import Any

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

CHARACTERS = {"short": (30, 150), "long": (500, 3400)}
"""With the chat template, examples then have about 40 to 70 tokens, or 150 to 900."""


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


def book() -> str:
    files = sorted((Path(__file__).parents[3] / "texts/moby-dick").glob("*.txt"))
    return "".join(file.read_text(encoding="utf-8") for file in files)


def examples(name: str, count: int, kind: str = "short") -> list[Path]:
    """Two sites' files of passages, two thirds of which are the answer."""
    text, draw = book(), random.Random(0)

    def line() -> str:
        at, size = draw.randrange(len(text) - 4000), draw.randrange(*CHARACTERS["short" if TINY else kind])
        return json.dumps({"prompt": text[at : at + size // 3], "completion": text[at + size // 3 : at + size]}) + "\n"

    files = [WORK / f"{name}-{site}.jsonl" for site in range(2)]
    for file in files:
        file.write_text("".join(line() for _ in range(count)))
    return files
