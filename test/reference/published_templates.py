"""Prints the published chat templates that TRL ships or, given templates and requests, the prompts of transformers."""

import json
import sys
from importlib.metadata import distribution
from pathlib import Path
from typing import Any


def published() -> dict[str, str]:
    folder = Path(str(distribution("trl").locate_file("trl/chat_templates")))
    # The training variants are TRL's own edits.
    return {path.stem: path.read_text() for path in sorted(folder.glob("*.jinja")) if "_training" not in path.stem}


def prompts(cases: list[dict[str, Any]]) -> list[str | None]:
    from jinja2 import TemplateError
    from tokenizers import Tokenizer, models
    from transformers import PreTrainedTokenizerFast

    tokenizer = PreTrainedTokenizerFast(tokenizer_object=Tokenizer(models.BPE()), bos_token="<s>", eos_token="</s>")

    def render(case: dict[str, Any]) -> str | None:
        try:
            return str(tokenizer.apply_chat_template(**case, tokenize=False, add_generation_prompt=True))
        except (TemplateError, TypeError):
            return None

    return [render(case) for case in cases]


request = json.load(sys.stdin)
print(json.dumps(published() if request is None else prompts(request)))
