"""`secure=True` with real peers. Every site is a forked process."""

import os
import signal
from functools import partial

import pytest
import torch
import torch.distributed as dist
from support import NETWORK, PATIENT, events
from test_sharding import invitation, invite, run_ranks
from torch import nn
from torch.nn.parallel import DistributedDataParallel

import murmur_mesh
from murmur_mesh import MurmurError
from murmur_mesh._loop.batches import Batches

STEPS = 24
EXAMPLES = [100, 100, 200, 400]
WEIGHTS = [1 / 6, 1 / 6, 1 / 3, 1 / 3]  # the two small sites must hide the largest
WEIGHTED = sum(index * weight for index, weight in enumerate(WEIGHTS))


def build():
    torch.manual_seed(0)
    model = nn.Sequential(nn.BatchNorm1d(4, momentum=0.5), nn.Linear(4, 1))
    return model, torch.optim.SGD(model.parameters(), 0.1)


def loss_of(model, site):
    """The sites disagree, so the outputs and statistics show how much each has counted."""
    return (model(torch.randn(64, 4) + 1000 * site) - site).square().mean()


def test_sites_take_only_common_steps_though_a_peer_is_killed():
    def site(index):
        model, optimizer = build()
        wrapped = DistributedDataParallel(model) if index == 3 else model
        options = {**NETWORK, "secure": True, "total_steps": STEPS, "examples": EXAMPLES[index], "wait_timeout": "120s"}
        options |= {"directory": f"site-{index}"}
        if index:
            swarm = murmur_mesh.join(wrapped, optimizer, invitation(), **options)
        else:
            swarm = murmur_mesh.start(model, optimizer, settings=PATIENT | {"sites.weights": "examples"}, **options)
            invite(swarm)
        with swarm:
            for made, _ in enumerate(swarm.batches(range(8))):
                if (index, made) == (1, 5):
                    os.kill(swarm._connection.session.peer.process.pid, signal.SIGKILL)
                optimizer.zero_grad()
                (loss := loss_of(wrapped, index)).backward()
                common = float(model[1].bias.grad) + 2 * (index - WEIGHTED)
                optimizer.step()
                assert float(model[1].bias.grad) in (0, pytest.approx(common, abs=1))
                swarm.step(loss)
        assert sorted(each["weight"] for each in swarm.report["sites"]) == pytest.approx(WEIGHTS)
        if index < 3 or dist.get_rank() == 1:
            torch.save((model.state_dict(), swarm.result.model), f"{index}.pt")

    run_ranks(partial(site, 3), *(partial(site, index) for index in range(3)))
    (state, model), *others = (torch.load(f"{index}.pt") for index in range(4))
    for their_state, their_model in others:
        assert their_model == model
        assert torch.equal(their_state["0.running_mean"], state["0.running_mean"])
    assert state["0.running_mean"].tolist() == pytest.approx([1000 * WEIGHTED] * 4, abs=1)
    assert float(state["1.bias"] + state["1.weight"] @ state["0.bias"]) == pytest.approx(WEIGHTED, abs=0.2)


def test_a_site_refuses_a_run_without_masks():
    refused = pytest.raises(MurmurError, match="the run averages unmasked")
    with murmur_mesh.start(*build(), directory="a", **NETWORK) as swarm, refused as refusal:
        murmur_mesh.join(*build(), swarm.invitation, directory="b", secure=True, **NETWORK)
    assert refusal.value.exit_code == 23
    assert not events(swarm.directory, "exchange")


def test_repeated_steps_get_other_batches():
    batches = Batches(range(8), keeps_position=False)
    drawn = set()
    for _ in range(200):
        batches.seek(3, shift=batches.draw_shift())
        drawn.add(next(batches.read(repeats=True)))
        batches.mark(4)
    assert drawn == set(range(8)) - {3}
