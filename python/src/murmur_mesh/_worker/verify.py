"""For `murmur doctor --verify`: each way of training on the device, against a plain PEFT step on the CPU."""

import time
from importlib.util import find_spec

import peft
import torch

from . import Json
from .architecture import linear_layers, skeleton
from .device import Plan, dtype_for, find_device
from .loading import with_weights
from .model import AdaptedModel

TOLERANCES = {"float32": 0.01, "float16": 0.02, "bfloat16": 0.1, "nf4": 0.6}
"""Relative, of the gradient. Rounding to 4 bits changes each weight by about a tenth."""

ROWS = 4
TIMED_STEPS = 3


def verify() -> Json:
    device = find_device()
    width, length = (64, 32) if device.kind == "cpu" else (512, 256)
    config = {
        "model_type": "llama",
        "num_hidden_layers": 2,
        "hidden_size": width,
        "intermediate_size": 4 * width,
        "num_attention_heads": width // 32,
        "vocab_size": 512,
    }
    torch.manual_seed(0)
    empty = skeleton(config)
    reference = type(empty)(empty.config)
    weights = dict(reference.state_dict())
    layers = [layer["name"] for layer in linear_layers(empty)]
    peft.get_peft_model(reference, peft.LoraConfig(r=8, lora_alpha=1, target_modules=layers, init_lora_weights=False))
    tokens = torch.randint(512, (ROWS, length))
    reference(input_ids=tokens, labels=tokens).loss.backward()
    trained = [tensor for tensor in reference.parameters() if tensor.requires_grad]
    expected = torch.cat([tensor.grad.flatten() for tensor in trained])
    examples = [{"tokens": row, "trained": [True] * length} for row in tokens.tolist()]

    def trial(plan: Plan) -> Json:
        model = AdaptedModel(
            with_weights(skeleton(config), weights, plan), plan, {"rank": 8, "alpha": 1, "layers": layers}
        )
        model.parameters.copy_(torch.cat([tensor.detach().flatten() for tensor in trained]))
        error = float((model.gradients(examples)["values"][:-1].cpu() - expected).norm() / expected.norm())
        start = time.perf_counter()
        for _ in range(TIMED_STEPS):
            model.gradients(examples)["values"].cpu()
        speed = TIMED_STEPS * tokens.numel() / (time.perf_counter() - start)
        found = f"the gradient differs from PEFT's on the CPU by {error:.0e} (limit {TOLERANCES[plan.weights]})"
        rate = f"{speed:,.0f} tokens/s with {empty.num_parameters():,} parameters"
        return {"works": error <= TOLERANCES[plan.weights], "found": f"{found}; {rate}"}

    plans = [Plan(device, torch.float32, rows=ROWS)]
    if device.kind != "cpu":
        plans.append(Plan(device, dtype_for(device, None, float16=True), rows=ROWS))
    if find_spec("bitsandbytes"):
        plans.append(Plan(device, plans[-1].dtype, four_bit=True, checkpointing=True, rows=ROWS))
    trials = {}
    for plan in plans:
        try:
            trials[plan.weights] = trial(plan)
        except Exception as error:
            trials[plan.weights] = {"works": False, "found": " ".join(str(error).split())[:300] or repr(error)}
    return {"trials": trials}
