"""A lone site with either callback ends with the plain trainer's weights, to the bit, whatever the script does."""

from functools import partial

import lightning
import pytest
import torch
from lightning.pytorch.callbacks import EarlyStopping, ModelCheckpoint
from support import LOCAL, events
from torch import nn
from torch.nn.functional import cross_entropy
from torch.optim.lr_scheduler import ReduceLROnPlateau, StepLR
from torch.utils.data import DataLoader
from torchmetrics.classification import MulticlassAccuracy
from transformers import EarlyStoppingCallback, Trainer, TrainerCallback, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning

INPUTS = torch.randn(128, 4, generator=torch.Generator().manual_seed(0))
ROWS = [{"inputs": each, "labels": int(each[0] > 0)} for each in INPUTS]
TRAINING, VALIDATION = ROWS[:64], ROWS[64:]
# In this order, training first learns the task and then unlearns it.
SPOILED = TRAINING + [row | {"labels": 1 - row["labels"]} for row in TRAINING]


class Network(nn.Module):
    def __init__(self):
        super().__init__()
        self.layers = nn.Sequential(nn.Linear(4, 8), nn.BatchNorm1d(8), nn.Dropout(0.1), nn.Linear(8, 2))

    def forward(self, inputs, labels):
        logits = self.layers(inputs)
        return {"loss": cross_entropy(logits, labels), "logits": logits}


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = Network()

    def training_step(self, batch):
        return self.network(**batch)["loss"]

    def validation_step(self, batch, batch_idx, dataloader_idx=0):
        self.log("val_loss", self.network(**batch)["loss"])

    def configure_optimizers(self):
        return torch.optim.Adam(self.parameters(), 0.03)


class PartsOfLoss(Module):
    """The first part is lowest before training."""

    def validation_step(self, batch):
        found = self.network(**batch)
        self.log_dict({"val_kl_loss": found["logits"].square().mean(), "val_fit_loss": found["loss"]})


class PartAndBound(Module):
    def validation_step(self, batch):
        found = self.network(**batch)
        self.log_dict({"val_kl_loss": found["logits"].square().mean(), "val_elbo": -found["loss"]})


class Manual(Module):
    """It steps its scheduler after every validation, and takes no notice of sanity checks."""

    def __init__(self):
        super().__init__()
        self.automatic_optimization = False

    def training_step(self, batch):
        self.optimizers().zero_grad()
        self.manual_backward(self.network(**batch)["loss"])
        self.optimizers().step()

    def on_validation_epoch_end(self):
        self.lr_schedulers().step()

    def configure_optimizers(self):
        return [optimizer := super().configure_optimizers()], [StepLR(optimizer, 1, 0.8)]


class Plateau(Module):
    def configure_optimizers(self):
        scheduler = ReduceLROnPlateau(optimizer := super().configure_optimizers(), patience=0, threshold=0.5)
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, "monitor": "val_loss"}}


class Metrics(Module):
    """Training and validation share one metric, which is never reset and weighs the loss."""

    def __init__(self):
        super().__init__()
        self.seen, self.accuracy = MulticlassAccuracy(2), MulticlassAccuracy(2)

    def training_step(self, batch):
        found = self.network(**batch)
        self.seen.update(found["logits"], batch["labels"])
        return found["loss"] * (2 - self.seen.compute())

    def validation_step(self, batch):
        for metric in self.seen, self.accuracy:
            metric.update(self.network(**batch)["logits"], batch["labels"])
        self.log("val_acc", self.accuracy)


class Meter:
    calls = 0


class Remembers(Module):
    """What it has counted in validation, in four ways, weighs the loss."""

    def __init__(self):
        super().__init__()
        self.calls, self.outputs, self.meter, self.counted = 0, [], Meter(), torch.zeros(())

    def training_step(self, batch):
        return super().training_step(batch) / (1 + self.calls + len(self.outputs) + self.meter.calls + self.counted)

    def on_validation_batch_end(self, *_):
        self.calls += 1
        self.meter.calls += 1
        self.counted += 1
        self.outputs.append(None)


class Scores(lightning.Callback):
    """Logs a metric, except in sanity checks, and lowers the rate each time."""

    calls = 0

    def on_validation_epoch_end(self, trainer, module):
        if not trainer.sanity_checking:
            self.calls += 1
            trainer.optimizers[0].param_groups[0]["lr"] /= 1 + self.calls / 10
            module.log("val_f1", share_right(module.network))


