"""The arms of `murmur experiment quasi-global-momentum` in plain PyTorch, with their accuracies and processor time.

Each site gets as many images of each digit as it had in murmur's cell of the same seed. Which images, the initial
weights and the batches are this script's own. Like murmur, it scores every site and the averaged model at each sample.

    python experiments/training/skewed-ring.py MNIST/raw runs/experiments/quasi-global-momentum/cells.json
"""

import argparse
import copy
import json
import time
from pathlib import Path

import torch
from torch import Tensor, nn

STEPS, BATCH, BETA = 150, 32, 0.9
RATES = {"D-PSGD": 0.1, "local momentum": 0.05, "QG momentum": 0.05, "D²": 0.1}
Data = tuple[Tensor, Tensor]


def read(folder: Path, name: str) -> Data:
    def values(kind: str, header: int) -> Tensor:
        return torch.frombuffer(bytearray((folder / f"{name}-{kind}-ubyte").read_bytes()[header:]), dtype=torch.uint8)

    return values("images-idx3", 16).view(-1, 784) / 255, values("labels-idx1", 8).long()


def deal(labels: Tensor, holdings: list[dict[str, int]]) -> list[Tensor]:
    """Returns the indexes of each site's images."""
    shares = []
    for digit in range(10):
        images = (labels == digit).nonzero().flatten()
        counts = [held.get(str(digit), 0) for held in holdings]
        shares.append(images[torch.randperm(len(images))[: sum(counts)]].split(counts))
    return [torch.cat(own) for own in zip(*shares, strict=True)]


def flattened(model: nn.Module, vector: Tensor) -> nn.Module:
    """Returns a copy of the model whose parameters are views of the vector."""
    model = copy.deepcopy(model)
    nn.utils.vector_to_parameters(vector, model.parameters())
    return model


def train(arm: str, holdings: list[dict[str, int]], samples: int, training: Data, test: Data) -> list[float]:
    """Returns the last accuracies of the averaged model, the mean site and the worst site."""
    (images, labels), rate, count = training, RATES[arm], len(holdings)
    held = deal(labels, holdings)
    first = nn.Sequential(nn.Linear(784, 32), nn.ReLU(), nn.Linear(32, 10))
    for layer in first[::2]:
        nn.init.kaiming_normal_(layer.weight)
        nn.init.zeros_(layer.bias)
    x = nn.utils.parameters_to_vector(first.parameters()).detach().repeat(count, 1)
    sites = [flattened(first, row) for row in x]
    momentum = BETA if arm == "local momentum" else 0
    optimizers = [torch.optim.SGD(site.parameters(), rate, momentum) for site in sites]
    state = torch.zeros_like(x)

    def gossip(values: Tensor) -> Tensor:
        return (values + values.roll(1, 0) + values.roll(-1, 0)) / 3

    @torch.no_grad()
    def score(model: nn.Module) -> tuple[float, float]:
        logits = model(test[0])
        return (logits.argmax(1) == test[1]).float().mean().item(), nn.functional.cross_entropy(logits, test[1]).item()

    score(first)
    for step in range(1, STEPS + 1):
        before = x.clone() if arm == "QG momentum" else x
        for site, optimizer, own in zip(sites, optimizers, held, strict=True):
            batch = own[torch.randint(len(own), (BATCH,))]
            optimizer.zero_grad()
            nn.functional.cross_entropy(site(images[batch]), labels[batch]).backward()
            optimizer.step()
        if arm == "QG momentum":
            x.copy_(gossip(x - rate * BETA * state))
            state = BETA * state + (1 - BETA) * (before - x) / rate
        elif arm == "D²":
            state = (x + state + gossip(x + state)) / 2 - x
            x += state
        else:
            x.copy_(gossip(x))
        if step * samples // STEPS > (step - 1) * samples // STEPS:
            averaged, *own_models = (score(model)[0] for model in [flattened(first, x.mean(0)), *sites])
    return [averaged, sum(own_models) / count, min(own_models)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mnist", type=Path)
    parser.add_argument("cells", type=Path)
    arguments = parser.parse_args()
    torch.set_num_threads(1)
    training, test = read(arguments.mnist, "train"), read(arguments.mnist, "t10k")
    print("arm, seed: averaged model, mean site, worst site")
    for cell in json.loads(arguments.cells.read_text(encoding="utf-8")):
        torch.manual_seed(cell["seed"])
        holdings = [site["classes"] for site in cell["data"]["sites"]]
        begun = time.process_time()
        scores = train(cell["arm"], holdings, len(cell["samples"]) - 1, training, test)
        shown = ", ".join(f"{100 * value:.1f}" for value in scores)
        print(f"{cell['arm']}, {cell['seed']}: {shown} in {time.process_time() - begun:.1f} CPU seconds", flush=True)


if __name__ == "__main__":
    main()
