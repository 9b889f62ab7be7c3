"""A lone site with the client equals the plain loop to the bit, with and without an interruption.

Each seed draws a loader, a schedule, buffers and callbacks. Together, the seeds use each of them at least once.
"""

import copy
import io
import random
from contextlib import nullcontext, suppress
from itertools import count, islice

import lightning
import numpy as np
import pytest
import torch
import transformers
from support import LOCAL, events
from torch import nn
from torch.nn.utils import prune
from torch.optim import lr_scheduler
from torch.utils.data import DataLoader, IterableDataset

import murmur_mesh
import murmur_mesh.lightning
from murmur_mesh._loop.batches import Batches

STEPS, ROWS = 14, 12
INPUTS = torch.randn(4 * ROWS, 4, generator=torch.Generator().manual_seed(0))


def seed_all():
    random.seed(0)
    np.random.seed(0)
    torch.manual_seed(0)


def noise():
    """From each global generator."""
    return (random.random() + np.random.rand() + torch.rand(()).item()) / 10


class Augmented:
    def __len__(self):
        return ROWS

    def __getitem__(self, index):
        return INPUTS[index] + noise()


class Stream(IterableDataset):
    def __init__(self, generator=None):
        self.own = generator

    def __iter__(self):
        order = self.own.permutation(ROWS) if self.own else random.sample(range(ROWS), ROWS)
        return (INPUTS[index] + noise() for index in order)


LOADERS = {
    "augmented": lambda: DataLoader(Augmented(), 5, shuffle=True),
    "own generator": lambda: DataLoader(Augmented(), 3, shuffle=True, generator=torch.Generator().manual_seed(1)),
    "Python's shuffle": lambda: DataLoader(Stream(), 3),
    "NumPy's generator": lambda: DataLoader(Stream(np.random.default_rng(1)), 4),
    "by epoch": lambda: lambda epoch: INPUTS[np.random.permutation(ROWS)].split(4),
}
SCHEDULES = [
    lambda optimizer: lr_scheduler.OneCycleLR(optimizer, 0.05, total_steps=STEPS + 1),
    lambda optimizer: lr_scheduler.CosineAnnealingLR(optimizer, STEPS),
    lambda optimizer: lr_scheduler.StepLR(optimizer, 3, 0.5),
]


class Bank(nn.Module):
    """Has a buffer that is empty at first and grows, one that begins as None, and a non-persistent one."""

    def __init__(self):
        super().__init__()
        self.register_buffer("rows", torch.zeros(0, 4))
        self.register_buffer("first", None)
        self.register_buffer("recent", torch.zeros(1, 4), persistent=False)

    def forward(self, inputs):
        if self.training:
            self.first = inputs.detach()[0] if self.first is None else self.first
            self.rows = torch.cat([self.rows, inputs.detach()[:1]])
            self.recent = torch.cat([self.recent, inputs.detach()[:1]])[-5:]
            return inputs - (self.rows.mean(0) + self.first + self.recent.mean(0)) / 10
        return inputs


def observed():
    """Quantization-aware training, whose observer gives its buffers their shapes in the first batch."""
    quantization = torch.ao.quantization
    observer = quantization.MovingAveragePerChannelMinMaxObserver
    return quantization.FakeQuantize(observer, dtype=torch.qint8, qscheme=torch.per_channel_symmetric, ch_axis=1)


# Each with what the loop declares as local.
BUFFERS = [(lambda: nn.BatchNorm1d(4), []), (Bank, ["1.recent"]), (observed, ["1.scale"])]


def save_whole(model):
    torch.save(model, io.BytesIO())


def prune_more(model):
    prune.l1_unstructured(model[3], "weight", 0.2, model[3].weight_orig)


CALLBACKS = [save_whole, prune_more, lambda model: noise()]


def drawn(choices, seed):
    """Consecutive seeds go through the choices in a shuffled order."""
    order = random.Random(f"{seed // len(choices)} {len(choices)}").sample(list(choices), len(choices))
    return order[seed % len(choices)]