def share_right(network):
    return float((network.layers(INPUTS[64:]).argmax(1) == (INPUTS[64:, 0] > 0)).float().mean())


def with_lightning(kind, callbacks=list, *, sets=1, shuffles=False, member, **arguments):
    # One generator serves both loaders.
    order = {"shuffle": shuffles, "generator": torch.Generator().manual_seed(0) if shuffles else None}
    own = [murmur_mesh.lightning.MurmurCallback(directory="run", **LOCAL)] if member else []
    quiet = {"logger": False, "enable_progress_bar": False, "enable_model_summary": False, "accelerator": "cpu"}
    trainer = lightning.Trainer(max_epochs=3, callbacks=[*own, *callbacks()], **quiet, **arguments)
    trainer.fit(module := kind(), DataLoader(TRAINING, 16, **order), [DataLoader(VALIDATION, 16, **order)] * sets)
    return module


class AddsScore(TrainerCallback):
    """Adds a metric, and lowers the rate each time."""

    calls = 0

    def on_evaluate(self, args, state, control, metrics, model, lr_scheduler, **_):
        self.calls += 1
        lr_scheduler.base_lrs = [0.03 / self.calls] * len(lr_scheduler.base_lrs)
        metrics["eval_recall"] = share_right(model)


def in_percent(found):
    return {"f1": 100 * float((found.predictions.argmax(1) == found.label_ids).mean())}


def with_trainer(callbacks=list, *, data=TRAINING, validation=VALIDATION, member, **arguments):
    often = {"eval_strategy": "steps", "eval_steps": 2, "save_steps": 2, "per_device_eval_batch_size": 64}
    quiet = {"use_cpu": True, "report_to": "none", "disable_tqdm": True, "save_only_model": True}
    arguments = {"max_steps": 16, "learning_rate": 0.03, "train_sampling_strategy": "sequential"} | arguments
    own = [murmur_mesh.MurmurCallback(directory="run", **LOCAL)] if member else []
    args = TrainingArguments(f"out-{member}", **often | quiet | arguments)
    given = {"train_dataset": data, "eval_dataset": validation, "compute_metrics": in_percent}
    Trainer(network := Network(), args, callbacks=[*own, *callbacks()], **given).train()
    return network


def watching(name):
    return ModelCheckpoint(monitor=name, mode="max")


BEST = {"load_best_model_at_end": True, "data": SPOILED}
SCRIPTS = {
    "one loss": partial(with_lightning, Module),
    "parts of a loss": partial(with_lightning, PartsOfLoss),
    "one part of a loss": partial(with_lightning, PartAndBound),
    "several loaders": partial(with_lightning, Module, sets=2),
    "loaders that share a generator": partial(with_lightning, Module, shuffles=True),
    "manual optimization": partial(with_lightning, Manual),
    "a plateau and early stopping": partial(with_lightning, Plateau, lambda: [EarlyStopping("val_loss", 9, 1)]),
    "torchmetrics": partial(with_lightning, Metrics, lambda: [watching("val_acc")]),
    "a module that remembers": partial(with_lightning, Remembers, accumulate_grad_batches=2, val_check_interval=3),
    "a metric from a callback": partial(with_lightning, Module, lambda: [Scores(), watching("val_f1")]),
    "Trainer": partial(with_trainer, train_sampling_strategy="random"),
    "Trainer with several sets": partial(with_trainer, data=SPOILED, validation={"a": VALIDATION, "b": TRAINING}),
    "Trainer loads the lowest loss": partial(with_trainer, **BEST),
    "Trainer loads the best percentage": partial(with_trainer, metric_for_best_model="f1", **BEST),
    "Trainer with a metric from a callback": partial(
        with_trainer, lambda: [AddsScore()], metric_for_best_model="recall", **BEST
    ),
    "Trainer stops early": partial(with_trainer, lambda: [EarlyStoppingCallback(2)], **BEST),
}


@pytest.mark.parametrize("name", SCRIPTS)
def test_a_lone_site_ends_with_the_plain_trainers_weights(name):
    ends = []
    for member in False, True:
        torch.manual_seed(0)
        ends.append(SCRIPTS[name](member=member).state_dict())
    torch.testing.assert_close(ends[1], ends[0], rtol=0, atol=0)
    assert len(events("run", "evaluation")) > 2
    assert not [each for each in events("run", "warning") if each["reason"].endswith("-failed")]
