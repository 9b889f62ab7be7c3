"""One site of two-cores.yaml and eight-devices.yaml: a byte-level GPT of 0.14 M parameters on Moby-Dick."""

import os
import time
from pathlib import Path

import torch
from torch import Tensor, nn

import murmur_mesh

SITE, SITES, SEED, STEPS = (int(os.environ[f"MURMUR_{key}"]) for key in ("SITE", "SITES", "SEED", "STEPS"))
RATE, DEVICE_SECONDS = float(os.environ["RATE"]), float(os.getenv("DEVICE_SECONDS", "0"))
CONTEXT, WIDTH, BATCH = 32, 64, 4
WARMUP_STEPS = STEPS / 6  # with a shorter one, this model cannot use the higher rate that a larger batch allows

if os.getenv("PIN"):  # the site's peer inherits it
    os.sched_setaffinity(0, [sorted(os.sched_getaffinity(0))[SITE]])


def windows(paths: list[Path]) -> Tensor:
    text = bytearray().join(path.read_bytes() for path in paths)
    return torch.frombuffer(text, dtype=torch.uint8).long().unfold(0, CONTEXT + 1, 1)


torch.manual_seed(SEED)
tokens, positions = nn.Embedding(256, WIDTH), nn.Embedding(CONTEXT, WIDTH)
for embedding in (tokens, positions):
    nn.init.normal_(embedding.weight, std=0.1)
blocks = [nn.TransformerEncoderLayer(WIDTH, 4, 4 * WIDTH, 0.0, batch_first=True, norm_first=True) for _ in range(2)]
head = nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 256))
model = nn.ModuleList([tokens, positions, *blocks, head])
mask = nn.Transformer.generate_square_subsequent_mask(CONTEXT)


def loss_on(batch: Tensor) -> Tensor:
    hidden = tokens(batch[:, :-1]) + positions.weight
    for block in blocks:
        hidden = block(hidden, mask, is_causal=True)
    return nn.functional.cross_entropy(head(hidden).flatten(0, 1), batch[:, 1:].flatten())


chapters = sorted((Path(__file__).parents[3] / "texts/moby-dick").glob("*.txt"))
held_out = windows(chapters[::10])
del chapters[::10]
training, validation = windows(chapters[SITE::SITES]), held_out[:: len(held_out) // 96]
optimizer = torch.optim.AdamW(model.parameters(), betas=(0.9, 0.99), fused=True)
torch.manual_seed(1000 * SEED + SITE)

with murmur_mesh.start(model, optimizer, evaluate=lambda: loss_on(validation), total_steps=STEPS) as swarm:
    for step in range(STEPS):
        began = time.perf_counter()
        optimizer.param_groups[0]["lr"] = RATE * min((step + 1) / WARMUP_STEPS, 1 - step / STEPS)
        loss = loss_on(training[torch.randint(len(training), (BATCH,))])
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        time.sleep(max(0, began + DEVICE_SECONDS - time.perf_counter()))
        swarm.step(loss, BATCH * CONTEXT)
