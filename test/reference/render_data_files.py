"""Loads data files with `datasets`, and prints the tokens and assistant masks that transformers gives their rows."""

import json
import sys
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

from datasets import Dataset
from transformers import PreTrainedTokenizerFast


def template(name: str) -> str:
    return distribution("trl").locate_file(f"trl/chat_templates/{name}.jinja").read_text()


def messages_of(row: dict[str, Any], data: Dataset) -> list[dict[str, Any]]:
    if "messages" in row:
        for message in row["messages"]:
            message["content"] = message.get("content") or ""
        return list(row["messages"])
    if "label" in row:
        row = {"prompt": row["text"], "completion": data.features["label"].int2str(row["label"])}
    if isinstance(row["prompt"], list):
        return [*row["prompt"], *row["completion"]]
    return [{"role": "user", "content": row["prompt"]}, {"role": "assistant", "content": str(row["completion"])}]


request = json.load(sys.stdin)
# AutoTokenizer would replace the pre-tokenizer of SmolLM2's file with that of GPT-2.
tokenizer = PreTrainedTokenizerFast.from_pretrained(request["folder"])
files = []
for path in request["paths"]:
    load = Dataset.from_parquet if Path(path).suffix == ".parquet" else Dataset.from_json
    data = load(path, cache_dir=request["cache"])
    encoded = [
        tokenizer.apply_chat_template(
            messages_of(row, data),
            tools=row.get("tools"),
            chat_template=template("qwen3_training"),
            return_dict=True,
            return_assistant_tokens_mask=True,
        )
        for row in data
        if row.get("label") != -1
    ]
    files.append([dict(each) for each in encoded])
prompts = [tokenizer.apply_chat_template(**each, tokenize=False) for each in request["prompts"]]
print(json.dumps({"jinja": template("qwen3"), "files": files, "prompts": prompts}))
