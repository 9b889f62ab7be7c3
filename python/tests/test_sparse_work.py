"""The arithmetic of `sparse` in a user's loop. test/reference/sparse-work.test.ts holds it to that of the peer."""

import pytest
import torch
from support import LOCAL, PATIENT, events, shift, together, until, vector

import murmur_mesh
from murmur_mesh import MurmurWarning
from murmur_mesh._tensors.sparse import account, work

STEPS, STEP = 24, 1e-3
SETTINGS = PATIENT | {"averaging.algorithm": "sparse", "averaging.every": 2}


def two_sites(steps=STEPS):
    models = [torch.nn.Linear(40, 50) for _ in range(2)]
    options = {**LOCAL, "wait_for": 2, "total_steps": steps}
    founder = murmur_mesh.start(models[0], None, settings=SETTINGS, **options)
    return models, [founder, murmur_mesh.join(models[1], None, founder.invitation, **options)]


def test_a_site_without_room_computes_in_its_peer_and_shares_a_run_with_one_that_has_room(monkeypatch):
    rooms = iter([0, 1e12])
    monkeypatch.setattr(work, "_room", lambda _: next(rooms))
    models, swarms = two_sites()
    start = models[0].weight.detach().clone()

    def train(index):
        """Each site alone moves half of the rows. Returns where it computed, and how far the other half came."""
        with (swarm := swarms[index]):
            for _ in range(STEPS):
                models[index].weight.data[index::2] += STEP * torch.randn(25, 40).add(1)
                swarm.step(1.0)
            return swarm._training.requests.sparse.is_open, (models[index].weight - start)[1 - index :: 2].mean()

    with pytest.warns(MurmurWarning, match="no room for the state of sparse averaging"):
        (first, from_second), (second, from_first) = together(train, [0, 1])
    assert {first, second} == {False, True}
    assert min(from_first, from_second) > 0.1 * STEPS * STEP
    assert torch.equal(vector(models[0]), vector(models[1]))


def test_after_a_failure_on_the_device_the_peer_is_restarted_and_computes_by_itself(monkeypatch):
    failures, extract = [torch.OutOfMemoryError("planted")], account.Account.extract

    def failing(*arguments):
        if failures:
            raise failures.pop()
        return extract(*arguments)

    monkeypatch.setattr(account.Account, "extract", failing)
    models, swarms = two_sites(10**5)

    def has_rejoined(swarm):
        return swarm._training.requests.sparse._has_failed and swarm.exchanges > 2

    def train(index):
        with (swarm := swarms[index]):
            until(lambda: shift(models[index], STEP) or done or any(map(has_rejoined, swarms)), swarm)
            done.append(swarm._training.requests.sparse.is_open)

    done = []
    with pytest.warns(MurmurWarning, match="sparse averaging failed on the model's device.*planted"):
        together(train, [0, 1])
    assert sorted(done) == [False, True]
    assert torch.equal(vector(models[0]), vector(models[1]))
    assert "update-failed" not in [event["reason"] for swarm in swarms for event in events(swarm.directory, "warning")]