def epochs_of(loader):
    return (batch for epoch in count() for batch in (loader(epoch) if callable(loader) else loader))


def train(seed, directory=None, stop=None):
    """Returns the losses and the final state. Without a directory, this is the plain loop."""
    draw = random.Random(seed)
    accumulated, stops_in_step = draw.choice([1, 2]), seed % 2
    callbacks = [drawn(CALLBACKS, seed + 1), draw.choice(CALLBACKS)]
    layer, local = drawn(BUFFERS, seed)
    seed_all()
    loader = LOADERS[drawn(LOADERS, seed)]()
    model = nn.Sequential(nn.Linear(4, 4), layer(), nn.Dropout(0.2), prune.identity(nn.Linear(4, 3), "weight"))
    optimizer = torch.optim.AdamW(model.parameters(), 0.01)
    schedule = drawn(SCHEDULES, 2 * seed)(optimizer)
    options = {"total_steps": STEPS, "local": local, "state": {"schedule": schedule}, "directory": directory}
    # The score keeps falling, since a run otherwise ends with its best model and not its last.
    options["evaluate"] = lambda: model(INPUTS + noise()).mean().sigmoid() + STEPS - schedule.last_epoch
    options["settings"] = {"evaluation.every": 4}
    if layer is observed:  # it also observes in evaluation
        del options["evaluate"]
    losses, site = [], directory and murmur_mesh.start(model, optimizer, **options, **LOCAL)
    with suppress(KeyboardInterrupt), site or nullcontext():
        batches = site.batches(loader) if site else islice(epochs_of(loader), STEPS * accumulated)
        for index, batch in enumerate(batches, site.steps * accumulated if site else 0):
            step, inputs = index // accumulated, batch + noise()
            if step == stop and stops_in_step:
                raise KeyboardInterrupt
            loss = (model(inputs) - inputs[:, :3]).square().mean()
            loss.backward()
            losses.append(loss.item())
            if is_last := (index + 1) % accumulated == 0:
                optimizer.step()
                optimizer.zero_grad()
                schedule.step()
            if site:
                site.step(loss)
            for callback in callbacks if is_last and step % 3 == 0 else []:
                callback(model)
            if is_last and step + 1 == stop and not stops_in_step:
                raise KeyboardInterrupt
    return losses, model.state_dict()


@pytest.mark.filterwarnings("ignore:Training changes 3.weight_mask")
@pytest.mark.parametrize("seed", range(5))
def test_a_loop_is_the_plain_loop(seed):
    expected, state = train(seed)
    whole, same = train(seed, "whole")
    assert whole == expected
    torch.testing.assert_close(same, state, rtol=0, atol=0)
    first, _ = train(seed, "interrupted", stop=random.Random(seed).randrange(4, STEPS - 1))
    rest, same = train(seed, "interrupted")
    assert first + rest == expected
    torch.testing.assert_close(same, state, rtol=0, atol=0)


@pytest.mark.parametrize("kind", LOADERS)
@pytest.mark.parametrize("stops_in_step", [False, True])
def test_the_batches_are_the_plain_loops_wherever_it_is_interrupted(kind, stops_in_step, tmp_path):
    def session(start, stop, path):
        seed_all()
        batches, seen = Batches(LOADERS[kind](), keeps_position=False), []
        batches.resume(path)
        batches.seek(start)
        reader = batches.read(repeats=True)
        for step in range(start, stop):
            seen.append((next(reader) + noise()).tolist())
            batches.mark(step + 1)
        if stops_in_step:
            next(reader), noise()
        batches.save(path)
        return seen

    seed_all()
    expected = [(batch + noise()).tolist() for batch in islice(epochs_of(LOADERS[kind]()), STEPS)]
    for stop in range(1, STEPS):
        path = tmp_path / f"{stop}.pt"
        assert session(0, stop, path) + session(stop, STEPS, path) == expected, stop


