import json
import re
import time
from pathlib import Path

import pytest
import torch
from support import (
    LOCAL,
    LOOPBACK,
    NETWORK,
    PATIENT,
    events,
    murmur,
    network,
    printed,
    together,
    train_step,
    until,
    vector,
)
from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

import murmur_mesh
from murmur_mesh._base.node import murmur_command
from murmur_mesh._loop.evaluation import checked


def scorer(model, count):
    inputs = torch.randn(count, 8)

    def evaluate():
        errors = model(inputs) - inputs.sum(1, keepdim=True)
        return {"loss": errors.square().mean(), "count": count, "mae": errors.abs().mean()}

    return evaluate


def measured(model, evaluate):
    with torch.no_grad():
        model.eval()
        values = evaluate()
    model.train()
    loss, mae = (pytest.approx(float(values[name])) for name in ("loss", "mae"))
    return {"loss": loss, "exactMatch": None, "count": values["count"], "metrics": {"mae": mae}}


def test_named_metrics_reach_the_other_site_and_tensorboard(tmp_path):
    models = [network(0), network(1)]
    optimizers = [torch.optim.Adam(model.parameters(), 0.02) for model in models]
    scorers = [scorer(models[0], 50), scorer(models[1], 12)]
    before = measured(models[0], scorers[0])
    own = {"name": "a", "evaluate": scorers[0], "total_steps": 120, "examples": 480, "tensorboard": tmp_path / "board"}
    a = murmur_mesh.start(models[0], optimizers[0], settings=PATIENT, **own, **NETWORK)
    own = {"name": "b", "evaluate": scorers[1], "total_steps": 40, "share_metrics": False}
    b = murmur_mesh.join(models[1], optimizers[1], a.invitation, **own, **LOCAL)

    def train(i):
        with (a, b)[i] as swarm:
            for _ in range((120, 40)[i]):
                swarm.step(train_step(models[i], optimizers[i]))

    together(train, [0, 1])
    first, second = json.loads(murmur("report", b.directory, "--json").stdout)["sites"]
    assert (first["examples"], first["share"], first["before"]) == (480, 0.75, before)
    assert first["after"] == measured(models[0], scorers[0])
    assert first["after"]["loss"] < first["before"]["loss"] / 2
    assert second["after"] == measured(models[1], scorers[1])
    assert [site["after"] for site in a.report["sites"]] == [first["after"], None]

    board = EventAccumulator(str(tmp_path / "board")).Reload()
    for tag, kind in (("train/loss", "step"), ("validation/loss", "evaluation")):
        expected = [(event["step"], pytest.approx(event["loss"])) for event in events(a.directory, kind)]
        assert [(point.step, point.value) for point in board.Scalars(tag)] == expected
    assert board.Scalars("validation/mae")[-1].value == pytest.approx(first["after"]["metrics"]["mae"])


def test_early_stopping_ends_a_loop_whose_evaluate_needs_the_swarm():
    settings = {"evaluation.every": 5, "evaluation.patience": 2}
    plan = {"total_steps": 1000, "evaluate": lambda: abs(swarm.steps - 30)}
    with murmur_mesh.start(network(), None, settings=settings, **plan, **LOCAL) as swarm:
        while swarm.progress < 1:
            swarm.step(1.0)
            time.sleep(0.005)
        assert 30 < swarm.steps < 500
        for _ in range(150):
            swarm.step(1.0)
    assert swarm.report["stoppedAt"] < 0.5
    assert [event["reason"] for event in events(swarm.directory, "warning")] == ["plan-exceeded"]


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ({"accuracy": 0.5}, "must return a loss"),
        ((0.5, 10, {}), "must return a loss"),
        ({"loss": 1, "<b>": 1}, "named with"),
        ({"loss": 1, "count": 2.5}, "whole number"),
        ({"loss": 1, "exact_match": 57}, "from 0 to 1"),
    ],
)
def test_a_wrong_evaluation_is_explained(value, message):
    with pytest.raises((TypeError, ValueError), match=re.escape(message)):
        checked(value)


def test_a_loop_that_comes_after_the_end_gets_the_model_from_a_keeper(spawn):
    model, late = network(0), network(1)
    optimizer = torch.optim.Adam(model.parameters(), 0.02)
    with murmur_mesh.start(model, optimizer, settings=PATIENT, total_steps=20, name="a", **LOCAL) as swarm:
        keeper = spawn(*murmur_command(), "join", swarm.invitation, "--no-train", "--listen", LOOPBACK, "--no-mdns")
        invitation = Path(printed(keeper, r"The invitation is in (.+)")).read_text().split()[0]
        until(lambda: events(swarm.directory, "membership"))
        for _ in range(20):
            swarm.step(train_step(model, optimizer))
    optimizer = torch.optim.Adam(late.parameters(), 0.02)
    with murmur_mesh.join(late, optimizer, invitation, total_steps=5, name="b", **LOCAL) as second:
        for _ in range(5):
            second.step(train_step(late, optimizer))
    assert torch.equal(vector(late), vector(model))
    assert (second.result.shared_with, second.result.missing) == (["a"], {"b": "late"})


def test_a_second_round_begins_with_the_first_ones_model(tmp_path):
    def run(settings):
        models = [network(0), network(1)]
        optimizers = [torch.optim.Adam(model.parameters(), 0.02) for model in models]
        own = [
            {"directory": tmp_path / name, "total_steps": steps, **NETWORK} for name, steps in (("a", 30), ("b", 10))
        ]
        a = murmur_mesh.start(models[0], optimizers[0], settings=PATIENT | settings, **own[0])
        b = murmur_mesh.join(models[1], optimizers[1], a.invitation, **own[1])
        assert (a.steps, b.steps, optimizers[0].state, optimizers[1].state) == (0, 0, {}, {})
        start = vector(models[1])

        def train(i):
            with (a, b)[i] as swarm:
                for _ in range(own[i]["total_steps"]):
                    swarm.step(train_step(models[i], optimizers[i]))

        together(train, [0, 1])
        assert torch.equal(vector(models[0]), vector(models[1]))
        return start, vector(models[0]), b.report

    _, end, first = run({})
    start, _, second = run({"round": 2})
    assert torch.equal(start, end)
    assert [(site["id"], site["steps"]) for site in second["sites"]] == [(s["id"], s["steps"]) for s in first["sites"]]
    assert json.loads(murmur("report", tmp_path / "b/rounds/1", "--json").stdout)["model"] == first["model"]
