"""The rival and the limit of a LoRA step: peft_loop.py BASE EXAMPLES STEPS plain|graph|compiled

`plain` is a usual PEFT loop with murmur's batch and adapter. `graph` packs the same examples into one row, multiplies
LoRA in bfloat16, and replays the whole step as a CUDA graph, one for each bucket of length. `compiled` also compiles
the blocks. Every graph is recorded, and every block compiled, before the timing begins.
"""

import json
import random
import sys
import time
from pathlib import Path
from typing import Any

import peft
import torch
import transformers
from torch import Tensor
from torch.nn.functional import cross_entropy
from torch.nn.utils.rnn import pad_sequence

Batch = list[tuple[Tensor, Tensor]]

began = time.time()
folder, path, steps, mode = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
device = "cuda" if torch.cuda.is_available() else "cpu"
tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
# Kernels would be fetched from the Hub, and cuDNN's attention builds a plan for each new length. murmur uses neither.
torch.backends.cuda.enable_cudnn_sdp(False)
loading = {"dtype": torch.bfloat16, "device_map": device, "use_kernels": False}
model = transformers.AutoModelForCausalLM.from_pretrained(folder, **loading)
peft.get_peft_model(model, peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear"))
trained = [each for each in model.parameters() if each.requires_grad]
optimizer = torch.optim.AdamW(trained, 1e-4, fused=True, capturable=mode != "plain" and device == "cuda")
graphs: dict[int, tuple[Tensor, Any, Tensor]] = {}


def encode(line: str) -> tuple[Tensor, Tensor]:
    row = json.loads(line)
    messages = [{"role": "user", "content": row["prompt"]}]
    prompt = tokenizer.apply_chat_template(messages, add_generation_prompt=True, tokenize=False)
    head, tail = (tokenizer(text).input_ids for text in (prompt, row["completion"] + tokenizer.eos_token))
    return torch.tensor(head + tail), torch.tensor([-100] * len(head) + tail)


def update(loss: Tensor) -> Tensor:
    loss.backward()
    torch.nn.utils.clip_grad_norm_(trained, 1)
    optimizer.step()
    optimizer.zero_grad()
    return loss.detach()


def padded_loss(batch: Batch) -> Tensor:
    columns = zip(zip(*batch, strict=True), (0, -100), strict=True)
    tokens, labels = (pad_sequence(each, True, fill).to(device) for each, fill in columns)
    return model(input_ids=tokens, labels=labels, use_cache=False).loss


def pack(batch: Batch) -> Tensor:
    tokens, labels = map(torch.cat, zip(*batch, strict=True))
    positions = torch.cat([torch.arange(len(each)) for each, _ in batch])
    room = -len(tokens) % (64 if len(tokens) < 512 else 256)
    tokens, positions = torch.cat([tokens, tokens[:1].repeat(room)]), torch.cat([positions, torch.arange(room)])
    return torch.stack([tokens, positions, torch.cat([labels[1:], torch.full((room + 1,), -100)])])


def packed_loss(packed: Tensor) -> Tensor:
    tokens, positions, targets = packed
    index, example = torch.arange(len(tokens), device=device), (positions == 0).cumsum(0)
    mask = (example[:, None] == example) & (index[:, None] >= index)
    with torch.autocast(device, torch.bfloat16, cache_enabled=False):
        hidden = model.model(tokens[None], mask[None, None], positions[None], use_cache=False).last_hidden_state[0]
        return cross_entropy(model.lm_head(hidden).float(), targets)


def record(static: Tensor) -> tuple[Tensor, Any, Tensor]:
    graph, side = torch.cuda.CUDAGraph(), torch.cuda.Stream()
    side.wait_stream(torch.cuda.current_stream())
    with torch.cuda.stream(side):
        update(packed_loss(static))
    torch.cuda.synchronize()
    with torch.cuda.graph(graph, pool=next((each.pool() for _, each, _ in graphs.values()), None)):
        return static, graph, update(packed_loss(static))


def step(batch: Batch) -> Tensor:
    if mode == "plain":
        return update(padded_loss(batch))
    packed = pack(batch)
    if device == "cpu":
        return update(packed_loss(packed))
    if packed.shape[1] not in graphs:
        graphs[packed.shape[1]] = record(packed.to(device))
    static, graph, loss = graphs[packed.shape[1]]
    static.copy_(packed)
    graph.replay()
    return loss


lines, draw = Path(path).read_text().splitlines(), random.Random(0)
batches = [[encode(line) for line in draw.sample(lines, 4)] for _ in range(steps)]
figures: dict[str, object] = {}
warm_ups = batches[:5]
if mode != "plain":
    with torch.no_grad():
        expected = float(padded_loss(batches[0]))
        for layer in model.modules():
            if isinstance(layer, peft.tuners.lora.LoraLayer):
                layer.cast_input_dtype_enabled = False
        figures["padded_and_packed_loss"] = [expected, float(packed_loss(pack(batches[0]).to(device)))]
    for block in model.model.layers if mode == "compiled" else []:
        block.compile(dynamic=True)
    # The longest comes first, so that the others' graphs fit into its memory.
    warm_ups = [each for _, each in sorted({-pack(each).shape[1]: each for each in batches}.items())]
for batch in warm_ups:
    step(batch).item()
figures["ready_after"] = round(time.time() - began, 1)
began = time.time()
for batch in batches:
    step(batch).item()
figures["step_ms"] = round((time.time() - began) / steps * 1e3, 1)
figures["tokens"] = sum(len(each) for batch in batches for each, _ in batch) // steps
print(json.dumps(figures | {"graphs": len(graphs)}))
