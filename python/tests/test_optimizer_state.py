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
