"""The README's loop, without options, at sites that differ in size or classes, are interrupted, overfit or get lost."""

import sys
import time
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import lightning
import pytest
import torch
from support import LOCAL, NETWORK, PATIENT, events, together, vector
from torch import nn
from torch.nn.functional import cross_entropy
from torch.optim.lr_scheduler import LinearLR, OneCycleLR, StepLR
from torch.utils.data import ConcatDataset, DataLoader, Subset, TensorDataset
from transformers import Trainer, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning
from murmur_mesh._loop.declared import Schedule
from murmur_mesh._model.classes import classes_of
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles


def data(count, classes=None):
    inputs = torch.randn(count, 4, generator=torch.Generator().manual_seed(count))
    dataset = TensorDataset(inputs, inputs[:, :3].argmax(1))
    dataset.classes = classes and list(classes)
    return dataset


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        torch.manual_seed(0)
        self.head, self.rates = nn.Linear(4, 3), []

    def forward(self, inputs, labels):
        return {"loss": cross_entropy(self.head(inputs), labels)}

    def training_step(self, batch):
        self.rates.append(self.optimizers().param_groups[0]["lr"])
        return self(*batch)

    def configure_optimizers(self):
        optimizer = torch.optim.Adam(self.parameters(), 0.01)
        scheduler = LinearLR(optimizer, 1, 0, self.trainer.estimated_stepping_batches)
        return [optimizer], [{"scheduler": scheduler, "interval": "step"}]


class Site:
    def __init__(self, batches, classes=None, rate=0.01):
        self.model, self.loader = Model(), DataLoader(data(4 * batches, classes), 4)
        self.optimizer = torch.optim.Adam(self.model.parameters(), rate)
        self.scheduler = LinearLR(self.optimizer, 1, 0, batches)
        self.each_step, self.made = lambda: None, []

    def enter(self, *invitation, **options):
        options = {"total_steps": len(self.loader), "state": {"scheduler": self.scheduler}, **NETWORK, **options}
        if invitation:
            self.swarm = murmur_mesh.join(self.model, self.optimizer, *invitation, **options)
        else:
            self.swarm = murmur_mesh.start(self.model, self.optimizer, **{"settings": PATIENT, **options})
        return self

    def train(self, stop=None):
        with suppress(KeyboardInterrupt), self.swarm as swarm:
            for batch in swarm.batches(self.loader):
                self.model.rates.append(self.optimizer.param_groups[0]["lr"])
                self.optimizer.zero_grad()
                (loss := self.model(*batch)["loss"]).backward()
                self.optimizer.step()
                self.scheduler.step()
                swarm.step(loss)
                self.made.append(swarm.steps)
                self.each_step()
                if swarm.steps == stop:
                    raise KeyboardInterrupt
        return self


def with_lightning(model, batches, *invitation, **options):
    callback = murmur_mesh.lightning.MurmurCallback(*invitation, **NETWORK, **options)
    quiet = {"logger": False, "enable_progress_bar": False, "enable_checkpointing": False}
    trainer = lightning.Trainer(max_epochs=1, accelerator="cpu", callbacks=[callback], **quiet)
    trainer.fit(model, DataLoader(data(4 * batches), 4))
    return callback.swarm


def with_trainer(model, batches, *invitation, **options):
    own = {"per_device_train_batch_size": 4, "learning_rate": 0.01, "save_strategy": "no", "disable_tqdm": True}
    args = TrainingArguments("out", num_train_epochs=1, use_cpu=True, report_to="none", **own)
    rows = [{"inputs": inputs, "labels": label} for inputs, label in data(4 * batches)]
    callback = murmur_mesh.MurmurCallback(*invitation, **NETWORK, **options)
    Trainer(model, args, train_dataset=rows, callbacks=[callback]).train()
    return callback.swarm


def run(*tasks):
    return together(lambda task: task(), tasks)


def test_a_small_founder_makes_the_largest_sites_steps_with_a_slower_schedule_and_resumes_them():
    small = Site(4).enter(linger=60)
    large = Site(80).enter(small.swarm.invitation, linger=60)
    run(lambda: small.train(stop=40), lambda: large.train(stop=40))
    again = Site(4).enter()
    rejoined = Site(80).enter(again.swarm.invitation, directory=large.swarm.directory)
    run(again.train, rejoined.train)
    assert small.made + again.made == list(range(1, 81))
    rates = small.model.rates + again.model.rates
    assert [rates[step] for step in (30, 50, 70)] == pytest.approx([0.0075, 0.005, 0.0025])
    assert (again.swarm.result.missing, again.swarm.result.model) == ({}, rejoined.swarm.result.model)


@pytest.mark.parametrize("fit", [with_lightning, with_trainer])
def test_a_framework_makes_the_largest_sites_steps(fit):
    large, model = Site(60).enter(), Model()
    _, swarm = run(large.train, lambda: fit(model, 4, large.swarm.invitation))
    assert (swarm.steps, swarm.result.missing) == (60, {})
    rates = [event["learningRate"] for event in events(swarm.directory, "step")]
    assert rates[35] == pytest.approx(0.005, abs=0.0026)
    assert torch.equal(vector(model), vector(large.model))


def test_a_far_shorter_loop_that_cannot_go_on_is_refused_and_returns_as_the_same_site():
    large = Site(60).enter()

    def small():
        undeclared = Site(10).enter(large.swarm.invitation, state={})
        with pytest.raises(murmur_mesh.AnswerNeeded, match="pass total_steps=60"):
            undeclared.train()
        assert Site(60).enter(large.swarm.invitation).train().swarm.directory == undeclared.swarm.directory

    run(large.train, small)
    assert large.swarm.result.missing == {}


