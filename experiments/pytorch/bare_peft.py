"""The bare PEFT loop of backend-speed.ts: one step for each line of examples on stdin."""

import json
import sys

import torch
from peft import LoraConfig, get_peft_model
from torch.nn.utils.rnn import pad_sequence
from transformers import AutoModelForCausalLM

torch.set_num_threads(1)
base = AutoModelForCausalLM.from_pretrained(sys.argv[1], dtype=torch.float32)
model = get_peft_model(base, LoraConfig(r=8, lora_alpha=16, target_modules="all-linear"))
parameters = [tensor for tensor in model.parameters() if tensor.requires_grad]
optimizer = torch.optim.AdamW(parameters, lr=1e-3, fused=True)
for line in sys.stdin:
    tokens, trained = (
        pad_sequence([torch.tensor(example[key]) for example in json.loads(line)], batch_first=True)
        for key in ("tokens", "trained")
    )
    loss = model(input_ids=tokens, labels=tokens.where(trained, -100), use_cache=False).loss
    loss.backward()
    torch.nn.utils.clip_grad_norm_(parameters, 1)
    optimizer.step()
    optimizer.zero_grad()
    print(loss.item(), flush=True)
