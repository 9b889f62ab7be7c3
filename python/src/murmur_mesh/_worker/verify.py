"""For `murmur doctor --verify`: each way of computing on the device, against plain PEFT on the CPU."""

import time
from collections.abc import Callable
from functools import cache, partial
from importlib.util import find_spec
from itertools import pairwise
from typing import Any

import peft
import torch

from . import Json
from .architecture import linear_layers, skeleton
from .cut import stage_skeleton
from .decoding import DecodingStage
from .device import CPU, Device, Plan, dtype_for, find_device
from .loading import with_weights
from .model import AdaptedModel
from .rehearsal import Rehearsal
from .stage import AdaptedStage
from .tuning import Tuning

TOLERANCES = {"float32": 0.01, "float16": 0.02, "bfloat16": 0.1, "nf4": 0.6}
"""Relative, of the gradient or the logits. Rounding to 4 bits changes each weight by about a tenth."""

ROWS = 4
PREFIX = 8
"""The tokens that all rows begin with, which a packed pass holds once."""
VOCABULARY = 512
TIMED_STEPS = 3
LORA = {"rank": 8, "alpha": 1}
NOTHING = memoryview(b"")

FAMILIES: dict[str, Json] = {
    "dense": {"model_type": "llama"},
    "window": {"model_type": "mistral", "sliding_window": 8},
    "mixture": {"model_type": "mixtral", "num_local_experts": 4, "num_experts_per_tok": 2},
    "recurrent": {"model_type": "mamba", "state_size": 8},
}

Computation = Callable[[], torch.Tensor]


