"""The last checkpoint and the schedule under transformers' Trainer and under Lightning."""

import signal
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import lightning
import pytest
import torch
from safetensors.torch import load_file
from support import LOCAL, NETWORK, PATIENT, events, shift, until
from transformers import EarlyStoppingCallback, Trainer, TrainerCallback, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning

DATA = [{"inputs": torch.ones(2), "labels": torch.ones(1)}] * 32  # four batches
STEPS, RATE = 8, 0.01


class Model(lightning.LightningModule):
    def __init__(self, interrupted_after=None):
        super().__init__()
        torch.manual_seed(0)
        self.layer = torch.nn.Linear(2, 1)
        self.batches, self.interrupted_after = 0, interrupted_after

    def forward(self, inputs, labels):
        if self.batches == self.interrupted_after:
            raise InterruptedError
        self.batches += self.training
        return {"loss": (self.layer(inputs) - labels).square().mean()}

    def training_step(self, batch):
        return self(**batch)

    def configure_optimizers(self):
        optimizer = torch.optim.Adam(self.parameters(), RATE)
        return [optimizer], [
            {"scheduler": torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0, STEPS), "interval": "step"}
        ]


def with_trainer(model, *invitation, stops_early=False, **options):
    class Stop(TrainerCallback):
        def on_evaluate(self, args, state, control, **_):
            control.should_training_stop |= stops_early and state.global_step == 6

    best = {"load_best_model_at_end": True, "greater_is_better": True, "eval_strategy": "steps", "eval_steps": 2}
    args = TrainingArguments(
        "out", max_steps=STEPS, save_steps=2, learning_rate=RATE, use_cpu=True, report_to="none", **best
    )
    callback = murmur_mesh.MurmurCallback(*invitation, evaluate=None, **options)
    trainer = Trainer(model, args, train_dataset=DATA, eval_dataset=DATA, callbacks=[callback, Stop()])
    try:
        with pytest.warns(murmur_mesh.MurmurWarning, match="load_best_model_at_end"):
            trainer.train()
    finally:
        callback._resources.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)  # as the end of the process does
    return load_file(f"out/checkpoint-{trainer.state.global_step}/model.safetensors")


def with_lightning(model, *invitation, stops_early=False, **options):
    stop = lightning.pytorch.callbacks.LambdaCallback(on_train_epoch_end=lambda t, _: setattr(t, "should_stop", True))
    callbacks = [murmur_mesh.lightning.MurmurCallback(*invitation, **options), *[stop] * stops_early]
    trainer = lightning.Trainer(max_epochs=2, accelerator="cpu", logger=False, callbacks=callbacks)
    trainer.fit(model, torch.utils.data.DataLoader(DATA, 8))
    return torch.load(trainer.checkpoint_callback.best_model_path)["state_dict"]


@pytest.mark.parametrize(("fit", "stops_early"), [(with_trainer, False), (with_trainer, True), (with_lightning, True)])
def test_the_last_checkpoint_is_the_final_mean(fit, stops_early):
    model, partner = Model(), Model()
    swarm = murmur_mesh.start(
        partner, None, settings=PATIENT | {"averaging.every": 1000}, wait_timeout="60s", **NETWORK
    )

    def take_part():
        with swarm:
            swarm.step(1.0)
            shift(partner, -0.05)

    with ThreadPoolExecutor() as pool:
        pool.submit(take_part)
        saved = fit(model, swarm.invitation, stops_early=stops_early, **LOCAL)
    torch.testing.assert_close(saved, partner.state_dict())
    torch.testing.assert_close(saved, model.state_dict())


def stop_with_trainer(model, invitation):
    often = {"eval_strategy": "steps", "eval_steps": 2, "metric_for_best_model": "loss", "save_strategy": "no"}
    args = TrainingArguments("out", max_steps=5000, learning_rate=0, use_cpu=True, disable_tqdm=True, **often)
    callbacks = [murmur_mesh.MurmurCallback(invitation, skip_steps=False, **LOCAL), EarlyStoppingCallback()]
    Trainer(model, args, train_dataset=DATA, eval_dataset=DATA[:1], callbacks=callbacks).train()


def stop_with_lightning(model, invitation):
    model.on_train_epoch_end = lambda: model.log("score", 1.0)
    stop = lightning.pytorch.callbacks.EarlyStopping("score", patience=1)
    callbacks = [murmur_mesh.lightning.MurmurCallback(invitation, skip_steps=False, **LOCAL), stop]
    trainer = lightning.Trainer(max_steps=5000, accelerator="cpu", logger=False, callbacks=callbacks)
    trainer.fit(model, torch.utils.data.DataLoader(DATA, 8))


@pytest.mark.parametrize("fit", [stop_with_trainer, stop_with_lightning])
def test_early_stopping_waits_for_the_other_site_and_then_ends_both(fit):
    model, partner = Model(), Model()
    swarm = murmur_mesh.start(partner, None, settings=PATIENT, total_steps=5000, **NETWORK)

    def take_part():
        with swarm:
            until(lambda: model.batches >= 20, swarm)
            swarm.propose_stop()
            until(lambda: swarm.progress == 1, swarm)

    with ThreadPoolExecutor() as pool:
        ended = pool.submit(take_part)
        with pytest.warns(murmur_mesh.MurmurWarning, match="Early stopping waits"):
            fit(model, swarm.invitation)
        ended.result()
    assert 20 <= model.batches < 200
    torch.testing.assert_close(model.state_dict(), partner.state_dict())


@pytest.mark.parametrize("fit", [with_trainer, with_lightning])
def test_the_schedule_goes_on_after_an_interruption(fit):
    with pytest.raises(InterruptedError):
        fit(Model(interrupted_after=5), directory="run", **LOCAL)
    fit(Model(), directory="run", **LOCAL)
    rates = [event["learningRate"] for event in events("run", "step")]
    assert rates == pytest.approx([RATE * (1 - step / STEPS) for step in range(1, STEPS + 1)])


def test_sigterm_ends_lightning_while_it_waits_for_other_sites():
    model = Model()
    model.on_train_batch_start = lambda *_: signal.raise_signal(signal.SIGTERM)
    with pytest.raises(SystemExit, match="143"):
        with_lightning(model, wait_timeout="60s", **NETWORK)
    assert model.batches == 0


def test_lightning_finds_the_tokenizer_of_its_module():
    model = Model()
    model.tokenizer = SimpleNamespace(get_vocab=lambda: {"b": 0, "a": 1})
    with (
        murmur_mesh.start(Model(), None, tokenizer=["a", "b"], **LOCAL) as founder,
        pytest.raises(murmur_mesh.MurmurError, match='token 0 is "b" here and "a" in the run'),
    ):
        with_lightning(model, founder.invitation, **LOCAL)
