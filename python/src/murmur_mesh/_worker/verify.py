"""For `murmur doctor --verify`: each way of training on the device, against a plain PEFT step on the CPU."""

import time
from collections.abc import Callable
from importlib.util import find_spec

import peft
import torch

from . import Json
from .architecture import linear_layers, skeleton
from .cut import stage_skeleton
from .device import Plan, dtype_for, find_device
from .loading import with_weights
from .model import AdaptedModel
from .stage import AdaptedStage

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

    adapter = torch.cat([tensor.detach().flatten() for tensor in trained])
    lora = {"rank": 8, "alpha": 1, "layers": layers}

    def whole(plan: Plan) -> Callable[[], torch.Tensor]:
        model = AdaptedModel(with_weights(skeleton(config), weights, plan), plan, lora)
        model.parameters.copy_(adapter)
        return lambda: model.gradients(examples)["values"][:-1].cpu()

    def split(plan: Plan) -> Callable[[], torch.Tensor]:
        stages = []
        for block, values in enumerate(adapter.chunk(2)):
            cut, zeros = stage_skeleton(config, [block])
            own = {name: weights[name] for name, _ in cut.named_parameters()} | zeros
            names = [layer["name"] for layer in linear_layers(cut)]
            stages.append(AdaptedStage(with_weights(cut, own, plan), plan, {**lora, "layers": names}))
            stages[-1].parameters.copy_(values)
        return lambda: pipeline_gradient(stages[0], stages[1], tokens.tolist())

    def trial(plan: Plan, gradient: Callable[[], torch.Tensor]) -> Json:
        error = float((gradient() - expected).norm() / expected.norm())
        start = time.perf_counter()
        for _ in range(TIMED_STEPS):
            gradient()
        speed = TIMED_STEPS * tokens.numel() / (time.perf_counter() - start)
        found = f"the gradient differs from PEFT's on the CPU by {error:.0e} (limit {TOLERANCES[plan.weights]})"
        rate = f"{speed:,.0f} tokens/s with {empty.num_parameters():,} parameters"
        return {"works": error <= TOLERANCES[plan.weights], "found": f"{found}; {rate}"}

    trials = {}
    for suffix, form in ("", whole), (" stage", split):
        dtype = dtype_for(device, None, float16=form is whole)
        plans = [Plan(device, each, rows=ROWS) for each in dict.fromkeys([torch.float32, dtype])]
        if find_spec("bitsandbytes"):
            plans.append(Plan(device, dtype, four_bit=True, checkpointing=True, rows=ROWS))
        for plan in plans:
            try:
                found = trial(plan, form(plan))
            except Exception as error:
                found = {"works": False, "found": " ".join(str(error).split())[:300] or repr(error)}
            trials[plan.weights + suffix] = found
    return {"trials": trials}


def pipeline_gradient(first: AdaptedStage, last: AdaptedStage, sequences: list[list[int]]) -> torch.Tensor:
    """With all sequences in flight at once, and through the host, as between peers."""

    def sent(reply: Json) -> memoryview:
        return memoryview(reply["values"].flatten().float().cpu().numpy())

    nothing, rows = memoryview(b""), list(range(len(sequences[0]) - 1))
    gradients = []
    for slot, tokens in enumerate(sequences):
        output = sent(last.forward(sent(first.forward(nothing, slot, True, tokens)), slot, True))
        gradients.append(sent(first.head(output, rows, tokens[1:], 1 / len(rows) / len(sequences), True))[:-2])
    for slot, gradient in enumerate(gradients):
        first.backward(sent(last.backward(gradient, slot, True)), slot, True)
    return torch.cat([stage.collect(nothing)["values"].cpu() for stage in (first, last)])
