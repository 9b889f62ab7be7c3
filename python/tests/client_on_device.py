"""The client on the emulated device. test_client_device.py runs these in a process of their own."""

import math
import threading
from contextlib import contextmanager, nullcontext
from unittest.mock import Mock

import numpy as np
import pytest
import torch
from emulated_device import rules
from support import LOCAL, PATIENT, events, together, until
from torch import nn

import murmur_mesh
from murmur_mesh._loop.declared import DeclaredState
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles
from murmur_mesh._tensors import parameters as _parameters
from murmur_mesh._tensors import streams, transfer
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._tensors.ranks import Site

STEPS = 30


def imitate(device):
    rules.like_mps = device == "mps"
    (_parameters.THREAD_SAFE_DEVICES.discard if rules.like_mps else _parameters.THREAD_SAFE_DEVICES.add)("emu")


@contextmanager
def costs(waits, down=0, up=0):
    rules.waits.clear()
    rules.copied.clear()
    yield
    assert (rules.waits.total(), rules.copied["cpu"], rules.copied["emu"]) == (waits, down, up)


@pytest.mark.parametrize("dtype", [torch.float32, torch.bfloat16])
def test_an_exchange_of_420_tensors_waits_a_few_times(dtype):
    imitate("cuda")
    model = nn.ParameterList(torch.randn(2, 2, dtype=dtype) for _ in range(420)).to("emu")
    optimizer = torch.optim.AdamW(model.parameters(), fused=True)
    parameters = _parameters.Parameters(model_entries(model, Roles()))
    moments = Moments(parameters, lambda: [optimizer])
    for value in model:
        value.grad = value.detach()
    optimizer.step()
    ones, size, steps = np.ones(1680, np.float32), 1680 * dtype.itemsize, 420 * 4
    with costs(1, down=size):
        parameters.read(0, 1680)
    with costs(4, down=2 * (size + steps)):
        for moment in "first", "second":
            moments.read(moment, 0, 1680)
            moments.mix(moment, 0, ones, 0.5)
    has_residual = dtype != torch.float32
    with costs(1 + has_residual, down=has_residual * ones.nbytes, up=ones.nbytes):
        parameters.add(0, ones)
        parameters.commit()
    with costs(1, up=2 * ones.nbytes):
        moments.commit()


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
@pytest.mark.parametrize("device", ["cuda", "mps"])
def test_two_sites_end_with_one_model(monkeypatch, device, algorithm):
    imitate(device)
    if algorithm == "sparse":
        monkeypatch.setattr(_parameters, "RESIDUAL_VALUES", 0)

    def build(dtype, **flags):
        model = nn.Sequential(nn.Conv2d(2, 4, 3), nn.BatchNorm2d(4), nn.Flatten(), nn.Linear(16, 1))
        model.register_buffer("order", torch.arange(4))
        model.to("emu", dtype, memory_format=torch.channels_last)
        return model, torch.optim.AdamW(model.parameters(), 0.01, **flags)

    def train(site):
        swarm, (model, optimizer) = site
        with swarm:
            for _ in range(STEPS):
                inputs = torch.randn(8, 2, 4, 4).to(model[0].weight)
                loss = (model(inputs) - inputs[:, 0, 1, 1:2]).square().mean()
                loss.backward()
                optimizer.step()
                optimizer.zero_grad()
                swarm.step(loss)

    first, second = build(torch.float32, fused=True), build(torch.bfloat16, foreach=True, capturable=device == "cuda")
    evaluate = Mock(side_effect=lambda: torch.ones((), device="emu"))
    options = {**LOCAL, "wait_for": 2, "total_steps": STEPS, "evaluate": evaluate}
    period = {"averaging.every": 3} if algorithm == "sparse" else {}  # else it follows the load of the machine
    a = murmur_mesh.start(*first, settings=PATIENT | period | {"averaging.algorithm": algorithm}, **options)
    b = murmur_mesh.join(*second, a.invitation, name="b", **options)
    rules.waits.clear()
    rules.copied.clear()
    together(train, [(a, first), (b, second)])
    # Steps, exchanges and the ending each copy the model a few times, and each copy takes all of its tensors.
    # To score a candidate, the model is read, replaced and put back.
    occasions = 2 * STEPS + a.exchanges + b.exchanges + 3 * evaluate.call_count
    size = sum(value.nbytes for value in first[0].parameters())
    assert min(a.exchanges, b.exchanges) > 0
    assert rules.waits.total() < 7 * occasions
    assert rules.copied["cpu"] < 3 * size * occasions
    assert a.result.shared_with == ["b"]
    for one, other in zip(first[0].parameters(), second[0].parameters(), strict=True):
        assert torch.equal(one.cpu().bfloat16(), other.cpu())