@pytest.mark.parametrize(
    ("make", "every"), [(lambda each: OneCycleLR(each, 1, total_steps=5), 1), (lambda each: StepLR(each, 1), 2)]
)
def test_a_slowed_schedule_ends_with_the_run(make, every):
    optimizer = torch.optim.SGD([torch.zeros(1)], 1)
    optimizer.step()
    schedule = Schedule(scheduler := make(optimizer))
    for step in range(1, 41):
        if step % every == 0:
            scheduler.step()
        schedule.count_step()
        schedule.slow_down(0.125)
        assert scheduler.last_epoch == pytest.approx(step / every / 8, abs=1)


def test_a_site_with_other_classes_is_refused_before_its_first_step():
    founder = Site(4, "abc").enter(name="home")
    founder.swarm.batches(founder.loader)
    joiner = Site(4, "bc").enter(founder.swarm.invitation)
    with pytest.raises(murmur_mesh.MurmurError, match="class 0 is 'b' here and 'a' at home"):
        joiner.train()
    assert joiner.made == []
    run(founder.train, Site(4, "bc").enter(founder.swarm.invitation, labels=[]).train)
    assert founder.swarm.result.final_mean


def test_classes_are_found_through_wrappers_unless_the_head_is_local():
    def found(dataset, local=()):
        model = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 3))
        return classes_of({"first": DataLoader(dataset)}, model_entries(model, Roles(local, None)))

    wrapped = ConcatDataset([Subset(data(4, "ab"), [0]), data(4, "ab"), data(4)])
    assert (found(wrapped), found(wrapped, "0.*"), found(wrapped, "1.*")) == (["a", "b"], ["a", "b"], [])
    assert found(ConcatDataset([data(4, "ab"), data(4, "b")])) == ["a", "b", "b"]
    assert found(data(4, "aab")) == []
    many = [str(number) for number in range(1000)]
    assert len(found(data(4, many))) == 128
    assert found(data(4, many)) != found(data(4, [*many[:-1], "other"]))


def test_a_script_resumes_only_its_own_unfinished_run(monkeypatch):
    Path("train.py").write_text("first")
    monkeypatch.setitem(sys.modules, "__main__", SimpleNamespace(__file__="train.py"))
    first = Site(8).enter(**LOCAL).train(stop=5)
    with pytest.warns(murmur_mesh.MurmurWarning, match="This is a new run"):
        assert Site(8, rate=0.02).enter(**LOCAL).train(stop=1).made == [1]
    Path("train.py").write_text("edited")
    with pytest.raises(murmur_mesh.AnswerNeeded, match=f"edited .*{first.swarm.directory.name}"):
        Site(8).enter(**LOCAL)
    Path("train.py").write_text("first")
    Path("moved").mkdir()
    for name in "train.py", "runs":
        Path(name).rename(Path("moved", name))
    monkeypatch.chdir("moved")
    assert Site(8).enter(**LOCAL).train().made == [6, 7, 8]
    monkeypatch.setattr(
        "murmur_mesh._storage.script_runs._finished", {Path("runs").absolute(): 0}
    )  # as in a new process
    with pytest.warns(murmur_mesh.MurmurWarning, match="This is a new run"):
        assert Site(8).enter(**LOCAL).train(stop=1).made == [1]


def test_a_founder_waits_for_a_partner_and_never_trains_without_one():
    site = Site(4).enter(wait_timeout="1s")
    with pytest.raises(murmur_mesh.MurmurError) as raised:
        site.train()
    assert (raised.value.exit_code, site.made) == (51, [])


def test_the_loop_ends_with_the_best_model_and_load_takes_it():
    site = Site(40)
    first = vector(site.model)
    site.each_step = lambda: time.sleep(0.01)
    evaluate = lambda: {"loss": 0.1 + 100 * (vector(site.model) - first).norm(), "count": 1000}  # noqa: E731
    site.enter(evaluate=evaluate, settings={"evaluation.every": 5}, **LOCAL).train()
    assert site.swarm.result.best_step < 40
    for folder, is_delivered in (".", True), ("best", True), ("checkpoints", False):
        murmur_mesh.load(loaded := Model(), site.swarm.directory / folder)
        assert torch.equal(vector(loaded), vector(site.model)) == is_delivered


def test_load_names_the_directory_in_which_a_run_was_continued():
    for every in 10, 20:
        Site(8).enter(directory="run", settings={"checkpoint.every": every}, **LOCAL).train(stop=every // 5)
    with pytest.raises(murmur_mesh.MurmurError, match=r"continued in .*run-2"):
        murmur_mesh.load(Model(), "run")
    murmur_mesh.load(Model(), "run-2")
    murmur_mesh.load(Model(), "run/checkpoints")


@pytest.mark.parametrize(
    ("fit", "saved"),
    [
        (lambda _, batches, invitation, **own: Site(batches).enter(invitation, **own).train(), "site/report.json"),
        (with_trainer, "out/model.safetensors"),
        (with_lightning, "final.ckpt"),
    ],
)
def test_a_run_that_lost_a_site_saves_its_model_and_then_raises(fit, saved):
    lost = Site(60).enter(settings={"heartbeat.interval": 0.25, "heartbeat.timeout": 2})

    def survive():
        with pytest.raises(murmur_mesh.SiteMissing, match="allow_missing=True"):
            fit(Model(), 60, lost.swarm.invitation, linger=1, directory="site")

    run(lambda: lost.train(stop=5), survive)
    assert Path(saved).stat().st_size > 0
