"""Small recipes for the ablation of the outer rules. Each rule has one here in which it should matter."""

import csv
import zlib
from functools import partial
from pathlib import Path
from typing import NamedTuple

import peft
import torch
from image_problems import mnist
from problem import Examples, Problem
from recipe import Recipe, sgd
from torch import Tensor, nn

BUCKETS, CONTEXT = 768, 8


def layers(*widths: int) -> nn.Sequential:
    linear = map(nn.Linear, widths, widths[1:])
    return nn.Sequential(*[module for each in linear for module in (nn.GELU(), each)][1:])


def shrink(images: Tensor) -> Tensor:
    return nn.functional.avg_pool2d(images, 2).flatten(1)


def intents(data: Path) -> Problem:
    """Banking77, from hashed words."""
    with (data / "banking77/train.csv").open(newline="", encoding="utf-8") as file:
        rows = list(csv.DictReader(file))
    names = sorted({row["category"] for row in rows})
    labels, words = torch.tensor([names.index(row["category"]) for row in rows]), torch.zeros(len(rows), BUCKETS)
    for row, bag in zip(rows, words.numpy(), strict=True):
        bag[[zlib.crc32(word.encode()) % BUCKETS for word in row["text"].lower().split()]] = 1
    return Problem(layers(BUCKETS, 64, len(names)), *Examples(words, labels, labels).split(2000, 0))


def characters(data: Path) -> Problem:
    """Tiny Shakespeare's next character, from the last few."""
    text = torch.frombuffer(bytearray((data / "tinyshakespeare.txt").read_bytes()), dtype=torch.uint8)
    alphabet, tokens = text.unique(return_inverse=True)
    windows = tokens.unfold(0, CONTEXT + 1, CONTEXT)
    model = nn.Sequential(nn.Embedding(len(alphabet), 16), nn.Flatten(), layers(16 * CONTEXT, 128, 128, len(alphabet)))
    return Problem(model, *Examples(windows[:, :-1], windows[:, -1], windows[:, -1]).split(10000, 0))


def digits(data: Path) -> Problem:
    return Problem(layers(196, 128, 128, 10), *mnist(data, shrink))


def transposed(data: Path, rank: int = 0) -> Problem:
    """Pretrained here on upright digits. Trains LoRA of this rank, or else all weights."""
    upright = Problem(layers(196, 256, 256, 10), *mnist(data, shrink))
    optimizer = torch.optim.AdamW(upright.trained(), 2e-3, fused=True)
    for rows in torch.randint(len(upright.training), (100, 32)):
        upright.loss(upright.training[rows]).backward()
        optimizer.step()
        optimizer.zero_grad()
    if rank:
        peft.inject_adapter_in_model(peft.LoraConfig(r=rank, target_modules=["0", "2", "4"]), upright.model)
    return Problem(upright.model, *mnist(data, lambda images: shrink(images.mT)))


class Row(NamedTuple):
    recipe: Recipe
    rate: float
    ratio: float
    every: int | str = "auto"


ROWS = {
    "intents": Row(Recipe(partial(intents), sites=6, data="disjoint", steps=80, batch=16), 1e-2, ratio=10, every=5),
    "scratch": Row(Recipe(partial(characters), sites=4, data="alike", steps=200, batch=32), 1e-2, ratio=50, every=10),
    "sgd": Row(Recipe(partial(digits), sites=5, data="disjoint", steps=100, batch=16, optimizer=sgd), 0.2, ratio=5),
    "lora": Row(Recipe(partial(transposed, rank=8), sites=4, data="alike", steps=60, batch=32), 1e-2, ratio=0.05),
    "rare": Row(Recipe(partial(digits), sites=4, data="disjoint", steps=240, batch=16), 2e-3, ratio=1, every=30),
    "lora-odd": Row(Recipe(partial(transposed, rank=8), sites=4, data="odd", steps=60, batch=32), 1e-2, ratio=17),
}
