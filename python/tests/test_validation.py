"""The callbacks take their trainer's own validation and metrics, and leave its training as it is."""

# Tier: usual, because no other file checks which model the sites of a trainer deliver.

import json
import warnings
from concurrent.futures import Future
from pathlib import Path
from queue import SimpleQueue

import lightning
import pytest
import torch
from lightning.pytorch.callbacks import LambdaCallback, ModelCheckpoint
from support import HANG_SECONDS, LOCAL, NETWORK, PATIENT, events, murmur, together
from torch.utils.data import DataLoader
from transformers import Trainer, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning

STEPS = 40
# An entry for each batch of validation, which is all of it. It lies outside the model, and so is never restored.
SCORED = []


def rows(target):
    return [{"labels": torch.tensor([target])}] * 200


class Model(lightning.LightningModule):
    """Training pulls its weight from 0 towards 4. Validation wants 1, and so gets worse after the first steps."""

    def __init__(self):
        super().__init__()
        self.first = torch.nn.Parameter(torch.zeros(3))  # gives the weight other places in a peer and in a file
        self.weight = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels):
        if not self.training:
            SCORED.append(self)
        noise = 0.01 * torch.randn(1) * self.training  # shows whether validation has drawn from the generator
        loss = (self.weight + noise - labels).square().mean() + self.first.square().sum()
        return {"loss": loss, "logits": self.weight.expand(len(labels))}

    def training_step(self, batch):
        self.log("train_height", self.weight.sum())
        return self(**batch)

    def validation_step(self, batch):
        self.log_dict({"val_loss": self(**batch)["loss"], "val_height": self.weight.sum() / 4}, batch_size=1)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.02)


def with_trainer(model, callback=None, monitor="loss", sets=None, **more):
    often = {"eval_strategy": "steps", "eval_steps": 4, "logging_steps": 1, "per_device_eval_batch_size": 200}
    plain = {"optim": "sgd", "learning_rate": 0.02, "lr_scheduler_type": "constant", "max_grad_norm": 0}
    quiet = {"use_cpu": True, "report_to": "none", "disable_tqdm": True, "save_strategy": "no"}
    args = TrainingArguments("out", max_steps=STEPS, metric_for_best_model=monitor, **often | plain | quiet | more)
    trainer = Trainer(
        model,
        args,
        train_dataset=rows(4.0),
        eval_dataset=dict.fromkeys(sets, rows(1.0)) if sets else rows(1.0),
        compute_metrics=lambda found: {"height": found.predictions.mean() / 4},
        callbacks=[callback(murmur_mesh.MurmurCallback)] if callback else [],
    )
    trainer.train()
    return [(each["step"], each["eval_loss"]) for each in trainer.state.log_history if "eval_loss" in each]


def with_lightning(model, callback=None, monitor="loss", others=()):
    seen = []
    note = LambdaCallback(
        on_validation_end=lambda trainer, _: seen.append((trainer.global_step, trainer.callback_metrics["val_loss"]))
    )
    saver = ModelCheckpoint(monitor=f"val_{monitor}", mode="min" if monitor == "loss" else "max")
    own = [callback(murmur_mesh.lightning.MurmurCallback)] if callback else []
    quiet = {"logger": False, "enable_progress_bar": False, "num_sanity_val_steps": 0, "accelerator": "cpu"}
    torch.manual_seed(0)
    trainer = lightning.Trainer(max_steps=STEPS, val_check_interval=4, callbacks=[*own, note, saver, *others], **quiet)
    trainer.fit(model, DataLoader(rows(4.0), 4), DataLoader(rows(1.0), 200))
    return [(step, float(loss)) for step, loss in seen]


def alone(**options):
    return lambda kind: kind(directory="run", **LOCAL | options)


def report(directory="run"):
    return json.loads(Path(directory, "report.json").read_text())


def in_a_pair(joiner_options=None, algorithm="pairwise", **joiner):
    """Lightning starts a run in run/, and Trainer joins it. Returns their models."""
    models, invitations, made = [Model(), Model()], SimpleQueue(), []
    options = {**NETWORK, "wait_for": 2}

    def founder(kind):
        made.append(kind(directory="run", settings=PATIENT | {"averaging.algorithm": algorithm}, **options))
        return made[0]

    def join(kind):
        return kind(invitations.get(timeout=HANG_SECONDS), directory="joined", **options | (joiner_options or {}))

    invite = LambdaCallback(on_train_start=lambda *_: invitations.put(made[0].swarm.invitation))
    fits = lambda: with_lightning(models[0], founder, others=[invite]), lambda: with_trainer(models[1], join, **joiner)
    together(lambda fit: fit(), fits)
    return models


@pytest.mark.parametrize("fit", [with_trainer, with_lightning])
def test_the_trainers_own_validations_fill_the_report_and_choose_the_model(fit):
    plain = fit(Model())
    own = fit(model := Model(), alone(settings={"evaluation.every": 3}))
    assert own[:-1] == plain[:-1]  # the last is of the delivered model
    assert (model.weight.item() - 1) ** 2 == pytest.approx(min(loss for _, loss in plain), abs=1e-6)
    assert SCORED.count(model) == len(plain) + 3  # the starting, the final and the best model
    (site,) = report()["sites"]
    assert site["before"] == {"loss": 1, "exactMatch": None, "count": 200, "metrics": {"height": 0}}
    assert site["curve"] == [[step, pytest.approx(loss)] for step, loss in [(0, 1), *plain]]
    if fit is with_lightning:
        assert site["logged"]["height"] == pytest.approx([0.23, 3.13], abs=0.05)


