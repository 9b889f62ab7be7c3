"""FedAvg in plain PyTorch, with batches of its own. Reads what fedavg-reference.ts sends, and prints the accuracy."""

import copy
import json
import sys

import numpy as np
import torch
from torch import nn

given = json.load(sys.stdin)
run = given["run"]
steps, every, warmup = run["steps"], run["averaging"]["every"], run["schedule"]["warmup"]
rates = run["optimizer"]["learningRate"] * np.interp(
    range(steps), [-1, warmup, steps - 1], [0, 1, run["schedule"]["final"]]
)


def tensors(batch):
    return torch.tensor(batch["inputs"]).view(len(batch["targets"]), -1), torch.tensor(batch["targets"])


def layer(name):
    bias = torch.tensor(given["weights"][f"{name}.bias"])
    weight = torch.tensor(given["weights"][f"{name}.weight"]).view(-1, len(bias))
    linear = nn.Linear(*weight.shape)
    linear.load_state_dict({"weight": weight.T, "bias": bias})
    return linear


torch.manual_seed(0)
server = nn.Sequential(layer("layers.0"), nn.ReLU(), layer("layers.1"))
sites = [tensors(site) for site in given["sites"]]
total = sum(len(y) for _, y in sites)
for first in range(0, steps, every):
    mean = dict.fromkeys(server.state_dict(), 0)
    for x, y in sites:
        client = copy.deepcopy(server)
        for rate in rates[first : first + every]:
            rows = torch.randint(len(y), [run["batch"]])
            client.zero_grad()
            nn.functional.cross_entropy(client(x[rows]), y[rows]).backward()
            torch.optim.SGD(client.parameters(), float(rate)).step()
        for name, value in client.state_dict().items():
            mean[name] += value * len(y) / total
    server.load_state_dict(mean)
print(torch.cat([server(x).argmax(1) == y for x, y in map(tensors, given["validation"])]).float().mean().item())
