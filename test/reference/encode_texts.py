"""Prints the tokens that Python's tokenizers gives texts, and the texts that it decodes from them."""

import json
import sys

from tokenizers import Tokenizer

request = json.load(sys.stdin)
results = []
for content in request["tokenizers"]:
    tokenizer = Tokenizer.from_str(json.dumps(content))
    tokens = [tokenizer.encode(text, add_special_tokens=False).ids for text in request["texts"]]
    results.append({"tokens": tokens, "texts": tokenizer.decode_batch(tokens, skip_special_tokens=False)})
print(json.dumps(results))
