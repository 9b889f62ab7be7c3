"""How long a lone PyTorch site with AdamW waits for each checkpoint, beside a plain `torch.save` of the same state."""

import argparse
import tempfile
import time
from pathlib import Path
from typing import Any

import torch

import murmur_mesh

EVERY, CHECKPOINTS = 2, 3

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--millions", type=int, default=500)
torch.set_num_threads(1)
layer = torch.randn(1000, 4000) / 50
model = torch.nn.ParameterList(layer.roll(shift) for shift in range(parser.parse_args().millions // 4))
optimizer = torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
for value in model:
    value.grad = layer
options: dict[str, Any] = {"listen": "/ip4/127.0.0.1/tcp/0", "mdns": False, "quiet": True, "wait_for": 1}
options["settings"] = {"checkpoint.every": EVERY, "checkpoint.keep": 1}

with tempfile.TemporaryDirectory() as folder:
    with murmur_mesh.start(model, optimizer, directory=folder, **options) as swarm:
        for step in range(EVERY * CHECKPOINTS):
            # A checkpoint is skipped while the one before is being written.
            while Path(folder, "events.jsonl").read_text().count('"type":"checkpoint"') <= step // EVERY:
                time.sleep(0.2)
            optimizer.step()
            began = time.perf_counter()
            swarm.step(1.0)
            print(f"step {swarm.steps}: {time.perf_counter() - began:.1f} s in swarm.step", flush=True)
    began = time.perf_counter()
    torch.save([model.state_dict(), optimizer.state_dict()], Path(folder, "plain.pt"))
    print(f"torch.save: {time.perf_counter() - began:.1f} s")