class Network(lightning.LightningModule):
    def __init__(self, schedule=None, rows=None, stop=None):
        super().__init__()
        seed_all()
        self.layers = nn.Sequential(nn.Linear(4, 4), nn.BatchNorm1d(4), nn.Dropout(0.2), nn.Linear(4, 3))
        self.schedule, self.rows, self.stop = schedule, rows, stop

    def forward(self, inputs, labels=None):
        return {"loss": (self.layers(inputs + noise()) - inputs[:, :3]).square().mean()}

    def training_step(self, batch):
        return self(batch)

    def on_train_epoch_start(self):
        if self.current_epoch == self.stop:
            raise InterruptedError

    def train_dataloader(self):
        return DataLoader(INPUTS[: self.rows[self.current_epoch]], 4, shuffle=True)

    def configure_optimizers(self):
        optimizer = torch.optim.AdamW(self.parameters(), 0.01)
        return [optimizer], [{"scheduler": SCHEDULES[self.schedule](optimizer), "interval": "step"}]


def with_lightning(seed, callbacks, folder, stop, *, resumes):
    """The epochs grow, shrink or accumulate less, all of which Lightning's estimate of its steps misses."""
    rows, accumulation = [([8, 16, 32, 48], {0: 1}), ([48, 32, 16, 8], {0: 1}), ([32] * 4, {0: 4, 1: 1})][seed]
    own = lightning.pytorch.callbacks
    callbacks += [own.GradientAccumulationScheduler(accumulation), own.ModelCheckpoint(folder, save_last=True)]
    callbacks.append(own.LambdaCallback(on_train_batch_end=lambda _, model, *__: save_whole(model)))
    quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False}
    options = {"max_epochs": 4, "reload_dataloaders_every_n_epochs": 1, "gradient_clip_val": 0.5, **quiet}
    model = Network(1 + seed % 2, rows, stop)
    with suppress(InterruptedError):
        trainer = lightning.Trainer(accelerator="cpu", callbacks=callbacks, **options)
        trainer.fit(model, ckpt_path=f"{folder}/last.ckpt" if resumes else None)
    return model.state_dict()


def with_trainer(seed, callbacks, folder, stop, *, resumes):
    class Own(transformers.TrainerCallback):
        def on_step_end(self, args, state, control, model, **_):
            save_whole(model)
            copy.deepcopy(model)

        def on_step_begin(self, args, state, control, **_):
            if stop and state.global_step == 3 * stop:
                raise InterruptedError

    options = {"per_device_train_batch_size": 4, "gradient_accumulation_steps": 2, "lr_scheduler_type": "cosine"}
    options |= {"max_steps": STEPS, "save_steps": 3, "learning_rate": 0.01, "use_cpu": True, "disable_tqdm": True}
    model, data = Network(), [{"inputs": row} for row in INPUTS[:20]]
    args = transformers.TrainingArguments(folder, seed=seed, report_to="none", **options)
    with suppress(InterruptedError):
        transformers.Trainer(model, args, train_dataset=data, callbacks=[*callbacks, Own()]).train(resumes or None)
    for each in callbacks:  # as the end of the process does
        each._resources.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    return model.state_dict()


@pytest.mark.parametrize(
    ("fit", "seed", "stop"),
    [
        (with_lightning, 0, None),
        (with_lightning, 1, 3),
        (with_lightning, 2, None),
        (with_trainer, 0, None),
        (with_trainer, 1, 2),
    ],
)
def test_a_framework_trains_as_without_the_callback(fit, seed, stop):
    """After an interruption, both go on from the framework's own checkpoint."""
    kind = (murmur_mesh.lightning if fit is with_lightning else murmur_mesh).MurmurCallback
    for index, each in enumerate([stop, None] if stop else [None]):
        expected = fit(seed, [], "plain", each, resumes=index > 0)
        found = fit(seed, [callback := kind(directory="run", **LOCAL)], "site", each, resumes=index > 0)
        torch.testing.assert_close(found, expected, rtol=0, atol=0)
    if not stop:
        assert events("run", "progress")[-1]["steps"] >= callback.swarm.steps