@pytest.mark.parametrize("fit", [with_trainer, with_lightning])
def test_the_metric_that_the_script_watches_decides_and_keeps_its_name_and_direction(fit):
    fit(model := Model(), alone(), monitor="height")
    assert model.weight.item() > 3
    (site,) = report()["sites"]
    assert site["criterion"] == {"name": "height", "isHigherBetter": True}
    assert site["after"]["metrics"] == {"height": pytest.approx(model.weight.item() / 4)}
    assert site["after"]["loss"] == pytest.approx((model.weight.item() - 1) ** 2)
    assert "overfits" not in site


def test_a_monitor_that_validation_does_not_yield_leaves_the_final_model_and_says_so():
    model = Model()
    model.on_train_batch_start = lambda *_: model.log("val_other", 1.0)
    with pytest.warns(murmur_mesh.MurmurWarning, match="does not yield val_other"):
        with_lightning(model, alone(), monitor="other")
    assert model.weight.item() > 3
    assert "name a metric in metric_for_best_model" in " ".join(murmur("report", "run").stdout.split())


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
def test_partners_score_each_others_best_models_only_at_the_end_and_deliver_the_same(algorithm):
    models = in_a_pair(algorithm=algorithm, save_strategy="steps", save_steps=4, load_best_model_at_end=True)
    assert models[0].weight.item() == models[1].weight.item() == pytest.approx(1, abs=0.5)
    assert report()["bestModel"] == report("joined")["bestModel"]
    # Beside the trainer's own: the start, the model before and after the final mean, and each site's best.
    assert max(map(SCORED.count, models)) <= STEPS // 4 + 5


def test_sites_with_other_criteria_are_told_and_a_site_sends_only_known_names():
    named = {"share_metrics": ["eval_public_loss"]}
    models = in_a_pair(named, monitor="acme_clinic_height", sets=["acme_clinic", "public"])
    assert models[0].weight.item() == models[1].weight.item() > 2
    for directory in "run", "joined":
        (told,) = [each["message"] for each in events(directory, "warning") if each["reason"] == "criterion-differs"]
        assert "a higher validation height" in told
    rows_at = {
        place: next(site for site in report(place)["sites"] if site["criterion"]["name"] == "height")
        for place in ("run", "joined")
    }
    assert set(rows_at["run"]["after"]["metrics"]) == {"height", "public_loss"}
    assert "acme_clinic_loss" in rows_at["joined"]["after"]["metrics"]
    assert not [file for file in Path("run").rglob("*") if file.is_file() and b"acme" in file.read_bytes()]
    assert not any(site.get("logged") for site in report("joined")["sites"])


def test_a_site_that_withholds_its_losses_tells_its_peer_no_metric_and_is_not_warned():
    with warnings.catch_warnings():
        warnings.filterwarnings("error", ".*`evaluate`")
        with_lightning(Model(), alone(share_loss=False))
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
    odd = {"exact_match": 81, "runtime": 2, "kl": float("nan"), "text": "a", "count": 0.5, "f1": 75}
    many = {f"{'long é' * 9}{index}": index for index in range(9)}
    args = TrainingArguments("out", max_steps=1, metric_for_best_model="f1", use_cpu=True, save_strategy="no")
    data = {"train_dataset": rows(4.0), "eval_dataset": rows(1.0)[:1], "compute_metrics": lambda _: many | odd}
    Trainer(Model(), args, callbacks=[alone()(murmur_mesh.MurmurCallback)], **data).train()
    metrics = report()["sites"][0]["after"]["metrics"]
    assert (list(metrics.items())[:2], len(metrics)) == ([("f1", 75), ("exact match", 81)], 8)


def with_own_loop(model, invitation, directory):
    optimizer, (batch,) = torch.optim.SGD(model.parameters(), 0.02), DataLoader(rows(1.0), 200)
    options = {"directory": directory, "total_steps": STEPS, "evaluate": lambda: model(**batch)["loss"], **NETWORK}
    with murmur_mesh.join(model, optimizer, invitation, **options) as swarm:
        for each in swarm.batches(DataLoader(rows(4.0), 4)):
            (loss := model(**each)["loss"]).backward()
            optimizer.step()
            optimizer.zero_grad()
            swarm.step(loss)


def with_lightning_joiner(model, invitation, directory):
    with_lightning(model, lambda kind: kind(invitation, directory=directory, **NETWORK))


@pytest.mark.parametrize(("join", "sites"), [(with_own_loop, 2), (with_lightning_joiner, 4)], ids=["loop", "secure"])
def test_the_best_model_is_also_delivered_with_a_plain_loop_and_in_a_secure_run(join, sites):
    models, invitation, made = [Model() for _ in range(sites)], Future(), []

    def founder(kind):
        made.append(kind(directory="run", settings=PATIENT, secure=sites == 4, wait_for=sites, **NETWORK))
        return made[0]

    def fit(site):
        if site:
            return join(models[site], invitation.result(HANG_SECONDS), f"site-{site}")
        invite = LambdaCallback(on_train_start=lambda *_: invitation.set_result(made[0].swarm.invitation))
        return with_lightning(models[0], founder, others=[invite])

    together(fit, range(sites))
    (weight,) = {model.weight.item() for model in models}
    assert weight == pytest.approx(1, abs=0.5)
