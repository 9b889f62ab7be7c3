import warnings
from contextlib import closing
from pathlib import Path

import pytest
import torch
from opacus import GradSampleModule
from opacus.optimizers import DPOptimizer
from support import LOCAL, events, train_step

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._swarm.training import Training


def private(model, optimizer=None, **more):
    GradSampleModule(model)
    inner = optimizer or torch.optim.SGD(model.parameters())
    return DPOptimizer(inner, noise_multiplier=1, max_grad_norm=1, expected_batch_size=4, **more)


class Unconnected(Training):
    def __init__(self, model, optimizer, options):
        super().__init__(model, optimizer, options, Path)

    close = Training.unhook


def said(model, optimizer, **options):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        with closing(Unconnected(model, optimizer, options)) as training:
            training.privacy.check_update()
    return [str(each.message) for each in caught]


@pytest.fixture(autouse=True)
def secret_seed():
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(2**60 + 1)
        yield


@pytest.mark.parametrize("has_generator", [False, True])
def test_sites_with_one_seed_draw_other_noise_and_batches(has_generator):
    def drawn(is_private):
        torch.manual_seed(0)
        model, generator = torch.nn.Linear(8, 1), torch.Generator() if has_generator else None
        assert (
            said(model, private(model, generator=generator) if is_private else torch.optim.SGD(model.parameters()))
            == []
        )
        return torch.randn(8, generator=generator), torch.rand(8)

    assert not any(map(torch.equal, drawn(True), drawn(True)))
    assert all(map(torch.equal, drawn(False), drawn(False)))


def test_a_seed_that_is_fixed_after_joining_stops_the_update():
    model = torch.nn.Linear(8, 1)
    optimizer, before = private(model), model.weight.detach().clone()
    with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
        torch.manual_seed(0)
        with pytest.raises(MurmurError, match=r"Add `torch.seed\(\)`"):
            train_step(model, optimizer)
        assert torch.equal(model.weight, before)
        torch.seed()
        optimizer.zero_grad()
        swarm.step(train_step(model, optimizer))


def test_tensors_without_noise_must_be_declared():
    model = torch.nn.Sequential(torch.nn.Identity(), torch.nn.Linear(8, 1))
    model[0].register_buffer("largest", torch.rand(8))
    model[0].register_buffer("mask", torch.ones(4, 4).tril().bool())
    optimizers = [private(model, torch.optim.SGD([model[1].weight])), torch.optim.SGD([model[1].bias])]
    with pytest.raises(MurmurError, match=r"get 1\.bias without"):
        said(model, optimizers)
    (warning,) = said(model, optimizers, roles={"1.bias": "trained"})
    assert "get 0.largest without" in warning
    assert said(model, optimizers, local="0.largest", roles={"1.bias": "trained"}) == []


def test_resumed_batches_do_not_repeat_the_noise(tmp_path):
    model = torch.nn.Linear(8, 1)
    with closing(Unconnected(model, private(model), {})) as training:
        training.batches_of([1, 2], None).save(tmp_path / "batches.pt")
        noise = torch.randn(8)
        training.batches_of([1, 2], tmp_path)
    assert not torch.equal(noise, torch.randn(8))


def test_validation_metrics_have_their_own_switch():
    model = torch.nn.Linear(8, 1)
    optimizer = private(model)
    assert "share_metrics=True" in said(model, optimizer, evaluate=lambda: 0.5)[0]
    with murmur_mesh.start(model, optimizer, evaluate=lambda: 0.5, share_metrics=True, **LOCAL) as swarm:
        for drawn in 3, 0, 7:
            swarm.step(train_step(model, optimizer), tokens=drawn)
    steps = events(swarm.directory, "step")
    assert [(each["loss"], each["tokens"]) for each in steps] == [(None, 4), (None, 8), (None, 12)]
    (site,) = swarm.report["sites"]
    assert (site["withheld"], site["after"]["loss"], site["privacy"]) == (False, 0.5, {"epsilon": None, "delta": None})


def test_opacus_is_noticed_after_joining():
    model = torch.nn.Linear(8, 1)
    inner = torch.optim.SGD(model.parameters())
    with murmur_mesh.start(model, inner, **LOCAL) as swarm:
        optimizer = private(model, inner)
        with pytest.warns(MurmurWarning, match="call make_private first"):
            swarm.step(train_step(model, optimizer), tokens=7)
    assert [(each["loss"], each["tokens"]) for each in events(swarm.directory, "step")] == [(None, 4)]
    assert swarm.report["sites"][0]["withheld"]
