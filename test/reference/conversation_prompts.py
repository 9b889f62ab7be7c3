"""Prints every chat template that TRL ships and a small tokenizer for them or, given requests, transformers' tokens."""

import json
import re
import sys
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

from tokenizers import ByteLevelBPETokenizer, Tokenizer

MARKER = r"<\|[\w\"]+\|?>|<\w+\|>|<｜[^｜]+｜>|</?think>|<\w+_of_\w+>|\[/?[A-Z_]+\]"


def templates(words: list[str], ends: list[str]) -> dict[str, Any]:
    folder = Path(str(distribution("trl").locate_file("trl/chat_templates")))
    sources = {path.stem: path.read_text() for path in sorted(folder.glob("*.jinja"))}
    bpe = ByteLevelBPETokenizer()
    bpe.train_from_iterator([*words * 100, *list(sources.values())[::10]], vocab_size=2000, show_progress=False)
    bpe.add_special_tokens(sorted({"<s>", *ends, *re.findall(MARKER, "".join(sources.values()))}))
    return {"templates": sources, "tokenizer": bpe.to_str()}


def tokens(tokenizer: str, templates: list[str], requests: list[dict[str, Any]]) -> list[Any]:
    from jinja2 import TemplateError
    from transformers import PreTrainedTokenizerFast

    own = PreTrainedTokenizerFast(tokenizer_object=Tokenizer.from_str(tokenizer), bos_token="<s>", eos_token="</s>")

    def render(template: int, **request: Any) -> Any:
        try:
            return own.apply_chat_template(**request, chat_template=templates[template], return_dict=False)
        except (TemplateError, TypeError):
            return None

    return [render(**request) for request in requests]


given = json.load(sys.stdin)
print(json.dumps(tokens(**given) if "requests" in given else templates(**given)))
