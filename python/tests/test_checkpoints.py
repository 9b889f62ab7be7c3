"""Each step adds 1 to every weight and to the momentum, so every saved value names the step that it is from."""

import os
import shutil
import signal
import time
from contextlib import suppress
from itertools import islice
from pathlib import Path

import pytest
import torch
import torch.distributed as dist
from support import LOCAL, events, first_checkpoint, murmur, until
from test_sharding import run_ranks
from torch import nn

import murmur_mesh
from murmur_mesh._storage.checkpoint import _mapped
from murmur_mesh._storage.pending import PendingFiles
from murmur_mesh._tensors.ranks import Site

# The peer reads a model of this size page by page, without a copy.
LARGE = 1000


class Counting(torch.optim.Optimizer):
    def __init__(self, parameters):
        super().__init__(parameters, {"lr": 1.0})
        self.after_tensor = lambda: None

    @torch.no_grad()
    def step(self):
        for value in self.param_groups[0]["params"]:
            value += 1
            self.state[value].setdefault("sum", torch.zeros(1)).add_(1)
            self.after_tensor()


class Loop:
    def __init__(self, directory, algorithm="pairwise", side=4):
        self.model = nn.ParameterList([torch.zeros(side, side) for _ in range(6)])
        self.optimizer = Counting(self.model.parameters())
        self.scheduler = torch.optim.lr_scheduler.LambdaLR(self.optimizer, lambda _: 1.0)
        settings = {"checkpoint.every": 10, "checkpoint.keep": 1000, "averaging.algorithm": algorithm}
        options = {"directory": directory, "state": {"scheduler": self.scheduler}, "local": "5"}
        self.swarm = murmur_mesh.start(self.model, self.optimizer, settings=settings, **options, **LOCAL)
        self.batches = self.swarm.batches(range(10**6))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.swarm.__exit__(KeyboardInterrupt)

    def train(self, steps):
        for _ in islice(self.batches, steps):
            self.optimizer.step()
            self.scheduler.step()
            self.swarm.step(1.0)

    def await_checkpoint(self, step):
        until(lambda: step in [event["step"] for event in events(self.swarm.directory, "checkpoint")])

    def steps(self):
        """All steps that its parts are from."""
        sums = [self.optimizer.state[value]["sum"] for value in self.model]
        return steps_in([*self.model, *sums]) | {self.swarm.steps, self.scheduler.last_epoch, next(self.batches)}


def steps_in(tensors):
    return {end.item() for each in tensors for end in each.detach().aminmax()}


def assert_of_one_step(file):
    local = torch.load(file.with_suffix(".local") / "local.pt")
    assert steps_in([*_mapped(file).values(), *local.values()]) == {int(file.stem[-10:])}


def train_and_crash(*options):
    """Leaves in `crashed` what SIGKILL would have left at step 19."""
    with Loop("run", *options) as loop:
        loop.train(1)
        loop.await_checkpoint(0)
        loop.train(18)
        loop.await_checkpoint(10)
        loop.swarm._site.sum(0)
        if loop.swarm._site.is_leader:
            shutil.copytree("run", "crashed", ignore=shutil.ignore_patterns("*lock*", "*.tmp"))
        loop.swarm._site.sum(0)


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
def test_a_crashed_site_resumes_everything_from_one_step(algorithm):
    train_and_crash(algorithm, LARGE)
    for file in Path("crashed").glob("checkpoints/*.safetensors"):
        assert_of_one_step(file)
    with Loop("crashed", algorithm, LARGE) as loop:
        assert loop.steps() == {10}
        loop.train(5)
    assert_of_one_step(Path("crashed/checkpoints/checkpoint-0000000010.safetensors"))  # resuming writes it again


def test_all_ranks_resume_from_one_step():
    def rank():
        train_and_crash("pairwise", LARGE)
        dist.barrier()
        with Loop("crashed", "pairwise", LARGE) as loop:
            assert loop.steps() == {10}

    run_ranks(rank)


@pytest.mark.parametrize(("newest", "kept"), [(10, "earlier"), (20, "later")])
def test_the_loops_files_count_only_with_their_checkpoint(tmp_path, newest, kept):
    pending = PendingFiles(Site(torch.device("cpu")))
    for folder, text in (tmp_path, "earlier"), (pending.open(tmp_path, 20), "later"):
        folder.mkdir(exist_ok=True)
        (folder / "optimizer.pt").write_text(text)
    Path("checkpoints").mkdir()
    Path(f"checkpoints/checkpoint-{newest:010}.safetensors").touch()
    pending.settle(tmp_path, is_final=True)
    assert [file.read_text() for file in tmp_path.rglob("*.pt")] == [kept]


def test_a_damaged_checkpoint_takes_its_state_with_it():
    train_and_crash()
    max(Path("run").glob("checkpoints/*.safetensors")).write_text("damaged")
    with Loop("run") as loop:
        assert steps_in(loop.model) == {loop.scheduler.last_epoch} == {10}


def test_sigterm_within_an_update_saves_the_whole_step():
    with suppress(SystemExit), Loop("run") as loop:
        loop.train(3)
        loop.optimizer.after_tensor = lambda: os.kill(os.getpid(), signal.SIGTERM)
        loop.train(3)
    with Loop("run") as loop:
        assert loop.steps() == {4}


def test_a_rollback_saves_both_models_of_one_step():
    with Loop("run", "pairwise", LARGE) as loop:
        first = first_checkpoint(loop.swarm)
        loop.train(3)
        assert murmur("rollback", "run", "--to", first).returncode == 0
        until(lambda: "hold" in loop.swarm._connection.session.peer.latest)
        loop.train(1)
        assert loop.swarm.steps == 0
        until(lambda: len(events("run", "checkpoint")) > 1)
    (abandoned,) = Path("run").glob("own-model/*.safetensors")
    assert_of_one_step(abandoned)
    assert_of_one_step(first)


def test_the_peer_reads_a_large_model_while_the_loop_saves_but_completes_its_checkpoint_afterwards(monkeypatch):
    model = torch.nn.Linear(2**11, 2**11)  # too large for the peer to copy at once
    optimizer = torch.optim.SGD(model.parameters(), 0.1)
    with murmur_mesh.start(model, optimizer, settings={"checkpoint.every": 2}, **LOCAL) as swarm:
        training, ends, early = swarm._training, [], []
        read, save = training.parameters.read, training.save_for_checkpoint

        def spied_read(offset, length, into):
            ends.append(offset + length)
            return read(offset, length, into)

        def slow_save(directory, step):
            until(lambda: training.parameters.length in ends)
            time.sleep(1)  # A peer that does not wait has its chance.
            early.extend(each["step"] for each in events(directory, "checkpoint") if each["step"] == step)
            save(directory, step)

        optimizer.step()
        swarm.step(1.0)
        until(lambda: events(swarm.directory, "checkpoint"))
        with monkeypatch.context() as patch:
            patch.setattr(training.parameters, "read", spied_read)
            patch.setattr(training, "save_for_checkpoint", slow_save)
            optimizer.step()
            swarm.step(1.0)
        assert (bool(ends), early) == (True, [])
    assert torch.serialization.get_crc32_options(), "The script's own files keep their checksums"
