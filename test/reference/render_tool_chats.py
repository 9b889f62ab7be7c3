"""Prints real chat templates, with the tokens and assistant mask that transformers gives a conversation under each."""

import json
import sys
from importlib.metadata import distribution

from transformers import AutoTokenizer


def template(name: str) -> str:
    return distribution("trl").locate_file(f"trl/chat_templates/{name}.jinja").read_text()


request = json.load(sys.stdin)
tokenizer = AutoTokenizer.from_pretrained(request["folder"])
results = []
for case in request["cases"]:
    # TRL's training variants render the same text, and mark the assistant's part of it.
    encoded = tokenizer.apply_chat_template(
        case["messages"],
        tools=case.get("tools"),
        chat_template=template(case["name"] + "_training"),
        return_dict=True,
        return_assistant_tokens_mask=True,
    )
    results.append({"jinja": template(case["name"]), **encoded})
print(json.dumps(results))
