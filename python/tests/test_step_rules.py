"""The rules of a step that exist in Python and in TypeScript. test/compliance/step-rules.test.ts has the same cases."""

import json
import math
from pathlib import Path

import numpy as np
import pytest
import torch
from torch import nn

from murmur_mesh._tensors.clipping import Clipping
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Floor, Moments
from murmur_mesh._tensors.parameters import Parameters
from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._worker.loss_scale import LossScale

CASES = json.loads((Path(__file__).parents[2] / "test/compliance/step-rules.json").read_text())
RULES = CASES["rules"]


def cases(rule):
    return pytest.mark.parametrize("case", CASES[rule], ids=lambda case: case["title"])


@cases("pooling")
@pytest.mark.parametrize("fused", [False, True])
def test_pooling(case, fused):
    weight = nn.Parameter(torch.zeros(len(case["second"])))
    optimizer, pooling = torch.optim.AdamW([weight], betas=case["betas"], fused=fused), Pooling({weight})
    for step in range(case["steps"][0], case["steps"][1] + 1):
        weight.grad = torch.tensor(CASES["gradients"][step % len(CASES["gradients"])])
        optimizer.step()
        pooling.after_update(optimizer, step, case["sites"], RULES["firstPooledStep"])
    assert optimizer.state[weight]["exp_avg_sq"].tolist() == pytest.approx(case["second"], rel=1e-5)


@cases("clipping")
def test_clipping(case):
    weight = nn.Parameter(torch.zeros(len(case["gradient"])))
    weight.grad = torch.tensor(case["gradient"], dtype=torch.float32)
    Clipping().clip([weight], case["limit"], 2, case.get("norms", {}))
    assert weight.grad.tolist() == pytest.approx(case["clipped"], rel=1e-5)


@cases("floors")
def test_floors(case):
    weight = nn.Parameter(torch.zeros(1))
    optimizer, weight.grad = torch.optim.AdamW([weight], betas=(0.9, 0.95)), torch.ones(1)
    for _ in range(case["age"]):
        optimizer.step()
    moments = Moments(Parameters([Entry("weight", lambda: weight)]), lambda: [optimizer])
    kinds = "first", "second"
    for kind, value in zip(kinds, case["before"], strict=True):
        moments.mix(kind, 0, np.float32([value]), 1)
    moments.is_held = False
    moments.commit()
    for kind, value in reversed(list(zip(kinds, case["delta"], strict=True))):  # in the peer's order
        moments.add(kind, 0, np.float32([value]), Floor(**RULES["momentFloor"]))
    moments.commit()
    assert [moments.read(kind, 0, 1)[0] for kind in kinds] == pytest.approx(case["after"], rel=1e-5)


@cases("lossScaling")
def test_loss_scaling(case):
    scaling, tried = LossScale(**RULES["lossScale"]), []

    def attempt(scale):
        tried.append(scale)
        return torch.tensor([math.inf if scale > steps["overflowsAbove"] else scale, 1.0])

    for steps in case["steps"]:
        for _ in range(steps["count"]):
            tried.clear()
            gradient, _ = scaling.step(attempt)
        assert (tried, gradient) == (steps["lastTried"], 1)
