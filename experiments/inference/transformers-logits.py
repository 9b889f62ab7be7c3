"""The transformers side of transformers-logits.ts: the logits of the model in a folder.

Arguments: the folder, and tokens as JSON. Standard output: one line of JSON, the logits of every position.
"""

import json
import sys

import torch
from transformers import AutoModelForCausalLM

model, loading = AutoModelForCausalLM.from_pretrained(sys.argv[1], output_loading_info=True)
assert not any(loading.values()), loading
with torch.no_grad():
    logits = model(torch.tensor([json.loads(sys.argv[2])])).logits
print(json.dumps(logits.flatten().tolist()))
