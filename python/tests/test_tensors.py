import tracemalloc
from pathlib import Path

import numpy as np
import pytest
import torch
from support import LOCAL, network, shift, vector
from torch import nn

import murmur_mesh
from murmur_mesh import MurmurError
from murmur_mesh._model.model import model_entries, total_parameters, unwrap, vector_entries
from murmur_mesh._model.roles import Roles
from murmur_mesh._tensors import parameters as _parameters


def averaged_entries(model):
    return vector_entries(model_entries(model, Roles()))


def names(model):
    return [entry.name for entry in averaged_entries(unwrap(model))]


def parameters(model):
    return _parameters.Parameters(averaged_entries(model))


def test_only_trainable_parameters_and_floating_point_state_travel():
    model = network()
    model[0].requires_grad_(False)
    model.register_buffer("cache", torch.ones(2), persistent=False)
    model.register_buffer("mask", torch.tensor([0, -torch.inf]))
    assert names(model) == ["1.weight", "1.bias", "3.weight", "3.bias", "1.running_mean", "1.running_var"]


def test_tied_weights_count_once():
    model = nn.Sequential(nn.Embedding(5, 3), nn.Linear(3, 5, bias=False), nn.Linear(3, 5, bias=False))
    model[1].weight = model[0].weight
    model[2].weight.data = model[0].weight.data
    assert names(model) == ["0.weight"]


def test_compiled_modules_keep_their_names():
    model = network()
    model[0] = torch.compile(model[0], backend="eager")
    assert names(torch.compile(model, backend="eager")) == names(network())


@pytest.mark.parametrize(
    ("devices", "room"), [({"cpu"}, 1000), ({"cpu"}, 50), (set(), 1000)], ids=["direct", "overflowing", "host copy"]
)
def test_any_range_is_read_and_changed_like_a_flat_vector(monkeypatch, devices, room):
    monkeypatch.setattr(_parameters, "PENDING_VALUES", room)
    monkeypatch.setattr(_parameters, "PIECE_VALUES", 40)
    monkeypatch.setattr(_parameters, "THREAD_SAFE_DEVICES", devices)
    model = nn.Sequential(nn.Conv2d(2, 5, 3), nn.Linear(7, 11)).to(memory_format=torch.channels_last)
    model.temperature = nn.Parameter(torch.tensor(2.0))
    subject, expected, random = parameters(model), vector(model).numpy(), np.random.default_rng(0)
    for _ in range(50):
        before = vector(model)
        for _ in range(3):
            start, end = sorted(random.choice(len(expected) + 1, 2, replace=False))
            values = random.standard_normal(end - start, np.float32)
            adds = random.random() < 0.7
            (subject.add if adds else subject.write)(start, values)
            expected[start:end] = values + adds * expected[start:end]
        np.testing.assert_allclose(subject.read(3, len(expected) - 3), expected[3:], atol=1e-4)
        assert torch.equal(vector(model), before)
        subject.commit()
        np.testing.assert_allclose(vector(model), expected, atol=1e-4)
        shift(model, 0.5)
        expected += 0.5
        subject.renew_copies(everything=False)


def test_deltas_below_the_resolution_of_bfloat16_add_up():
    model = nn.LayerNorm(4, bias=False, dtype=torch.bfloat16)
    subject = parameters(model)
    for _ in range(256):
        subject.add(0, np.full(4, 2**-10, np.float32))
        subject.commit()
    assert model.weight.tolist() == [1.25] * 4


@pytest.mark.parametrize("dtype", [torch.bfloat16, torch.float16])
def test_without_a_residual_small_deltas_add_up_on_average_and_writes_are_the_same_everywhere(monkeypatch, dtype):
    monkeypatch.setattr(_parameters, "RESIDUAL_VALUES", 0)
    model = nn.LayerNorm(10_000, bias=False, dtype=dtype)
    subject, generator = parameters(model), torch.get_rng_state()
    for _ in range(128):
        subject.add(0, np.full(9000, 2**-13, np.float32))
        subject.commit()
    assert vector(model)[:9000].mean() - 1 == pytest.approx(2**-6, rel=0.05)
    assert model.weight[9000:].tolist() == [1] * 1000
    assert torch.equal(torch.get_rng_state(), generator)
    mean = torch.randn(10_000)
    subject.write(0, mean.numpy().copy())
    pending = subject.read(0, 10_000)
    subject.commit()
    assert pending.tolist() == model.weight.tolist() == mean.to(dtype).tolist()


def test_what_waits_for_a_paused_loop_takes_less_memory_than_the_model(monkeypatch):
    for name in "PIECE_VALUES", "PENDING_VALUES", "RESIDUAL_VALUES":
        monkeypatch.setattr(_parameters, name, 2**15)
    model = nn.LayerNorm(2**22, bias=False, dtype=torch.bfloat16)
    tracemalloc.start()
    subject = parameters(model)
    for change in subject.write, subject.add:
        for offset in range(0, 2**22, 2**16):
            change(offset, np.full(2**16, 2, np.float32))
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    subject.commit()
    assert peak < model.weight.nbytes / 4
    assert (model.weight == 4).all()


def test_a_stale_delta_cannot_make_a_variance_negative():
    model = nn.BatchNorm1d(2)
    subject = parameters(model)
    model.running_var = torch.tensor([0.25, 2.0])
    subject.add(6, np.full(2, -0.5, np.float32))
    subject.commit()
    assert model.running_var.tolist() == [0.25, 1.5]


@pytest.mark.parametrize(
    ("model", "message"),
    [
        (nn.LazyLinear(2), "weight has no values yet"),
        (nn.Linear(2, 2, device="meta"), "weight has no values yet"),
        (nn.Linear(2, 2, dtype=torch.cfloat), "weight is not supported.*complex64"),
        (nn.ParameterList([torch.tensor([torch.nan])]), "0 holds NaN"),
        (nn.ReLU(), "no trainable parameters"),
    ],
)
def test_a_model_that_cannot_be_averaged_is_refused(model, message):
    with pytest.raises(MurmurError, match=message):
        names(model)


def test_the_optimizer_of_another_model_is_refused():
    with pytest.raises(MurmurError, match="updates none of the model's parameters"):
        murmur_mesh.start(network(), torch.optim.SGD(network().parameters()), **LOCAL)


def test_frozen_and_quantised_weights_count_as_parameters():
    plain, tied, nibbles, buffered, wrapper = (nn.Linear(16, 8, bias=False).requires_grad_(False) for _ in range(5))
    tied.weight = plain.weight
    nibbles.weight = nn.Parameter(torch.zeros(64, 1, dtype=torch.uint8), requires_grad=False)
    del buffered.weight, wrapper.weight
    buffered.register_buffer("qweight", torch.zeros(2, 8, dtype=torch.int32))
    wrapper.base_layer = nibbles
    assert total_parameters(nn.ModuleList([plain, tied, wrapper, buffered, nn.Linear(2, 1)])) == 3 * 128 + 3


def test_a_large_frozen_base_makes_new_runs_sparse():
    model = nn.Sequential(nn.Embedding(10_000, 1000).requires_grad_(False), nn.Linear(1000, 1))

    def run(directory, settings):
        with murmur_mesh.start(model, None, directory=directory, settings=settings, **LOCAL) as swarm:
            swarm.step(1.0, 1)
        return (Path(swarm.directory) / "run.yaml").read_text()

    new = run("new", {})
    assert "algorithm: sparse" in new
    assert run("new", {}) == new
    assert "algorithm: pairwise" in run("named", {"averaging.algorithm": "pairwise"})
    assert "algorithm: sparse" in run("named", {}), "a removed setting is a change"
