"""The client on the emulated device. test_client_device.py runs these in a process of their own."""

import math
import threading
from concurrent.futures import ThreadPoolExecutor, wait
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
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._tensors.ranks import Site
from murmur_mesh._tensors.sparse import crossing
from murmur_mesh._tensors.sparse.work import SparseWork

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


class SparseMatrix:
    """Makes the peer's calls for one matrix, whose chunks are its rows. The model has moved by `change`."""

    def __init__(self, change, moment=None):
        self.weight, self.length = change.clone(), change.numel()
        self.parameters = _parameters.Parameters([Entry("weight", lambda: self.weight)])
        found = {} if moment is None else {(0, "second"): (moment, 1.0)}
        self.work = SparseWork(self.parameters, lambda keys: {key: found[key] for key in keys if key in found})
        rows, columns = change.shape
        table = {"blocks": [[0, self.length, 0, columns, 0]], "statistics": [], "matrices": [0]}
        rules = {"grid": 2**-21, "leastSelected": 2**-22, "mostSquares": 1e30, "jitter": 0.6}
        self.call(
            {"kind": "open", "room": 0, "ranges": [table], "chunkCounts": [rows]}
            | {"rules": rules | {"momentShare": 1 / 2, "mostScaled": 2}},
            chunks=np.int32([(row * columns, (row + 1) * columns) for row in range(rows)]),
            sampled=np.int32([0]),
            projection=np.float32([1]),
        )

    def call(self, fields, **arrays):
        table, payload = {}, b""
        for name, array in arrays.items():
            table[name] = str(array.dtype), len(payload), array.size
            payload += array.tobytes() + bytes(-array.nbytes % 16)
        answer, result = self.work.answer(fields | {"arrays": table, "range": 0, "dither": 0.5}, memoryview(payload))
        places = answer.get("arrays", {})
        return {name: np.frombuffer(result, kind, count, at) for name, (kind, at, count) in places.items()}

    def extract(self, most, rank, *, moments=False):
        fields = {"kind": "extract", "slots": most, "sampled": self.length, "rank": rank, "moments": moments}
        return self.call(fields, quotas=np.int32([most, self.length, rank]), phases=np.float32([0]))

    def rebase(self):
        tables = {name: np.int32([]) for name in ("chunks", "ends")}
        tables |= {name: np.float32([]) for name in ("levels", "scales")}
        fields = {"kind": "settle", "sent": 0, "addedFrom": 0}
        self.call(fields, **tables, entries=np.int16([]), retained=np.float32([0]))


@pytest.mark.parametrize(("most", "scale", "picked"), [(900, 1, 700), (500, 1, 500), (900, 0, 0)])
def test_a_device_picks_the_same_entries_as_a_cpu(most, scale, picked):
    imitate("cuda")
    change = scale * torch.randn(90, 1000, generator=torch.Generator().manual_seed(0))
    change[[0, 40, 41, 89]] = 0
    on_cpu, on_device = (SparseMatrix(change.to(device)).extract(most, 700) for device in ("cpu", "emu"))
    assert on_cpu["counts"].sum() == picked
    np.testing.assert_array_equal(on_device.pop("entries")[:picked], on_cpu.pop("entries")[:picked])
    np.testing.assert_equal(on_device, on_cpu)


def test_a_read_waits_for_a_rebase_that_the_card_has_not_reached(monkeypatch):
    card, matrix = Card(monkeypatch), SparseMatrix(torch.ones(4, 8).to("emu"))
    matrix.parameters.read(0, 32)
    matrix.extract(1, 1)
    monkeypatch.setattr(transfer, "reached", Mock())  # The copies themselves do not queue behind the loop.
    card.is_busy = True
    matrix.rebase()
    with ThreadPoolExecutor() as pool:
        was_early = wait([read := pool.submit(matrix.parameters.read, 0, 32)], 0.5).done
        card.catch_up()
    assert not was_early
    assert not read.result().any()


def test_moments_that_an_optimizer_keeps_on_the_host_are_mixed():
    imitate("cuda")
    matrix = SparseMatrix(torch.ones(4, 8).to("emu"), moment := torch.ones(4, 8))
    matrix.extract(1, 1, moments=True)
    matrix.call({"kind": "mix"}, ratios=np.zeros(12, np.float32), means=np.full(12, 3, np.float32))
    assert (moment == (1 + 3 * 3) / 2).all()


def test_a_payload_that_finds_the_card_full_travels_at_the_end_of_the_step(monkeypatch):
    imitate("cuda")
    monkeypatch.setattr(crossing, "has_streams", lambda _: True)
    monkeypatch.setattr(crossing, "pinned", lambda length, dtype: torch.empty(length, dtype=dtype))
    monkeypatch.setattr(crossing, "upload_early", Mock(side_effect=torch.OutOfMemoryError))
    staging = crossing.Staging(torch.device("emu", 0))
    staged = staging.put(np.float32([1, 2]).data)
    values = crossing.arrays_in(staging.upload(), staged, {"values": ("float32", 0, 2)})["values"]
    assert (values.device.type, values.cpu().tolist()) == ("emu", [1, 2])


def test_declared_state_returns_to_its_device(tmp_path):
    class Average(dict):
        state_dict, load_state_dict = dict.copy, dict.update

    saved, fresh = (Average(shadow=[torch.full((2,), each).to("emu")], count=torch.ones(())) for each in (1.0, 0.0))
    DeclaredState({"ema": saved}, site := Site(torch.device("cpu"))).save(tmp_path)
    DeclaredState({"ema": fresh}, site).resume(tmp_path)
    assert (fresh["shadow"][0].device.type, fresh["count"].device.type) == ("emu", "cpu")
    assert fresh["shadow"][0].cpu().tolist() == [1, 1]
