"""`swarm.batches`, `state=`, and a loop that trains nothing."""

import math
from itertools import islice

import numpy as np
import pytest
import torch
from support import LOCAL, first_checkpoint, murmur, network, train_step, vector
from torch.optim import lr_scheduler, swa_utils
from torch.utils.data import DataLoader, DistributedSampler, IterableDataset

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._loop.batches import Batches
from murmur_mesh._loop.declared import DeclaredState
from murmur_mesh._tensors.ranks import Site

SITE = Site(torch.device("cpu"))
DATA = torch.randn(5, 4, 8, generator=torch.Generator().manual_seed(0))


class Stream(IterableDataset):
    def __iter__(self):
        return iter(range(5))


@pytest.mark.parametrize(
    "loader",
    [range(5), DataLoader(Stream(), None), DataLoader(range(5), None, sampler=DistributedSampler(range(5), 1, 0))],
)
@pytest.mark.parametrize("position", [3, 5, 12])
def test_batches_go_on_from_any_position(loader, position):
    whole = list(islice(Batches(loader, keeps_position=False).read(repeats=True), 20))
    assert sorted(whole) == sorted([*range(5)] * 4)
    assert (whole[:5] != whole[5:10]) == isinstance(getattr(loader, "sampler", None), DistributedSampler)
    (batches := Batches(loader, keeps_position=False)).position = position
    assert list(islice(batches.read(repeats=True), 20 - position)) == whole[position:]


def test_a_generator_is_read_once_and_an_empty_loader_is_refused():
    assert list(Batches(iter("ab"), keeps_position=False).read(repeats=True)) == ["a", "b"]
    with pytest.raises(MurmurError, match="no batches"):
        next(Batches([], keeps_position=False).read(repeats=True))


def test_a_resumed_loop_equals_an_uninterrupted_one():
    def session(directory, interrupted_at=math.inf):
        torch.manual_seed(0)
        optimizer = torch.optim.Adam((model := torch.nn.Linear(8, 1)).parameters(), 0.1)
        state = {"ema": swa_utils.AveragedModel(model), "scheduler": lr_scheduler.OneCycleLR(optimizer, 0.1, 12)}
        loader = DataLoader([*DATA], shuffle=True)
        with murmur_mesh.start(model, optimizer, directory=directory, total_steps=12, state=state, **LOCAL) as swarm:
            for index, batch in enumerate(swarm.batches(loader), 2 * (swarm.steps % 3)):
                (loss := (model(batch) - torch.rand(())).square().mean()).backward()
                if index % 5 in (1, 3, 4):  # as accelerate, which also steps at the end of an epoch
                    optimizer.step()
                    optimizer.zero_grad()
                    state["scheduler"].step()
                    state["ema"].update_parameters(model)
                swarm.step(loss)
                if swarm.steps == interrupted_at:
                    raise InterruptedError
            assert swarm.result
            with pytest.warns(MurmurWarning, match="all epochs"):
                assert list(swarm.batches(loader)) == []
        return swarm.steps, vector(model).tolist(), vector(state["ema"]).tolist()

    with pytest.raises(InterruptedError):
        session("resumed", 7)
    assert session("resumed") == session("whole")


def test_batches_follow_a_rollback_and_end_on_an_order(recwarn):
    optimizer, seen = torch.optim.SGD((model := network()).parameters(), 0.01), []
    scheduler = lr_scheduler.LambdaLR(optimizer, lambda step: 1 / np.sqrt(1 + step))
    options = {"total_steps": 10**6, "state": {"scheduler": scheduler}, "settings": {"checkpoint.keep": 100}}
    with murmur_mesh.start(model, optimizer, **options, **LOCAL) as swarm:
        for batch in swarm.batches(range(7)):
            assert (batch, scheduler.last_epoch) == (swarm.steps % 7, swarm.steps)
            seen.append(swarm.steps)
            if swarm.steps == 10:
                first = first_checkpoint(swarm)
                command, *flags = ("rollback", "--to", first) if seen.count(10) == 1 else ("stop",)
                assert murmur(command, swarm.directory, *flags).returncode == 0
            loss = train_step(model, optimizer)
            scheduler.step()
            swarm.step(loss)
            assert len(seen) < 10**5
        saved = swarm.result
    assert saved
    assert seen.count(0) == 2
    assert [each for each in recwarn if each.category is MurmurWarning] == []


@pytest.mark.parametrize(("every", "expected"), [(1, 106), (3, 2)], ids=["by steps", "by epochs"])
def test_a_late_site_advances_only_a_schedule_that_counts_steps(every, expected):
    scheduler = lr_scheduler.ExponentialLR(optimizer := torch.optim.SGD(network().parameters(), 1), 0.99)
    state = DeclaredState({"scheduler": scheduler}, SITE)
    for step in range(1, 7):
        optimizer.step()
        if step % every == 0:
            scheduler.step()
        state.count_step()
        state.move_to(100 + step)
    assert optimizer.param_groups[0]["lr"] == pytest.approx(0.99**expected)


def test_state_that_cannot_be_restored_is_named(tmp_path):
    with pytest.raises(MurmurError, match=r"state\['best'\] to have state_dict"):
        DeclaredState({"best": 0.5}, SITE)
    DeclaredState({"ema": network()}, SITE).save(tmp_path)
    with pytest.raises(MurmurError, match="of other objects"):
        DeclaredState({"ema": network(width=3)}, SITE).resume(tmp_path)


@pytest.mark.parametrize(("steps", "told_after"), [(5, 5), (300, 128)])
def test_a_loop_that_trains_another_model_gets_an_error(steps, told_after):
    given, other = ((model, torch.optim.SGD(model.parameters())) for model in (network(), network()))
    with pytest.raises(MurmurError, match=f"in {told_after} batches"), murmur_mesh.start(*given, **LOCAL) as swarm:
        [swarm.step(train_step(*other)) for _ in swarm.batches(range(steps))]


def test_a_declared_loader_may_resume_at_the_end_of_an_epoch_and_may_run_dry():
    epochs = ["", "ab", "", ""]

    class Loader:
        def __iter__(self):
            return iter(epochs.pop(0))

    (batches := Batches(Loader(), keeps_position=True)).seek(2)
    assert list(batches.read(repeats=True)) == ["a", "b"]
