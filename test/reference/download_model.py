"""Downloads a model into Hugging Face's cache and prints its folder."""

import json
import sys

from huggingface_hub import snapshot_download

request = json.load(sys.stdin)
files = ["config.json", "generation_config.json", "tokenizer*.json", "special_tokens_map.json"]
if request["weights"]:
    files.append("model.safetensors")
json.dump(snapshot_download(request["repository"], allow_patterns=files), sys.stdout)
