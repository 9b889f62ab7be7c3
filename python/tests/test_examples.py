import json
import os
import re
import sys
from pathlib import Path

import pytest
import torch
from safetensors.torch import load_file
from support import LOOPBACK, PYTHON, events, murmur, outputs, printed

from murmur_mesh._base.node import murmur_command

EXAMPLES = Path(__file__).parents[1] / "examples"
HELP_DESK = Path(__file__).parents[2] / "texts/help-desk"
MNIST = Path(sys.prefix) / "share/mnist"
TWO_SITES = ("--listen", LOOPBACK)


@pytest.mark.skipif(not MNIST.exists() and "CI" not in os.environ, reason="MNIST is missing: run .ci/references")
def test_two_sites_with_five_digits_each_learn_all_ten(spawn):
    command = (PYTHON, EXAMPLES / "mnist.py", "--data", MNIST, "--steps", 600, *TWO_SITES)
    founder = spawn(*command, "--digits", "01234")
    joiner = spawn(*command, "--digits", "56789", printed(founder, r"invitation: ([^\s\[]+)"))
    first, second = (float(re.search(r"ten digits: (\S+)", text)[1]) for text in outputs(founder, joiner))
    assert first == second > 0.8  # a site alone cannot pass 0.52


def test_sft_trainer_and_a_built_in_peer_train_one_adapter(spawn):
    base = ("--base", "HuggingFaceTB/SmolLM2-135M-Instruct")
    settings = [
        "model.rank=4",
        "averaging.every=1",
        "evaluation.batches=1",
        "heartbeat.timeout=60",
        "batch=2",
        "steps=6",
    ]
    founder = spawn(
        *murmur_command(),
        "start",
        *base,
        *TWO_SITES,
        "--no-mdns",
        "--directory=founder",
        f"--data={HELP_DESK / 'site-1.jsonl'}",
        *(f"--set={each}" for each in settings),
    )
    invitation = printed(founder, r" join '(.+)'")
    joiner = spawn(
        PYTHON, EXAMPLES / "finetune.py", *base, "--data", HELP_DESK / "site-2.jsonl", *TWO_SITES, invitation
    )
    outputs(joiner)
    outputs(founder)

    (directory,) = Path("runs").iterdir()
    losses = [event["loss"] for event in events(directory, "step")]
    assert losses[-1] < losses[0]
    assert json.loads(next(directory.glob("tensors-*.json")).read_text())["tokens"][2] == "<|im_end|>"
    assert any(event["outcome"] == "ok" for event in events(directory, "exchange"))
    assert events("founder", "final-mean")[0]["after"] < events("founder", "evaluation")[0]["loss"]
    assert murmur("export", "founder", "--huggingface", "out").returncode == 0
    theirs, ours = (load_file(f"{folder}/adapter_model.safetensors") for folder in ("adapter", "out/adapter"))
    torch.testing.assert_close(theirs, ours, rtol=0, atol=0)