class Reference:
    """A random model of two blocks, with the logits and the adapter's gradient that PEFT computes on the CPU."""

    def __init__(self, device: Device, family: str) -> None:
        width, length = (64, 32) if device.kind == "cpu" else (512, 256)
        heads = dict.fromkeys(["num_attention_heads", "num_key_value_heads"], width // 32)
        sizes = {"num_hidden_layers": 2, "hidden_size": width, "intermediate_size": 2 * width, "vocab_size": VOCABULARY}
        self.config = FAMILIES[family] | sizes | heads
        torch.manual_seed(0)
        empty = skeleton(self.config)
        model = type(empty)(empty.config)
        self.weights = dict(model.state_dict())
        self.parameters: int = empty.num_parameters()
        lora = peft.LoraConfig(r=8, lora_alpha=1, target_modules=lora_for(empty)["layers"], init_lora_weights=False)
        peft.get_peft_model(model, lora).eval()
        tokens = torch.randint(VOCABULARY, (ROWS, length))
        tokens[:, :PREFIX] = tokens[0, :PREFIX]
        output = model(input_ids=tokens, labels=tokens, use_cache=False)
        output.loss.backward()
        trained = [tensor for tensor in model.parameters() if tensor.requires_grad]
        self.tokens: list[list[int]] = tokens.tolist()
        self.logits = output.logits.detach()
        # Mamba reads some layers' weights directly, so their adapters get no gradient.
        self.gradient = torch.cat(
            [(0 * each if each.grad is None else each.grad).detach().flatten() for each in trained]
        )
        self.adapter = torch.cat([tensor.detach().flatten() for tensor in trained])

    def stages(self, kind: type[AdaptedModel], plan: Plan) -> list[Any]:
        stages = []
        for block, values in enumerate(self.adapter.chunk(2)):
            cut, zeros = stage_skeleton(self.config, [block])
            own = {name: self.weights[name] for name, _ in cut.named_parameters()} | zeros
            stages.append(kind(with_weights(cut, own, plan), plan, lora_for(cut)))
            stages[-1].parameters.copy_(values)
        return stages


def lora_for(model: Any) -> Json:
    return LORA | {"layers": [layer["name"] for layer in linear_layers(model)]}


def adapted(reference: Reference, plan: Plan) -> tuple[AdaptedModel, list[Json]]:
    """Returns the unsplit model, and the reference's examples."""
    plan.tokens = len(reference.tokens[0])
    empty = skeleton(reference.config)
    model = AdaptedModel(with_weights(empty, reference.weights, plan), plan, lora_for(empty))
    model.parameters.copy_(reference.adapter)
    return model, [{"tokens": row, "trained": [True] * len(row)} for row in reference.tokens]


def whole(reference: Reference, plan: Plan) -> Computation:
    model, examples = adapted(reference, plan)
    return lambda: model.gradients(examples)["values"][:-1].cpu()


def split(reference: Reference, plan: Plan) -> Computation:
    first, last = reference.stages(AdaptedStage, plan)
    return partial(pipeline_gradient, first, last, reference.tokens)


def packed(reference: Reference, plan: Plan) -> Computation:
    first, last = reference.stages(AdaptedStage, plan)
    return partial(packed_gradient, first, last, reference.tokens)


def generating(reference: Reference, plan: Plan) -> Computation:
    first, last = reference.stages(DecodingStage, plan)
    return partial(pipeline_logits, first, last, reference.tokens)


def verify() -> Json:
    device = find_device()
    device.prepare()
    reference_of = cache(partial(Reference, device))

    def trial(form: Callable[[Reference, Plan], Computation], plan: Plan, family: str = "dense") -> Json:
        try:
            reference = reference_of(family)
            return compare(reference, form(reference, plan), TOLERANCES[plan.weights], form is generating)
        except Exception as error:
            return {"works": False, "found": described(error)}

    trials: Json = {}
    for suffix, form in ("", whole), (" stage", split):
        dtype = dtype_for(device, None, float16=form is whole)
        plans = [Plan(device, each, rows=ROWS) for each in dict.fromkeys([torch.float32, dtype])]
        if find_spec("bitsandbytes"):
            plans.append(Plan(device, dtype, four_bit=True, checkpointing=True, rows=ROWS))
        trials |= {plan.weights + suffix: trial(form, plan) for plan in plans}
    # The other trials use the precision that a stage gets on this device.
    usual = partial(Plan, device, dtype_for(device, None, float16=False))
    trials["sliding window"] = trial(whole, usual(rows=ROWS), "window")
    trials["mixture"] = trial(whole, usual(rows=ROWS), "mixture")
    trials["recurrent"] = trial(whole, usual(rows=ROWS), "recurrent")
    if device != CPU:
        trials["packed step"] = rehearse(reference_of("window"), usual(rows=ROWS), Tuning.rehearse_packed)
    if device.has_graphs:
        trials["replayed step"] = rehearse(reference_of("dense"), usual(rows=ROWS), Tuning.rehearse_replay)
        trials["compiled step"] = rehearse(reference_of("dense"), usual(rows=ROWS), Tuning.rehearse_compiled)
    trials["packed stage"] = trial(packed, usual(rows=1))
    trials["mixture stage"] = trial(packed, usual(rows=1), "mixture")
    trials["recurrent stage"] = trial(packed, usual(rows=1), "recurrent")
    trials["staged generation"] = trial(generating, usual())
    trials["recurrent generation"] = trial(generating, usual(), "recurrent")
    return {"trials": trials}


def described(error: Exception) -> str:
    return " ".join(str(error).split())[:300] or repr(error)


def rehearse(reference: Reference, plan: Plan, way: Callable[[Tuning, list[Json]], Rehearsal]) -> Json:
    """Reports a rehearsal like those of a run. Failing one is no fault, as training then goes on without that way."""
    try:
        model, examples = adapted(reference, plan)
        if way is Tuning.rehearse_packed and not model.passes.possible_attention:
            return {"works": True, "found": "not used: no kernel gives packed examples the padded ones' gradient"}
        model.passes.packs = way is not Tuning.rehearse_packed
        mixed = [{key: each[: len(each) // i] for key, each in own.items()} for i, own in enumerate(examples, 1)]
        rehearsal = way(model.tuning, mixed)
    except Exception as error:
        return {"works": True, "found": f"not used: {described(error)}"}
    return {"works": True, "found": f"{'passes' if rehearsal.passes else 'not used'}: {rehearsal}"}


def compare(reference: Reference, compute: Computation, limit: float, is_logits: bool) -> Json:
    expected = reference.logits if is_logits else reference.gradient
    error = float((compute() - expected).norm() / expected.norm())
    start = time.perf_counter()
    for _ in range(TIMED_STEPS):
        compute()
    speed = TIMED_STEPS * sum(map(len, reference.tokens)) / (time.perf_counter() - start)
    subject = "the logits differ" if is_logits else "the gradient differs"
    found = f"{subject} from PEFT's on the CPU by {error:.0e} (limit {limit})"
    return {
        "works": error <= limit,
        "found": f"{found}; {speed:,.0f} tokens/s with {reference.parameters:,} parameters",
    }


def sent(reply: Json) -> memoryview:
    """Takes a reply's values through the host, as between peers."""
    return memoryview(reply["values"].flatten().float().cpu().numpy())


def pipeline_gradient(first: AdaptedStage, last: AdaptedStage, sequences: list[list[int]]) -> torch.Tensor:
    """Computes the adapter's gradient with all sequences in flight at once."""
    rows = list(range(len(sequences[0]) - 1))
    gradients = []
    for slot, tokens in enumerate(sequences):
        output = sent(last.forward(sent(first.forward(NOTHING, slot, True, tokens)), slot, True))
        gradients.append(sent(first.head(output, rows, tokens[1:], 1 / len(rows) / len(sequences), True))[:-2])
    for slot, gradient in enumerate(gradients):
        first.backward(sent(last.backward(gradient, slot, True)), slot, True)
    return torch.cat([stage.collect(NOTHING)["values"].cpu() for stage in (first, last)])


def packed_gradient(first: AdaptedStage, last: AdaptedStage, sequences: list[list[int]]) -> torch.Tensor:
    """Computes the adapter's gradient in one pass, which holds the sequences' shared tokens once."""
    prefix = PREFIX - 1  # The last shared token predicts another one in each sequence.
    tokens = sequences[0][:prefix] + [token for each in sequences for token in each[prefix:-1]]
    packing: Json = {"prefix": prefix, "sizes": [len(each) - PREFIX for each in sequences]}
    rows = [*range(prefix)] * len(sequences) + [*range(prefix, len(tokens))]
    targets = sequences[0][1:PREFIX] * len(sequences) + [token for each in sequences for token in each[PREFIX:]]
    output = sent(last.forward(sent(first.forward(NOTHING, 0, True, tokens, **packing)), 0, True, **packing))
    gradient = sent(first.head(output, rows, targets, 1 / len(rows), True))[:-2]
    first.backward(sent(last.backward(gradient, 0, True)), 0, True)
    return torch.cat([stage.collect(NOTHING)["values"].cpu() for stage in (first, last)])


def pipeline_logits(first: DecodingStage, last: DecodingStage, sequences: list[list[int]]) -> torch.Tensor:
    """Computes the sequences' logits as generation does: a prompt at once, and then single tokens from the KV cache."""
    if not (first.has_cache and last.has_cache):
        raise RuntimeError("The KV cache gives other results than a plain pass")
    length = len(sequences[0])
    logits = []
    for start, end in pairwise([0, *range(length - 4, length + 1)]):
        lengths = [start] * len(sequences)
        states = first.extend(NOTHING, 0, lengths, [token for each in sequences for token in each[start:end]])
        found = first.logits(sent(last.extend(sent(states), 0, lengths)))["values"]
        logits.append(found.unflatten(0, (len(sequences), -1)))
    return torch.cat(logits, 1)
