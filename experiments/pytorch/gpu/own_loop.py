"""A user's loop: own_loop.py MODEL VARIANT STEPS plain|start|INVITATION [light]

MODEL is `small` (an MLP), `gpt2` (124 M, all trained), `1b` (all trained) or `lora-8b`. VARIANT is `fused`, `float16`,
`bfloat16`, `8bit`, `compile`, `fsdp`, `sparse` or `all-reduce`. A `light` site has a batch of 16 tokens, so that it
leaves most of the card to the site that is timed. The client has its defaults.
"""

import json
import sys
import time
from typing import Any

import psutil
import torch
import torch.distributed.fsdp
from inputs import TINY, WORK, book, llama

import murmur_mesh

BATCHES = {"small": (64, 16), "gpt2": (16, 1024), "1b": (8, 1024), "lora-8b": (4, 512)}
WARM_STEPS = 5

name, variant, steps, role = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
device = "cuda" if torch.cuda.is_available() else "cpu"
text = torch.tensor(list(book().encode()), device=device)


def build() -> Any:
    nn = torch.nn
    if name == "small":
        layers = nn.Embedding(256, 64), nn.Linear(64, 512), nn.GELU(), nn.LayerNorm(512), nn.Linear(512, 256)
        return nn.Sequential(*layers).to(device)
    if name == "1b":
        return llama("1b", device).float()
    import peft
    import transformers

    if name == "lora-8b":
        lora = peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear")
        return peft.get_peft_model(llama("8b", device), lora)
    shape = {"n_layer": 1, "n_embd": 24} if TINY else {}
    config = transformers.GPT2Config(vocab_size=50304, attn_pdrop=0, embd_pdrop=0, resid_pdrop=0, **shape)
    with torch.device(device):
        return transformers.GPT2LMHeadModel(config)


torch.manual_seed(0)
model = build()
if variant == "fsdp":
    store = torch.distributed.HashStore()
    torch.distributed.init_process_group("nccl" if device == "cuda" else "gloo", store=store, rank=0, world_size=1)
    torch.distributed.fsdp.fully_shard(model)
if variant == "bfloat16":
    model.bfloat16()
trained, rate = [each for each in model.parameters() if each.requires_grad], 3e-3 if name == "small" else 3e-4
if variant == "8bit":
    import bitsandbytes

    optimizer = bitsandbytes.optim.AdamW8bit(trained, rate)
else:
    optimizer = torch.optim.AdamW(trained, rate, fused=True)
scaler = torch.amp.GradScaler(device, enabled=variant == "float16")
forward = torch.compile(model, mode="reduce-overhead") if variant == "compile" else model
torch.manual_seed(role != "start")


def loss_of(rows: int, length: int) -> torch.Tensor:
    starts = torch.randint(len(text) - length - 1, (rows, 1), device=device)
    windows = text[starts + torch.arange(length + 1, device=device)]
    with torch.autocast(device, torch.float16 if variant == "float16" else torch.bfloat16):
        output = forward(windows[:, :-1])
    return torch.nn.functional.cross_entropy(getattr(output, "logits", output).flatten(0, 1), windows[:, 1:].flatten())


def clocks() -> tuple[float, float]:
    """The time once the device has finished, and the processor time of the site's peer."""
    if device == "cuda":
        torch.cuda.synchronize()
    return time.time(), sum(sum(each.cpu_times()[:2]) for each in psutil.Process().children())


def train(swarm: Any) -> dict[str, float]:
    for step in range(steps):
        if step == WARM_STEPS:
            first = clocks()
        loss = loss_of(*((1, 16) if "light" in sys.argv[5:] or TINY else BATCHES[name]))
        scaler.scale(loss).backward()
        scaler.unscale_(optimizer)
        (swarm or torch.nn.utils).clip_grad_norm_(trained, 1.0)
        scaler.step(optimizer)
        scaler.update()
        optimizer.zero_grad()
        if swarm:
            swarm.step(loss=loss.detach())
    wall, peer = (round(1e3 * (b - a) / (steps - WARM_STEPS), 1) for a, b in zip(first, clocks(), strict=True))
    print("trained:", wall, "ms a step, and", peer, "ms of the peer", flush=True)
    return {"step_ms": wall, "peer_cpu_ms": peer}


figures: dict[str, Any] = {"millions": round(sum(each.numel() for each in trained) / 1e6, 1)}
if role == "plain":
    figures |= train(None)
else:
    directory = WORK / f"loop-{name}-{variant}-{role != 'start':d}"
    options: Any = {"listen": "/ip4/127.0.0.1/tcp/0", "mdns": False, "total_steps": steps, "directory": directory}
    if role == "start":
        settings = {"averaging.algorithm": variant} if variant in ("sparse", "all-reduce") else {}
        swarm = murmur_mesh.start(model, optimizer, settings=settings, **options)
        print(swarm.invitation, flush=True)
    else:
        swarm = murmur_mesh.join(model, optimizer, role, **options)
    with swarm:
        figures |= train(swarm)
        ended = time.time()
    figures |= {"ending_seconds": round(time.time() - ended, 1), "model": swarm.result.model[:8]}
    events = map(json.loads, (directory / "events.jsonl").read_text().splitlines())
    if deliveries := [event["delivery"] for event in events if event["type"] == "delivery"]:
        figures |= {key: deliveries[len(deliveries) // 2].get(key) for key in ("period", "density", "limit")}
torch.manual_seed(9)
with torch.no_grad():
    figures["final_loss"] = round(loss_of(*((64, 16) if name == "small" or TINY else (4, 512))).item(), 3)
print(json.dumps(figures))