@pytest.mark.parametrize("first_step", [2, 3])
def test_pooling_never_waits_and_leaves_out_an_overflow_as_on_the_host(first_step):
    def pooled(device):
        torch.manual_seed(0)
        weights = [torch.randn(4).to(device).requires_grad_() for _ in range(3)]
        optimizer, pooling = torch.optim.AdamW(weights, fused=True), Pooling(set(weights))
        for step in range(1, 7):
            for value in weights[: 2 + (step > 1)]:  # The last tensor is a step younger.
                value.grad = (torch.randn(4) * (math.inf if step == 3 else 1)).to(device)
            optimizer.found_inf = torch.tensor(float(step == 3)).to(device)
            optimizer.step()
            with costs(0):
                pooling.after_update(optimizer, step, 4, first_step, transfer.number(optimizer.found_inf))
        return [optimizer.state[each]["exp_avg_sq"].cpu() for each in weights]

    imitate("cuda")
    torch.testing.assert_close(pooled("emu"), pooled("cpu"), rtol=1e-4, atol=0)


class Card:
    """Gives the device events, which the test can keep from completing."""

    def __init__(self, monkeypatch):
        imitate("cuda")
        self.is_busy, self._queued = False, []
        for module in streams, transfer:
            monkeypatch.setattr(module, "has_streams", lambda device: device.type == "emu")
            monkeypatch.setattr(module, "reached", self._reached)
        monkeypatch.setattr(transfer, "MOST_PINNED_BYTES", 0)
        monkeypatch.setattr(streams, "_own", Mock())
        monkeypatch.setattr(streams, "_on", lambda _: nullcontext())
        monkeypatch.setattr(torch.cuda, "current_stream", Mock())

    def catch_up(self):
        self.is_busy = False
        for each in self._queued:
            each.set()

    def _reached(self, _):
        self._queued.append(done := threading.Event())
        if not self.is_busy:
            done.set()
        return Mock(synchronize=lambda: done.wait(20) or pytest.fail("It waits for the card"))


def train_on_card(swarm, model, optimizer, factor=1.0):
    loss = factor * model.weight.square().sum()
    loss.backward()
    norm = swarm.clip_grad_norm_(model.parameters(), 100)
    optimizer.step()
    optimizer.zero_grad()
    swarm.step(loss)
    return loss.detach(), norm


def test_a_step_returns_before_the_card_has_ended_it_and_is_reported_with_its_own_numbers(monkeypatch):
    card, model = Card(monkeypatch), nn.Linear(4, 1, bias=False).to("emu")
    optimizer = torch.optim.AdamW(model.parameters(), 0.01, fused=True)
    with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
        made = [train_on_card(swarm, model, optimizer) for _ in range(5)]
        until(lambda: len(events(swarm.directory, "step")) == 5)
        card.is_busy = True
        with costs(1, down=8):  # The emulator counts every copy, but this one is only queued.
            made.append(train_on_card(swarm, model, optimizer))
        # Replies to the peer do not queue behind the report.
        peer, sent = swarm._connection.session.peer, threading.Event()
        with monkeypatch.context() as patch:
            patch.setattr(peer._frames, "send", lambda *_: sent.set())
            peer.reply(Mock(message={"id": -1}))
            assert sent.wait(10)
        card.catch_up()
    reported = [(each["loss"], each["gradientNorm"]) for each in events(swarm.directory, "step")]
    np.testing.assert_allclose(reported, [tuple(map(float, each)) for each in made], rtol=1e-3)


def test_nan_is_found_a_step_late(monkeypatch):
    Card(monkeypatch)
    model = nn.Linear(4, 1, bias=False).to("emu")
    optimizer = torch.optim.AdamW(model.parameters(), 0.01, fused=True)
    with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
        train_on_card(swarm, model, optimizer)
        train_on_card(swarm, model, optimizer, math.nan)
        with pytest.raises(murmur_mesh.MurmurError, match="NaN or infinity at step 2"):
            train_on_card(swarm, model, optimizer)
        swarm._connection.stop()


def test_declared_state_returns_to_its_device(tmp_path):
    class Average(dict):
        state_dict, load_state_dict = dict.copy, dict.update

    saved, fresh = (Average(shadow=[torch.full((2,), each).to("emu")], count=torch.ones(())) for each in (1.0, 0.0))
    DeclaredState({"ema": saved}, site := Site(torch.device("cpu"))).save(tmp_path)
    DeclaredState({"ema": fresh}, site).resume(tmp_path)
    assert (fresh["shadow"][0].device.type, fresh["count"].device.type) == ("emu", "cpu")
    assert fresh["shadow"][0].cpu().tolist() == [1, 1]
