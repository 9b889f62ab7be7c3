"""How many operations do three PyTorch stages dispatch for a step, against the unsplit model?

    PYTHONPATH=python/src python experiments/pytorch/stage_operations.py

The model has SmolLM2-135M's 30 blocks with narrow, random weights, as the count does not depend on their width. A batch
of 8 examples goes through in 1, 2 or 8 passes. Operations that only make a view are not counted.
"""

import json
from typing import Any

import torch
from torch.utils._python_dispatch import TorchDispatchMode

from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.cut import stage_skeleton
from murmur_mesh._worker.device import CPU, Plan
from murmur_mesh._worker.loading import with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.stage import AdaptedStage

CONFIG = {"model_type": "llama", "num_hidden_layers": 30, "hidden_size": 36, "intermediate_size": 32, "vocab_size": 64}
CONFIG |= {"num_attention_heads": 9, "num_key_value_heads": 3}
EXAMPLES = [list(range(length)) for length in range(20, 28)]
NOTHING = memoryview(b"")


class Counter(TorchDispatchMode):
    count = 0

    def __torch_dispatch__(self, operation: Any, _: Any, args: Any = (), kwargs: Any = None) -> Any:
        self.count += not operation.is_view
        return operation(*args, **kwargs or {})


def load(kind: Any, empty: Any, zeros: dict[str, Any]) -> Any:
    plan = Plan(CPU, torch.float32, rows=len(EXAMPLES))
    weights = {name: 0.02 * torch.randn(each.shape) for name, each in empty.named_parameters()}
    lora = {"rank": 8, "alpha": 16, "layers": [layer["name"] for layer in linear_layers(empty)]}
    return kind(with_weights(empty, weights | zeros, plan), plan, lora)


def sent(reply: dict[str, Any]) -> memoryview:
    return NOTHING if reply["values"] is None else memoryview(reply["values"].flatten().numpy())


def staged_step(stages: list[AdaptedStage], passes: int) -> None:
    """A stale step, which also loads predicted weights."""
    for stage in stages:
        for predicted in False, True:
            stage.set_adapter(memoryview(stage.parameters.numpy()), predicted)
    for group in (EXAMPLES[i::passes] for i in range(passes)):
        tokens, targets = ([token for each in group for token in each[part]] for part in (slice(-1), slice(1, None)))
        packing: dict[str, Any] = {"sizes": [len(each) - 1 for each in group], "predicted": True}
        values = sent(stages[0].forward(NOTHING, 0, True, tokens, **packing))
        for stage in stages[1:]:
            values = sent(stage.forward(values, 0, True, **packing))
        values = sent(stages[0].head(values, list(range(len(targets))), targets, 1, True))[:-2]
        for stage in reversed(stages):
            values = sent(stage.backward(values, 0, True))
    for stage in stages:
        stage.collect(NOTHING)


if __name__ == "__main__":
    torch.set_num_threads(1)
    whole = load(AdaptedModel, skeleton(CONFIG), {})
    stages = [load(AdaptedStage, *stage_skeleton(CONFIG, list(range(first, first + 10)))) for first in (0, 10, 20)]
    with Counter() as unsplit:
        whole.gradients([{"tokens": each, "trained": [True] * len(each)} for each in EXAMPLES])
    for passes in 1, 2, 8:
        with Counter() as staged:
            staged_step(stages, passes)
        print(json.dumps({"passes": passes, "operations": staged.count, "ratio": staged.count / unsplit.count}))
