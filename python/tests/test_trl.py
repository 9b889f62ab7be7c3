"""The real trainers of TRL and sentence-transformers, with tiny models. Every site is a forked process."""

import json
import math
import random
import sys
from functools import partial
from pathlib import Path

import pytest
import torch
import trl
from datasets import Dataset
from peft import LoraConfig, get_peft_model
from support import LOCAL, NETWORK, PATIENT, murmur
from test_guides import _on_loopback, run  # noqa: F401
from test_reference import inviting
from test_sharding import invitation, run_ranks
from tokenizers import Tokenizer, models, pre_tokenizers
from transformers import BertConfig, BertModel, LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast

import murmur_mesh
from murmur_mesh._frameworks.callback import MurmurCallback

WORDS = [f"w{index}" for index in range(14)]
SIZES = {"vocab_size": 16, "hidden_size": 16, "intermediate_size": 32, "num_attention_heads": 2, "num_hidden_layers": 1}
QUICK = {"max_steps": 20, "learning_rate": 0.01, "use_cpu": True, "bf16": False, "report_to": "none"}
QUICK |= {"gradient_checkpointing": False, "disable_tqdm": True, "save_strategy": "no"}


def checkpoint(seed=0, build=lambda: LlamaForCausalLM(LlamaConfig(**SIZES, eos_token_id=14, pad_token_id=15))):
    words = Tokenizer(models.WordLevel({word: at for at, word in enumerate([*WORDS, "<eos>", "<pad>"])}, "<pad>"))
    words.pre_tokenizer = pre_tokenizers.WhitespaceSplit()
    PreTrainedTokenizerFast(tokenizer_object=words, eos_token="<eos>", pad_token="<pad>").save_pretrained(f"m{seed}")
    torch.manual_seed(seed)
    build().save_pretrained(f"m{seed}")
    return f"m{seed}"


def table(count, **columns):
    """Each column has phrases of its own words."""
    draw = random.Random(count)
    phrases = {
        name: [" " + " ".join(draw.choices(words, k=3)) for _ in range(count)] for name, words in columns.items()
    }
    return Dataset.from_dict(phrases)


pairs = partial(table, prompt=WORDS, chosen=WORDS[:7], rejected=WORDS[7:])


def questions(count):
    return table(count, prompt=WORDS).add_column("answer", ["w7"] * count)


def only_site():
    (directory,) = Path("runs").iterdir()
    return json.loads((directory / "report.json").read_text())["sites"][0], murmur("report", directory).stdout


def test_the_guides_dpo(monkeypatch):
    monkeypatch.setattr(trl, "DPOConfig", partial(trl.DPOConfig, **QUICK))
    run("DPOTrainer", checkpoint=checkpoint(), pairs=pairs(80), held_out=pairs(32), invitation=None)
    site, _ = only_site()
    assert site["before"]["loss"] == pytest.approx(math.log(2))
    assert site["after"]["metrics"]["rewards/accuracies"] > 0.9


def test_the_guides_grpo(monkeypatch):
    monkeypatch.setattr(
        trl, "GRPOConfig", partial(trl.GRPOConfig, **QUICK | {"max_steps": 40}, max_completion_length=4)
    )
    run("GRPOTrainer", checkpoint=checkpoint(), questions=questions(80), invitation=None)
    site, printed = only_site()
    assert site["logged"]["reward"][0] < 0.5 < site["logged"]["reward"][1]
    assert "training reward" in printed


def test_the_guides_embedding_model(monkeypatch):
    # `.ci/references` puts it aside, since transformers would import its scikit-learn in every test.
    monkeypatch.syspath_prepend(Path(sys.prefix) / "share/sentence-transformers")
    import sentence_transformers as st

    quick = partial(st.SentenceTransformerTrainingArguments, **QUICK)
    monkeypatch.setattr(st, "SentenceTransformerTrainingArguments", quick)
    same = Dataset.from_dict({"anchor": WORDS[:7] * 5, "positive": WORDS[7:] * 5})
    encoder = checkpoint(build=lambda: BertModel(BertConfig(**SIZES, pad_token_id=15)))
    run("SentenceTransformerTrainer", checkpoint=encoder, pairs=same, held_out=same, invitation=None)
    site, _ = only_site()
    assert site["after"]["loss"] < 0.8 * site["before"]["loss"]


def test_a_policy_reports_its_reward_and_no_loss():
    def rewarded(completions, **_):
        return [text.split().count("w7") / 4 for text in completions]

    args = trl.GRPOConfig("out", **QUICK, max_completion_length=4, per_device_eval_batch_size=64)
    data = {"train_dataset": questions(80), "eval_dataset": questions(16)}
    trl.GRPOTrainer(checkpoint(), rewarded, args, **data, callbacks=[murmur_mesh.MurmurCallback()]).train()
    site, _ = only_site()
    assert (site["after"]["loss"], site["criterion"]) == (None, None)
    assert site["after"]["metrics"]["reward"] > site["before"]["metrics"]["reward"]


def with_adapter(site, folders):
    """The sites have one base, and adapters that they have tuned apart."""
    torch.manual_seed(site)
    lora = LoraConfig(r=2, target_modules=["q_proj", "v_proj"], init_lora_weights=False)
    return get_peft_model(LlamaForCausalLM.from_pretrained(folders[0]), lora), {}


def with_precomputed(site, folders):
    return folders[site], {"ref_model": LlamaForCausalLM.from_pretrained(folders[site]), "precomputes": True}


@pytest.mark.parametrize("load", [lambda site, folders: (folders[site], {}), with_adapter, with_precomputed])
def test_a_dpo_joiner_begins_without_a_margin(load):
    folders = [checkpoint(0), checkpoint(1)]

    def train(site):
        given = {"invitation": invitation(), **LOCAL} if site else {"settings": PATIENT, **NETWORK}
        callback = MurmurCallback(directory=f"site-{site}", **given)
        callbacks = [callback] if site else [callback, inviting(callback)]
        model, more = load(site, folders)
        own = {"logging_steps": 1, "precompute_ref_log_probs": more.pop("precomputes", False)}
        data = {"train_dataset": pairs(80 + site), "eval_dataset": pairs(32)}
        args = trl.DPOConfig(f"out-{site}", **QUICK, **own)
        trainer = trl.DPOTrainer(model, args=args, callbacks=callbacks, **data, **more)
        trainer.train()
        assert trainer.state.log_history[0]["loss"] == pytest.approx(math.log(2), abs=1e-3)
        assert [each["before"]["loss"] for each in callback.swarm.report["sites"]] == pytest.approx([math.log(2)] * 2)
        assert len(callback.swarm.result.shared_with) == 1

    run_ranks(lambda: None, partial(train, 0), partial(train, 1))
