"""One side of finetune-step.ts: LoRA steps in PEFT, in float32.

Usage: peft-step.py MODEL CONTEXT THREADS STEPS plain|checkpointing
"""

import json
import resource
import statistics
import sys
import time

import torch
from peft import LoraConfig, get_peft_model
from transformers import AutoModelForCausalLM


def measure(
    name: str, context: int, steps: int, checkpointing: bool
) -> dict[str, float]:
    base = AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32)
    if checkpointing:
        base.gradient_checkpointing_enable({"use_reentrant": False})
    model = get_peft_model(
        base, LoraConfig(r=8, lora_alpha=16, target_modules="all-linear")
    )
    model.train()
    adapter = [parameter for parameter in model.parameters() if parameter.requires_grad]
    optimizer = torch.optim.AdamW(adapter)
    row = torch.randint(base.config.vocab_size, (1, context))

    def step() -> float:
        began = time.perf_counter()
        optimizer.zero_grad()
        model(input_ids=row, labels=row, use_cache=False).loss.backward()
        torch.nn.utils.clip_grad_norm_(adapter, 1)
        optimizer.step()
        return time.perf_counter() - began

    seconds = [step() for _ in range(steps)]
    unit = 1 if sys.platform == "darwin" else 1024
    return {
        "stepSeconds": statistics.median_high(seconds[1:] or seconds),
        "peakBytes": unit * resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
    }


if __name__ == "__main__":
    context, threads, steps = map(int, sys.argv[2:5])
    torch.set_num_threads(threads)
    print(
        json.dumps(measure(sys.argv[1], context, steps, sys.argv[5] == "checkpointing"))
    )
