import gc
import weakref
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
from support import LOCAL, events, network, shift
from transformers import LlamaConfig, LlamaForCausalLM, Trainer, TrainerCallback, TrainingArguments

from murmur_mesh import MurmurCallback, MurmurWarning
from murmur_mesh._frameworks import joining as _joining


def train(*callbacks, resume=None, kind=Trainer, **more):
    torch.manual_seed(0)
    sizes = {"vocab_size": 32, "hidden_size": 16, "intermediate_size": 32, "num_attention_heads": 2}
    model = LlamaForCausalLM(LlamaConfig(**sizes, num_hidden_layers=1, tie_word_embeddings=True))
    data = [{"input_ids": ids, "labels": ids} for ids in torch.randint(32, (64, 6))]
    args = TrainingArguments(
        "out",
        max_steps=4,
        gradient_accumulation_steps=2,
        logging_steps=1,
        save_steps=2,
        use_cpu=True,
        report_to="none",
        learning_rate=0.01,
        **more,
    )
    trainer = kind(model, args, train_dataset=data, callbacks=list(callbacks))
    trainer.train(resume_from_checkpoint=resume)
    return [entry["loss"] for entry in trainer.state.log_history if "loss" in entry]


def test_the_peer_records_what_the_trainer_logs_and_follows_its_checkpoint():
    expected = train()
    assert train(MurmurCallback(directory="run", **LOCAL)) == expected
    assert train(MurmurCallback(directory="run", **LOCAL), resume="out/checkpoint-2") == expected
    steps = events("run", "step")
    assert [event["step"] for event in steps] == [1, 2, 3, 4, 3, 4]
    assert [event["loss"] for event in steps[:4]] == pytest.approx(expected, abs=1e-4)
    assert steps[0]["tokens"] == 2 * 8 * 6


def test_a_trainer_with_a_loss_of_its_own_and_a_late_change_of_weights():
    class Preferences(Trainer):
        def compute_loss(self, *args, **kwargs):
            return -super().compute_loss(*args, **kwargs).sigmoid()

    class Late(TrainerCallback):
        def on_train_end(self, args, state, control, model, **_):
            shift(model.model.norm, 1e-3)

    with pytest.warns(MurmurWarning, match="model.norm.weight was changed after the run"):
        logged = train(Late(), MurmurCallback(directory="run", **LOCAL), kind=Preferences)
    assert [event["loss"] for event in events("run", "step")] == pytest.approx(logged, abs=1e-4)


class OutOfMemory(TrainerCallback):
    def on_step_begin(self, args, state, control, model, **_):
        self.weight = weakref.ref(model.lm_head.weight)
        if state.global_step == 2:
            raise torch.OutOfMemoryError


def test_a_failed_trainer_takes_its_swarm_and_model_with_it():
    with pytest.raises(torch.OutOfMemoryError):
        train(MurmurCallback(directory="run", **LOCAL), failure := OutOfMemory())
    gc.collect()
    assert events("run", "checkpoint")[-1]["step"] == 2
    gc.collect()  # the first collection has stopped the swarm
    assert failure.weight() is None


def test_a_cell_can_run_again_while_the_notebook_holds_the_failed_one():
    held = MurmurCallback(directory="run", **LOCAL)
    with pytest.raises(torch.OutOfMemoryError):
        train(held, OutOfMemory())
    with pytest.warns(MurmurWarning, match="still open"):
        train(MurmurCallback(directory="run", **LOCAL))
    assert [event["step"] for event in events("run", "step")] == [1, 2, 3, 4]


def test_a_retry_with_a_smaller_batch_goes_on_in_its_run_under_the_first_invitation():
    invitations = []

    class Once(TrainerCallback):
        def on_train_begin(self, *_, **__):
            invitations.append(callback.swarm.invitation)

        def on_step_begin(self, args, state, control, **_):
            if state.global_step == 2 and len(invitations) == 1:
                raise torch.OutOfMemoryError("CUDA out of memory.")

    train(callback := MurmurCallback(**LOCAL), Once(), auto_find_batch_size=True)
    (directory,) = Path("runs").iterdir()
    assert [event["step"] for event in events(directory, "step")] == [1, 2, 3, 4]
    assert len(invitations) == 2
    assert invitations[0].partition("#")[0] == invitations[1].partition("#")[0]  # its address and identity


@pytest.mark.parametrize("invitation", [None, "an invitation"])
def test_a_callback_leaves_its_directory_only_for_another_training_after_the_end(invitation, monkeypatch):
    def swarm(model, optimizer, run, options, framework):
        directory = options.get("directory") or object()
        training, plan = SimpleNamespace(model=model, directory=directory), {"steps": options["total_steps"]}
        return SimpleNamespace(directory=directory, result=None, _training=training, _plan=plan)

    monkeypatch.setattr(_joining, "Swarm", swarm)
    model = network()

    def stays(result, second, steps):
        joining = _joining.Joining(invitation, None, {})
        first = joining.open(model, [], {"total_steps": 4}, _joining.Framework())
        first.result = result
        return joining.open(second, [], {"total_steps": steps}, _joining.Framework()).directory == first.directory

    assert stays(None, network(), 4)
    assert stays("ended", model, 8)
    assert not stays("ended", model, 4)
    assert not stays("ended", network(), 8)
