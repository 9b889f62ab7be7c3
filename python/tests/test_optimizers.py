import os
import signal
import time
from contextlib import closing
from copy import deepcopy
from pathlib import Path

import pytest
import torch
from support import HANG_SECONDS, LOCAL, events, network, shift, train_step, until

import murmur_mesh
from murmur_mesh._loop.optimizer import WatchedOptimizer
from murmur_mesh._tensors.ranks import Site

SITE = Site(torch.device("cpu"))


def test_a_replaced_optimizer_and_updates_without_hooks_are_steps():
    model, other = network(), network()
    with closing(WatchedOptimizer(torch.optim.SGD(model.parameters()), model, SITE)) as watched:
        watched.settle()
        train_step(other, torch.optim.SGD(other.parameters()))
        assert not watched.take_step()
        shift(model, 0.1)  # as a replayed CUDA graph does
        assert watched.take_step()
        shift(model, 0.1)  # a partner's update
        watched.settle()
        assert not watched.take_step()
        train_step(model, torch.optim.Adam(model.parameters(), 0.25))
        assert watched.take_step()
        assert watched.learning_rate == 0.25


def test_several_optimizers_resume(tmp_path):
    model = network()
    first, second = ([torch.optim.Adam(model[i].parameters()) for i in (0, 3)] for _ in range(2))
    with closing(WatchedOptimizer(first, model, SITE)) as watched:
        for optimizer in first:
            train_step(model, optimizer)
        watched.save(tmp_path, 1)
    with closing(WatchedOptimizer(second, model, SITE)) as watched:
        watched.resume(tmp_path, 1)
    torch.testing.assert_close(*([each.state_dict()["state"] for each in both] for both in (first, second)))


def test_a_periodic_checkpoint_includes_the_optimizer():
    model = network()
    optimizer, later = (torch.optim.Adam(model.parameters()) for _ in range(2))
    with murmur_mesh.start(model, optimizer, directory="run", settings={"checkpoint.every": 5}, **LOCAL) as swarm:
        file = Path("run/optimizer.pt")
        states = {}

        def is_saved():
            swarm.step(train_step(model, optimizer))
            states[swarm.steps] = deepcopy(optimizer.state_dict()["state"])
            return file.exists()

        until(is_saved)
        step = torch.load(file)["step"]
        with closing(WatchedOptimizer(later, model, SITE)) as watched:  # as after SIGKILL, and catching up
            watched.resume(file.parent, swarm.steps + 3)
    torch.testing.assert_close(later.state_dict()["state"], states[step])
    assert step % 5 == 0


def test_sigterm_saves():
    model = network()
    optimizer = torch.optim.Adam(model.parameters())

    def train():
        with murmur_mesh.start(model, optimizer, directory="run", local="3.*", **LOCAL) as swarm:
            for _ in range(7):
                swarm.step(train_step(model, optimizer))
            assert callable(signal.getsignal(signal.SIGTERM))
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(HANG_SECONDS)

    with pytest.raises(SystemExit, match="143"):
        train()
    assert events("run", "checkpoint")[-1]["step"] == torch.load("run/optimizer.pt")["step"] == 7
    assert torch.equal(torch.load("run/local.pt")["3.weight"], model[3].weight)
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
