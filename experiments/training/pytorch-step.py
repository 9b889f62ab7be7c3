"""The PyTorch side of pytorch-step.ts, which starts it: the same GPT, AdamW and clipping.

Standard input: one line of JSON, the parameters (float32), the inputs and the targets (int32), and then a line for every
turn, with its number of steps. Standard output: one line of JSON a turn.
"""

import json
import math
import sys
import time

import torch
import torch.nn.functional as F

stdin = sys.stdin.buffer
config = json.loads(stdin.readline())
torch.set_num_threads(config["threads"])
torch.set_num_interop_threads(1)


def read(count, dtype):
    return torch.frombuffer(bytearray(stdin.read(4 * count)), dtype=dtype)


shapes = {tensor["name"]: tensor["shape"] for tensor in config["tensors"]}
p = {name: read(math.prod(shape), torch.float32).view(shape).requires_grad_() for name, shape in shapes.items()}
batch, context, width, heads = (config[key] for key in ("batch", "context", "width", "heads"))
inputs = read(batch * context, torch.int32).view(batch, context).long()
targets = read(batch * context, torch.int32).long()


def norm(x, name):
    return F.layer_norm(x, (width,), p[f"{name}.weight"], p[f"{name}.bias"])


def linear(x, name):
    return torch.addmm(p[f"{name}.bias"], x, p[f"{name}.weight"])


def attend(qkv):
    q, k, v = (part.view(batch, context, heads, -1).transpose(1, 2) for part in qkv.split(width, dim=1))
    return F.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).reshape(-1, width)


def loss_of(inputs, targets):
    x = (p["wte.weight"][inputs] + p["wpe.weight"]).view(-1, width)
    for i in range(config["layers"]):
        x = x + linear(attend(linear(norm(x, f"h.{i}.ln_1"), f"h.{i}.attn.c_attn")), f"h.{i}.attn.c_proj")
        wide = F.gelu(linear(norm(x, f"h.{i}.ln_2"), f"h.{i}.mlp.c_fc"), approximate="tanh")
        x = x + linear(wide, f"h.{i}.mlp.c_proj")
    return F.cross_entropy(norm(x, "ln_f") @ p["wte.weight"].T, targets)


compute = torch.compile(loss_of) if config["compile"] else loss_of
matrices = [value for value in p.values() if value.dim() > 1]
others = [value for value in p.values() if value.dim() == 1]
optimizer = torch.optim.AdamW(
    [{"params": matrices, "weight_decay": config["weightDecay"]}, {"params": others, "weight_decay": 0}],
    lr=config["learningRate"],
    betas=(config["beta1"], config["beta2"]),
    eps=config["epsilon"],
    fused=True,
)


def step():
    optimizer.zero_grad(set_to_none=True)
    loss = compute(inputs, targets)
    loss.backward()
    torch.nn.utils.clip_grad_norm_(p.values(), config["gradientClip"])
    optimizer.step()
    return loss.item()


side = 1024
a, b = torch.full((side, side), 0.5), torch.full((side, side), 0.5)


def timed(task, times):
    """Median milliseconds of wall and processor time; the first run, on caches that the other program left, does not count."""
    walls, busy = [], []
    for _ in range(times + 1):
        wall, processor = time.perf_counter(), time.process_time()
        result = task()
        walls.append(1000 * (time.perf_counter() - wall))
        busy.append(1000 * (time.process_time() - processor))
    return sorted(walls[1:])[times // 2], sorted(busy[1:])[times // 2], result


for line in stdin:
    losses = []
    wall, processor, _ = timed(lambda: losses.append(step()), int(line))
    product, _, _ = timed(lambda: torch.mm(a, b), 3)
    print(json.dumps({"ms": wall, "processorMs": processor, "losses": losses, "productMs": product}), flush=True)
