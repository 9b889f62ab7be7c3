"""Lists the default config.json of every causal architecture, and names those that murmur has changed on their way."""

import contextlib
import json
import sys
from typing import Any

import transformers
from transformers.models.auto.modeling_auto import MODEL_FOR_CAUSAL_LM_MAPPING_NAMES


def defaults() -> list[str]:
    texts = []
    for kind in MODEL_FOR_CAUSAL_LM_MAPPING_NAMES:
        with contextlib.suppress(Exception):  # some have no defaults, or need other packages
            texts.append(transformers.CONFIG_MAPPING[kind]().to_json_string())
    return texts


def typed(text: str) -> str:
    """Unlike ==, it tells 30 from 30.0."""

    def untagged(value: dict[str, Any]) -> Any:
        return float(value["__float__"]) if "__float__" in value else value

    return json.dumps(json.loads(text, object_hook=untagged), sort_keys=True)


def changed(cases: list[list[str]]) -> list[str]:
    return [json.loads(texts[0])["model_type"] for texts in cases if len(set(map(typed, texts))) > 1]


request = json.load(sys.stdin)
json.dump(changed(request["cases"]) if request else defaults(), sys.stdout)
