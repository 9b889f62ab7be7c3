"""Runs the Python blocks of the guides as they are printed, with tiny models and on loopback."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import lightning
import pytest
import torch
from datasets import Dataset
from opacus import PrivacyEngine
from support import LOCAL, events, murmur
from tokenizers import Tokenizer, models
from torch.nn.functional import cross_entropy
from torch.utils.data import DataLoader
from transformers import LlamaConfig, LlamaForCausalLM, PreTrainedTokenizerFast
from trl import SFTConfig, SFTTrainer

import murmur_mesh
import murmur_mesh.lightning

GUIDES = Path(__file__).parents[2] / "docs/guides"
BLOCK = re.compile(r"^((?:<!--.*-->\n)*)```python\n([\s\S]*?)^```$", re.MULTILINE)

# A word that only this block has. Each is run by one of the tests below.
KNOWN = ["swarm.batches", "compare", "SFTTrainer", "lightning", "def evaluate", "make_private"]
KNOWN += ["DPOTrainer", "GRPOTrainer", "SentenceTransformerTrainer"]  # in test_trl.py

INPUTS = torch.randn(40, 8, generator=torch.Generator().manual_seed(0))
LABELS = (INPUTS[:, 0] > 0).long()
TOKENS = torch.arange(8 * 6).reshape(8, 6) % 32


def blocks():
    pages = [page.read_text(encoding="utf-8") for page in GUIDES.glob("*.md")]
    return [code for page in pages for marks, code in BLOCK.findall(page) if "not-run:" not in marks]


def run(word, **names):
    """Runs the block that has this word among the reader's own names, and returns all names."""
    assert word in KNOWN
    (code,) = [code for code in blocks() if word in code]
    names["murmur_mesh"] = murmur_mesh
    exec(code, names)
    return SimpleNamespace(**names)


@pytest.fixture(autouse=True)
def _on_loopback(monkeypatch):
    for name in ("start", "join", "MurmurCallback"):
        monkeypatch.setattr(murmur_mesh, name, partial(getattr(murmur_mesh, name), **LOCAL))
    monkeypatch.setattr(murmur_mesh.lightning, "MurmurCallback", partial(murmur_mesh.lightning.MurmurCallback, **LOCAL))


def llama():
    sizes = {"vocab_size": 32, "hidden_size": 16, "intermediate_size": 32, "num_attention_heads": 2}
    return LlamaForCausalLM(LlamaConfig(**sizes, num_hidden_layers=1))


def classifier():
    torch.manual_seed(0)
    return torch.nn.Linear(8, 2)


def step(model, optimizer, inputs=INPUTS, labels=LABELS):
    loss = cross_entropy(model(inputs), labels)
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    return loss.item()


def steps_in(directory):
    return [event["step"] for event in events(directory, "step")]


def test_every_block_is_known_or_marked_as_not_run():
    assert [code for code in blocks() if not any(word in code for word in KNOWN)] == []


def test_the_loop():
    model = llama()
    optimizer = torch.optim.AdamW(model.parameters())
    scheduler = torch.optim.lr_scheduler.LinearLR(optimizer)
    loader = DataLoader([{"input_ids": ids, "labels": ids} for ids in TOKENS], 4)
    shown = run("swarm.batches", model=model, optimizer=optimizer, scheduler=scheduler, loader=loader, epochs=2)
    assert steps_in(shown.swarm.directory) == [1, 2, 3, 4]


def test_metrics_a_swap_and_the_comparison():
    model, order = classifier(), []
    optimizer = torch.optim.SGD(model.parameters(), 0.5)
    evaluate = run("def evaluate", model=model, inputs=INPUTS, labels=LABELS, cross_entropy=cross_entropy).evaluate

    @contextmanager
    def average_parameters():
        order.append("in")
        yield
        order.append("out")

    with murmur_mesh.start(model, optimizer, total_steps=10, evaluate=evaluate) as swarm:
        for _ in swarm.batches([None]):
            swarm.step(step(model, optimizer))
            if swarm.steps == 5:
                with swarm.swapped(), average_parameters():
                    order.append(model)
    assert order == ["in", model, "out"]

    def train(model, steps):
        for _ in range(steps):
            step(model, torch.optim.SGD(model.parameters(), 0.5))

    run("compare", build=classifier, train=train, swarm=swarm, steps=10, test_inputs=INPUTS, test_labels=LABELS)
    report = murmur("report", swarm.directory).stdout
    assert "accuracy" in report
    assert "personal" in report


def test_the_callback_of_trl():
    model = llama()
    vocabulary = Tokenizer(models.WordLevel({str(token): token for token in range(32)}, "0"))
    tokenizer = PreTrainedTokenizerFast(tokenizer_object=vocabulary, eos_token="0")
    trainer = run(
        "SFTTrainer",
        SFTTrainer=partial(SFTTrainer, processing_class=tokenizer),
        model=model,
        args=SFTConfig("out", max_steps=2, use_cpu=True, bf16=False, report_to="none"),
        data=Dataset.from_dict({"input_ids": TOKENS.tolist()}),
        invitation=None,
    ).trainer
    trainer.train()
    (directory,) = Path("runs").iterdir()
    assert steps_in(directory) == [1, 2]


def test_the_callback_of_lightning():
    class Module(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.model = classifier()

        def training_step(self, batch):
            return cross_entropy(self.model(batch[0]), batch[1])

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), 0.1)

    loader = DataLoader(list(zip(INPUTS, LABELS, strict=True)), len(INPUTS))
    run("lightning", lightning=lightning, invitation=None).trainer.fit(Module(), loader)
    (directory,) = Path("runs").iterdir()
    assert steps_in(directory) == list(range(1, 11))


def test_opacus():
    founding, model, engine = classifier(), classifier(), PrivacyEngine(accountant="rdp")
    founder = murmur_mesh.start(founding, torch.optim.SGD(founding.parameters(), 0.1), directory="founder")
    optimizer = torch.optim.SGD(model.parameters(), 0.1)
    loader = DataLoader(list(zip(INPUTS, LABELS, strict=True)), 20)

    with ThreadPoolExecutor(1) as pool, torch.random.fork_rng(devices=[]):

        def train(swarm, optimizer, loader):
            for inputs, labels in loader:
                swarm.step(step(model, optimizer, inputs, labels))
            pool.submit(founder.close)

        names = {"model": model, "optimizer": optimizer, "loader": loader, "train": train}
        swarm = run("make_private", engine=engine, invitation=founder.invitation, **names).swarm
    assert steps_in(swarm.directory) == [1, 2]
    assert engine.get_epsilon(1e-3) > 0
