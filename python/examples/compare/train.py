"""One site of `murmur experiment compare.yaml`. Each site sees only some of six classes, and is judged on all."""

import os
import time

import torch
from torch import Tensor, nn

import murmur_mesh

SITE, SITES = int(os.getenv("MURMUR_SITE", "0")), int(os.getenv("MURMUR_SITES", "1"))
SEED, STEPS = int(os.getenv("MURMUR_SEED", "0")), int(os.getenv("MURMUR_STEPS", "200"))
CLASSES, BATCH = 6, 32

torch.manual_seed(SEED)
centres = 0.7 * torch.randn(CLASSES, 20)
model = nn.Sequential(nn.Linear(20, 256), nn.ReLU(), nn.Linear(256, CLASSES))
optimizer = torch.optim.Adam(model.parameters(), float(os.getenv("LEARNING_RATE", "0.001")))


def examples(classes: Tensor, count: int) -> tuple[Tensor, Tensor]:
    labels = classes[torch.randint(len(classes), (count,))]
    return centres[labels] + torch.randn(count, 20), labels


def loss_on(inputs: Tensor, labels: Tensor) -> Tensor:
    return nn.functional.cross_entropy(model(inputs), labels)


def evaluate() -> dict[str, Tensor]:
    inputs, labels = validation
    return {"loss": loss_on(inputs, labels), "accuracy": (model(inputs).argmax(1) == labels).float().mean()}


validation = examples(torch.arange(CLASSES), 1000)
torch.manual_seed(1000 * SEED + SITE)
with murmur_mesh.start(model, optimizer, evaluate=evaluate, total_steps=STEPS) as swarm:
    for _ in swarm.batches(range(STEPS)):
        loss = loss_on(*examples(torch.arange(SITE % CLASSES, CLASSES, SITES), BATCH))
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        time.sleep(0.03)  # stands for a larger model's step
        swarm.step(loss, BATCH)
