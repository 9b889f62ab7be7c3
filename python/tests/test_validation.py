"""The callbacks take their trainer's own validation and metrics, and leave its training as it is."""

import json
import time
import warnings
from pathlib import Path

import lightning
import pytest
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from support import LOCAL, events
from torch.utils.data import DataLoader
from transformers import Trainer, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning
from murmur_mesh._frameworks.metrics import Criterion

STEPS = 40


def rows(target):
    return [{"labels": torch.tensor([target])}] * 200


class Model(lightning.LightningModule):
    """Training pulls its weight from 0 towards 4. Validation wants 1, and so gets worse after the first steps."""

    def __init__(self, awaits_candidate=False):
        super().__init__()
        self.awaits_candidate = awaits_candidate
        self.weight = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels):
        # These steps would otherwise all be over before a busy peer has asked for a candidate.
        is_waiting = self.awaits_candidate and self.training and 0.5 < self.weight.item() < 1.7
        if is_waiting and not any(int(each.stem[-4:]) for each in Path("run/best").glob("*.safetensors")):
            time.sleep(0.5)
        noise = 0.01 * torch.randn(1) * self.training  # shows whether validation has drawn from the generator
        return {"loss": (self.weight + noise - labels).square().mean(), "logits": self.weight.expand(len(labels))}

    def training_step(self, batch):
        self.log("train_height", self.weight.sum())
        return self(**batch)

    def validation_step(self, batch):
        self.log_dict({"val_loss": self(**batch)["loss"], "val_height": self.weight.sum() / 4}, batch_size=1)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.02)


def with_trainer(model, options=None, monitor="loss"):
    often = {"eval_strategy": "steps", "eval_steps": 4, "logging_steps": 1, "per_device_eval_batch_size": 200}
    plain = {"optim": "sgd", "learning_rate": 0.02, "lr_scheduler_type": "constant", "max_grad_norm": 0}
    quiet = {"use_cpu": True, "report_to": "none", "disable_tqdm": True, "save_strategy": "no"}
    args = TrainingArguments("out", max_steps=STEPS, metric_for_best_model=monitor, **often, **plain, **quiet)
    trainer = Trainer(
        model,
        args,
        train_dataset=rows(4.0),
        eval_dataset=rows(1.0),
        compute_metrics=lambda found: {"height": found.predictions.mean() / 4},
        callbacks=[murmur_mesh.MurmurCallback(directory="run", **options)] if options else [],
    )
    trainer.train()
    return [(each["step"], each["eval_loss"]) for each in trainer.state.log_history if "eval_loss" in each]


def with_lightning(model, options=None, monitor="loss"):
    seen = []
    note = lightning.pytorch.callbacks.LambdaCallback(
        on_validation_end=lambda trainer, _: seen.append((trainer.global_step, trainer.callback_metrics["val_loss"]))
    )
    saver = ModelCheckpoint(monitor=f"val_{monitor}", mode="min" if monitor == "loss" else "max")
    own = [murmur_mesh.lightning.MurmurCallback(directory="run", **options)] if options else []
    quiet = {"logger": False, "enable_progress_bar": False, "num_sanity_val_steps": 0, "accelerator": "cpu"}
    torch.manual_seed(0)
    trainer = lightning.Trainer(max_steps=STEPS, val_check_interval=4, callbacks=[*own, note, saver], **quiet)
    trainer.fit(model, DataLoader(rows(4.0), 4), DataLoader(rows(1.0), 200))
    return [(step, float(loss)) for step, loss in seen]


def report():
    return json.loads(Path("run/report.json").read_text())


@pytest.mark.parametrize("fit", [with_trainer, with_lightning])
def test_the_trainers_validation_fills_the_report_and_chooses_the_model_without_a_trace_in_the_trainer(fit):
    plain = fit(Model())
    own = fit(model := Model(awaits_candidate=True), LOCAL)
    assert own[:-1] == plain[:-1]  # the last is of the delivered model
    assert (model.weight.item() - 1) ** 2 < 0.5 < 4 < plain[-1][1]
    (site,) = report()["sites"]
    assert site["before"] == {"loss": 1, "exactMatch": None, "count": 200, "metrics": {"height": 0}}
    assert site["after"]["loss"] == pytest.approx(plain[-1][1])
    recorded = {(each["step"], round(each["loss"], 3)) for each in events("run", "evaluation")}
    assert recorded & {(step, round(loss, 3)) for step, loss in plain[:-1]}
    if fit is with_lightning:
        assert site["logged"]["height"] == pytest.approx([0.23, 3.13], abs=0.05)


@pytest.mark.parametrize("fit", [with_trainer, with_lightning])
def test_the_metric_that_the_script_watches_decides_instead_of_the_loss(fit):
    fit(model := Model(), LOCAL, monitor="height")
    assert model.weight.item() > 3
    after = report()["sites"][0]["after"]
    assert after["loss"] == pytest.approx(1 - model.weight.item() / 4)
    assert after["metrics"]["trainer loss"] > 4


def test_a_site_that_withholds_its_losses_tells_its_peer_no_metric_and_is_not_warned():
    with warnings.catch_warnings():
        warnings.filterwarnings("error", ".*`evaluate`")
        with_lightning(Model(), LOCAL | {"share_loss": False})
    (site,) = report()["sites"]
    assert (site["after"], site.get("logged"), events("run", "evaluation")) == (None, None, [])


def test_a_validation_that_only_the_peer_would_run_does_not_fail_the_script():
    args = TrainingArguments("out", max_steps=2, use_cpu=True, report_to="none", save_strategy="no")
    callback = murmur_mesh.MurmurCallback(**LOCAL)
    trainer = Trainer(Model(), args, train_dataset=rows(4.0), eval_dataset=[{"other": 1}], callbacks=[callback])
    with pytest.warns(murmur_mesh.MurmurWarning, match="lacks the trainer's validation"):
        trainer.train()
    assert callback.swarm.result


def test_any_names_and_values_of_metrics_fit_the_report():
    odd = {"eval_exact_match": 81, "eval_runtime": 2, "eval_kl": float("nan"), "eval_text": "a", "eval_count": 0.5}
    many = {f"eval_{'long é' * 9}{index}": index for index in range(9)}
    found = Criterion("eval_f1", is_greater_better=True).evaluation(odd | many | {"eval_f1": 0.75})
    assert list(murmur_mesh._loop.evaluation.checked(found))[:2] == ["f1", "exact match"]
    assert found["loss"] == 0.25
