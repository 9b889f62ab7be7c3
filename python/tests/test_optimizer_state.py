"""Resetting an optimizer, and its own copies of the weights."""

import copy
from contextlib import contextmanager
from pathlib import Path

import numpy as np
import pytest
import torch
from support import LOCAL, network, shift, train_step, vector

import murmur_mesh
from murmur_mesh._swarm.training import Training
from murmur_mesh._swarm.turns import Turns

KINDS = ["AdamW", "NAdam", "RAdam", "Adamax", "Adagrad", "Adadelta", "Adafactor", "RMSprop", "Rprop", "ASGD", "SGD"]


class Lookahead(torch.optim.Adam):
    def step(self):
        super().step()
        for value, state in self.state.items():
            if state["step"] % 3 == 0:
                value.data.copy_(state.setdefault("any name", value.detach().clone()).lerp_(value.data, 0.5))


@contextmanager
def trained(kind, steps=4, **settings):
    optimizer = kind((model := network()).parameters(), **settings)
    training = Training(model, optimizer, {}, Path.cwd)
    try:
        for _ in range(steps):
            train_step(model, optimizer)
            training.optimizer.take_step()
        yield model, optimizer, training
    finally:
        training.unhook()


@pytest.mark.parametrize("name", KINDS)
def test_a_reset_optimizer_keeps_its_tensors_and_steps_as_a_new_one(name, tmp_path):
    kind, settings = getattr(torch.optim, name), {"momentum": 0.9} if name == "SGD" else {}
    with trained(kind, **settings) as (model, optimizer, training):
        held = dict(optimizer.state[model[0].weight])
        training.optimizer.save(tmp_path, 4)
        training.optimizer.resume(tmp_path, 4)
        training.optimizer.reset(7)
        training.optimizer.reset(None)
        assert all(optimizer.state[model[0].weight][key] is held[key] for key in held)
        assert (training.optimizer.problem, training.optimizer.copies.names - {"ax"}) == (None, set())
    for pair in (new := copy.deepcopy(model), kind(new.parameters(), **settings)), (model, optimizer):
        torch.manual_seed(0)
        for _ in range(3):
            train_step(*pair)
    assert torch.equal(vector(model), vector(new))


def test_slow_weights_follow_partners_a_newer_model_and_a_reset(tmp_path):
    def lag():
        return optimizer.state[model[0].weight]["any name"] - model[0].weight

    with trained(Lookahead) as (model, optimizer, training):
        before = lag()
        training.parameters.add(0, np.ones(training.parameters.length, np.float32))
        training.parameters.commit()
        torch.testing.assert_close(lag(), before)
        training.optimizer.save(tmp_path, 4)
    with trained(Lookahead, 0) as (model, optimizer, training):
        training.optimizer.resume(tmp_path, 9)
        torch.testing.assert_close(lag(), before)
        shift(model, 5)
        training.optimizer.reset(None)
        assert not lag().any()


def test_a_copy_outside_the_state_is_named():
    class Listed(torch.optim.SGD):
        def __init__(self, parameters):
            super().__init__(parameters)
            self.slow = [[value.detach().clone() for value in group["params"]] for group in self.param_groups]

    with trained(Listed, 0) as (*_, training):
        assert "Listed keeps a copy of the weights in `slow`" in str(training.optimizer.problem)


def test_a_schedule_free_optimizer_stops_in_its_first_step():
    optimizer = torch.optim.SGD([{"params": (model := network()).parameters(), "train_mode": True}])
    swarm = murmur_mesh.start(model, optimizer, **LOCAL)
    with pytest.raises(murmur_mesh.MurmurError, match="SGD is schedule-free"), swarm:
        swarm.step(train_step(model, optimizer))


def hand_over(kind, monkeypatch):
    """Gives a new optimizer the moments of a trained one as the peer does. Returns both optimizers' next changes."""
    sites = []
    monkeypatch.setattr("murmur_mesh._tensors.parameters.PIECE_VALUES", 1000)  # pieces end inside blocks
    for steps in 30, 0:
        torch.manual_seed(0)
        model = torch.nn.Sequential(torch.nn.Linear(8, 600), torch.nn.Linear(600, 1))
        training = Training(model, optimizer := kind(model.parameters(), weight_decay=0), {}, Path.cwd)
        training.moments.shows_quantized = True
        for _ in range(steps):
            train_step(model, optimizer)
        sites.append((model, optimizer, training))
    (_, _, sender), (late, _, receiver) = sites
    late.load_state_dict(sender.model.state_dict())
    for moment in "second", "first":
        receiver.moments.mix(moment, 0, sender.moments.read(moment, 0, sender.parameters.length), 1)
    (turns := Turns(receiver)).known = {"listening": {"directory": "."}}
    turns._follow({"momentSteps": 30})
    receiver.moments.commit()
    changes = []
    for model, optimizer, training in sites:
        before = model[0].weight.detach().clone()
        torch.manual_seed(1)
        train_step(model, optimizer)
        changes.append(model[0].weight.detach() - before)
        training.unhook()
    return changes


def test_a_late_8_bit_optimizer_steps_as_the_others_do(monkeypatch):
    import bitsandbytes

    theirs, own = hand_over(bitsandbytes.optim.AdamW8bit, monkeypatch)
    assert (own - theirs).norm() < 0.05 * theirs.norm()


def test_moments_that_cannot_travel_start_afresh_with_a_warning(monkeypatch):
    import bitsandbytes

    monkeypatch.setattr("murmur_mesh._tensors.quantized.BLOCK", 7)  # stands for a form that is not known
    with pytest.warns(murmur_mesh.MurmurWarning, match="steps will differ"):
        _, own = hand_over(bitsandbytes.optim.AdamW8bit, monkeypatch)
    assert own.abs().max() == pytest.approx(1e-3, rel=0.01)  # Adam's first step
