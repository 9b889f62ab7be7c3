import json
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import torch
from torch import nn
from warm_peers import POOL

from murmur_mesh._base.node import murmur_command

LOOPBACK = "/ip4/127.0.0.1/tcp/0"
NETWORK = {"listen": LOOPBACK, "mdns": False}
# A site that begins without waiting for a partner, and so accepts that one may come too late to count.
LOCAL = {**NETWORK, "wait_for": 1, "allow_missing": True}
# A busy machine must not make peers count as lost.
PATIENT = {"heartbeat.interval": 0.25, "heartbeat.timeout": 30}
HANG_SECONDS = 600
# Under test/suites/main.ts, its programs begin with torch, transformers and PEFT imported.
PYTHON = os.environ.get("MURMUR_TEST_FORKING_PYTHON", sys.executable)
WARM_CLI = Path(__file__).parents[2] / "test/support/warm/run-command.ts"


def network(seed=0, width=16):
    torch.manual_seed(seed)
    return nn.Sequential(nn.Linear(8, width), nn.BatchNorm1d(width), nn.Dropout(0.1), nn.Linear(width, 1))


def vector(model):
    return torch.cat([value.flatten().float() for value in model.state_dict().values() if value.is_floating_point()])


def shift(model, amount):
    with torch.no_grad():
        for value in model.parameters():
            value += amount


def train_step(model, optimizer):
    inputs = torch.randn(4, 8)
    loss = (model(inputs) - inputs.sum(1, keepdim=True)).square().mean()
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    return loss.item()


def until(condition, *swarms):
    """Polls, with a step of each swarm in between."""
    deadline = time.monotonic() + HANG_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        for swarm in swarms:
            swarm.step(1.0, 1)
        time.sleep(0.02)


def first_checkpoint(swarm):
    """The peer writes it in the background, and a quick loop can be many steps ahead of that."""
    until(lambda: any(swarm.directory.glob("checkpoints/*.safetensors")))
    return min(swarm.directory.glob("checkpoints/*.safetensors"))


def together(task, items):
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(task, items))


def close_all(*swarms):
    together(lambda swarm: swarm.close(), swarms)


def events(directory, kind):
    lines = (Path(directory) / "events.jsonl").read_text().split("\n")[:-1]
    return [event for event in map(json.loads, lines) if event["type"] == kind]


def murmur(*args):
    node, cli = murmur_command()
    command = [node, WARM_CLI if POOL else cli]
    return subprocess.run([*command, *map(str, args)], capture_output=True, text=True, timeout=HANG_SECONDS)


def printed(process, pattern):
    """The first group of the first line that matches."""
    for line in process.stdout:
        print(line, end="")
        if found := re.search(pattern, line):
            return found[1]
    raise AssertionError(f"{process.args} ended without {pattern}")


def outputs(*processes):
    texts = together(lambda process: process.communicate(timeout=3 * HANG_SECONDS)[0], processes)
    print(*texts, sep="\n")
    assert [process.returncode for process in processes] == [0] * len(processes)
    return texts
