"""The rules by which a reference model follows the run. test_trl.py has the real trainers."""

import json
from copy import deepcopy
from pathlib import Path
from types import SimpleNamespace

import pytest
import torch
import torch.distributed as dist
from support import LOCAL, NETWORK, PATIENT, network, shift, vector
from test_sharding import invitation, invite, run_ranks
from torch.distributed.fsdp import fully_shard
from transformers import Trainer, TrainerCallback, TrainingArguments

from murmur_mesh import MurmurCallback, MurmurError, MurmurWarning
from murmur_mesh._frameworks.references import find_reference
from murmur_mesh._loop.reference import Reference
from murmur_mesh._tensors.ranks import Site

pytestmark = pytest.mark.filterwarnings("error:.*reference model")


class Start:
    """One start of a site's script, without a peer."""

    def __init__(self, seed, directory, ref_seed=None, wrap=lambda model: model, **trainer):
        self.model, self.ref = wrap(network(seed)), wrap(network(seed if ref_seed is None else ref_seed))
        self.trainer, self.directory = SimpleNamespace(**{"ref_model": self.ref} | trainer), Path(directory)
        anchor = find_reference(self.trainer, self.model, is_untrained=True)
        self.reference = Reference(anchor, set(), Site(torch.device("cpu")), self.directory)

    def join(self, founder, gets, *, step=0, round=1):
        """The peer stores the founder's settings and a checkpoint, and writes the model of the seed `gets`."""
        (self.directory / "checkpoints").mkdir(parents=True, exist_ok=True)
        (self.directory / "checkpoints/a.safetensors").touch()
        (self.directory / "tensors-a.json").write_text(json.dumps({"settings": founder}))
        given = network(gets)
        if hasattr(self.model, "reshard"):
            fully_shard(given)
        self.model.load_state_dict(given.state_dict())
        self.reference.settle({"directory": self.directory, "run": "a", "round": round}, step=step)
        return self

    def has(self, seed):
        whole = [getattr(each, "full_tensor", each.detach)() for each in self.ref.parameters()]
        return all(map(torch.equal, whole, network(seed).parameters()))


def founded(**more):
    return Start(0, "founder", **more).reference.settings(is_joiner=False)


def test_a_copy_follows_the_start_of_each_round_and_keeps_it_over_a_restart():
    run = founded()
    assert Start(1, "site").join(run, gets=0).has(0)
    assert Start(1, "site").join(run, gets=2, step=5).has(0)
    assert Start(2, "site", ref_seed=1).join(run, gets=2, step=5).has(0)  # resume_from_checkpoint
    assert Start(1, "site").join(run, gets=3, round=2).has(3)
    assert Start(1, "site").join(run, gets=4, step=5, round=2).has(3)


def test_a_late_site_keeps_the_runs_reference_if_it_has_that_and_is_told_otherwise():
    assert Start(0, "same").join(founded(), gets=2, step=5).has(0)
    with pytest.warns(MurmurWarning, match="joined after the start"):
        assert Start(1, "other").join(founded(), gets=2, step=5).has(2)


def test_a_run_that_names_no_reference_resumes_with_the_sites_own():
    Start(1, "site").join(founded(), gets=0)
    Path("site/reference.pt").unlink()
    assert Start(1, "site").join({}, gets=2, step=5).has(1)


def test_a_copy_does_not_replace_a_reference_that_the_founder_chose_apart():
    assert Start(5, "same").join(founded(ref_seed=5), gets=0).has(5)
    with pytest.raises(MurmurError, match="Pass the same ref_model"):
        Start(0, "other").join(founded(ref_seed=5), gets=0)


def test_rounding_is_no_difference_but_one_tuned_weight_is():
    def tuned(model):
        with torch.no_grad():
            model[0].weight[3, 3] *= 1.01
        return model

    assert founded() == founded(wrap=lambda model: model.bfloat16()) == founded(wrap=lambda m: m.bfloat16().half())
    assert founded() != founded(wrap=tuned)


def test_precomputed_log_probabilities_are_dropped_or_refused_only_if_they_are_stale():
    assert Start(0, "same", precompute_ref_logps=True).join(founded(), gets=0).trainer.precompute_ref_logps
    assert not Start(1, "other", precompute_ref_logps=True).join(founded(), gets=0).trainer.precompute_ref_logps
    with pytest.raises(MurmurError, match="precompute_ref_log_probs=False"):
        Start(1, "none", precompute_ref_logps=True, ref_model=None).join(founded(), gets=0)


def test_the_ranks_of_a_site_follow_and_resume_with_and_without_shards():
    run = founded()

    def rank():
        for name, wrap in ("whole", lambda model: model), ("sharded", fully_shard):
            for gets, step in (0, 0), (2, 5):
                start = Start(1, name, wrap=wrap)
                dist.barrier()
                Path(name).mkdir(exist_ok=True)
                assert start.join(run, gets=gets, step=step).has(0)

    run_ranks(rank)


class Anchored(Trainer):
    def compute_loss(self, model, inputs, **_):
        return (model[0](inputs["input"]) - self.ref_model[0](inputs["input"])).square().mean()


def inviting(callback):
    class Invite(TrainerCallback):
        def on_train_begin(self, *_, **__):
            invite(callback.swarm)

    return Invite()


def anchored(seed, callback, ref_shift=0.0):
    args = TrainingArguments(f"out-{seed}", max_steps=2, use_cpu=True, report_to="none", save_strategy="no")
    trainer = Anchored(network(seed), args, train_dataset=[{"input": torch.ones(8)}] * 16, callbacks=[callback])
    trainer.ref_model = deepcopy(trainer.model)
    shift(trainer.ref_model, ref_shift)
    return trainer


def test_the_peer_refuses_another_reference_by_name_and_lets_a_copy_follow():
    def found():
        founder = anchored(0, callback := MurmurCallback(settings=PATIENT, directory="founder", **NETWORK))
        founder.add_callback(inviting(callback))
        founder.train()

    def join():
        with pytest.raises(MurmurError, match=r'local=\["ref_model"\]'):
            anchored(1, MurmurCallback(invitation(), directory="apart", **LOCAL), 0.5).train()
        joiner = anchored(1, MurmurCallback(invitation(), directory="copy", **LOCAL))
        joiner.train()
        assert torch.equal(vector(joiner.ref_model), vector(network(0)))

    run_ranks(lambda: None, found, join)


def test_a_founders_copy_follows_into_the_next_round_and_stays_over_a_restart():
    def start(number):
        trainer = anchored(0, MurmurCallback(settings={"round": number}, directory="run", **LOCAL))
        trainer.args.weight_decay = 1000  # nothing else moves a model that equals its reference
        trainer.train()
        return trainer

    first = start(1)
    assert torch.equal(vector(start(1).ref_model), vector(network(0)))
    assert not torch.equal(vector(first.model), vector(network(0)))
    for _ in "begins", "resumes":
        assert torch.equal(vector(start(2).ref_model), vector(first.model))
