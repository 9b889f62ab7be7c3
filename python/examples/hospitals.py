"""Logistic regression at four real hospitals, with the protocol of FLamby's Fed-Heart-Disease (arXiv:2210.04620).

python hospitals.py heart.csv

The table has the columns site, split (train or test), the features, and label; experiments/README.md says how to
make it from UCI Heart Disease (CC BY 4.0; Janosi, Steinbrunn, Pfisterer and Detrano). Each hospital is a process on
this machine, and standardizes by its own training rows.
"""

import argparse
import csv
import multiprocessing
import sys
import tempfile
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

import torch
from torch import Tensor, nn

import murmur_mesh

EPOCHS, BATCH, RATE = 50, 4, 0.001


@dataclass(frozen=True)
class Patients:
    """The last column is the label."""

    train: Tensor
    test: Tensor

    def standardized(self) -> "Patients":
        spread, centre = torch.std_mean(self.train, 0)
        spread[-1], centre[-1] = 1, 0
        return Patients((self.train - centre) / (spread + 1e-9), (self.test - centre) / (spread + 1e-9))


def read(path: Path) -> tuple[list[str], dict[str, Patients]]:
    header, *rows = (row for row in csv.reader(path.read_text("utf-8-sig").splitlines()) if "".join(row).strip())
    header = [name.strip().lower() for name in header]
    if header[:2] != ["site", "split"] or header[-1] != "label":
        raise ValueError("expected the comma-separated columns site, split, the features and label")
    tables: dict[str, dict[str, list[list[float]]]] = defaultdict(lambda: defaultdict(list))
    for site, split, *values in rows:
        tables[site.strip()][split.strip()].append([float(value) for value in values])
    if wrong := [site for site, splits in tables.items() if set(splits) != {"train", "test"}]:
        raise ValueError(f"expected the splits train and test at {wrong[0]!r}")
    return header[2:-1], {
        site: Patients(torch.tensor(t["train"]), torch.tensor(t["test"])) for site, t in tables.items()
    }


def make(features: list[str], seed: int) -> tuple[nn.Module, torch.optim.Optimizer]:
    torch.manual_seed(seed)
    model = nn.Linear(len(features), 1)
    return model, torch.optim.Adam(model.parameters(), RATE)


def epochs(rows: Tensor) -> list[Tensor]:
    return [batch for _ in range(EPOCHS) for batch in rows[torch.randperm(len(rows))].split(BATCH)]


def train_step(model: nn.Module, optimizer: torch.optim.Optimizer, batch: Tensor) -> float:
    loss = nn.functional.binary_cross_entropy_with_logits(model(batch[:, :-1]), batch[:, -1:])
    loss.backward()
    optimizer.step()
    optimizer.zero_grad()
    return loss.item()


def train_alone(features: list[str], patients: Patients, seed: int) -> nn.Module:
    model, optimizer = make(features, seed)
    for batch in epochs(patients.train):
        train_step(model, optimizer, batch)
    return model


def train_together(features: list[str], sites: dict[str, Patients], seed: int) -> nn.Module:
    fork = multiprocessing.get_context("fork")
    invitations, results = fork.Queue(), fork.Queue()
    model, optimizer = make(features, seed)

    def hospital(index: int, rows: Tensor, root: str) -> None:
        options: murmur_mesh.Options = {
            "features": features,
            "total_steps": EPOCHS * len(rows.split(BATCH)),
            "examples": len(rows),
            "wait_for": len(sites),
            "directory": f"{root}/{index}",
            "listen": "/ip4/127.0.0.1/tcp/0",
            "mdns": False,
            "quiet": True,
        }
        with (
            murmur_mesh.join(model, optimizer, invitations.get(), **options)
            if index
            else murmur_mesh.start(model, optimizer, **options)
        ) as swarm:
            for _ in range(0 if index else len(sites) - 1):
                invitations.put(swarm.invitation)
            for batch in swarm.batches(epochs(rows)):
                swarm.step(train_step(model, optimizer, batch), BATCH)
        results.put(nn.utils.parameters_to_vector(model.parameters()).tolist())

    with tempfile.TemporaryDirectory() as root:
        for index, patients in enumerate(sites.values()):
            fork.Process(target=hospital, args=(index, patients.train, root), daemon=True).start()
        first, *others = (results.get(timeout=900) for _ in sites)
    if any(other != first for other in others):
        sys.exit("The hospitals ended with different models")
    nn.utils.vector_to_parameters(torch.tensor(first), model.parameters())
    return model


def accuracy(model: nn.Module, patients: Patients) -> float:
    return float(((model(patients.test[:, :-1]) > 0) == patients.test[:, -1:]).float().mean())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("table", type=Path)
    parser.add_argument("--seeds", type=int, default=5)
    args = parser.parse_args()
    torch.set_num_threads(1)
    try:
        features, raw = read(args.table)
    except (OSError, ValueError, csv.Error) as error:
        sys.exit(f"Cannot read {args.table}: {error}")
    sites = {name: patients.standardized() for name, patients in raw.items()}
    pooled = Patients(
        torch.cat([p.train for p in raw.values()]), torch.cat([p.test for p in raw.values()])
    ).standardized()

    scores = defaultdict(list)
    for seed in range(args.seeds):
        print(f"seed {seed + 1} of {args.seeds}", file=sys.stderr, flush=True)
        models = {"swarm": train_together(features, sites, seed), "pooled": train_alone(features, pooled, seed)}
        models |= {f"{name} alone": train_alone(features, patients, seed) for name, patients in sites.items()}
        for name, model in models.items():
            scores[name].append([accuracy(model, pooled), sum(accuracy(model, p) for p in sites.values()) / len(sites)])
    print(f"{'accuracy':20}pooled test set  mean over sites' test sets")
    for name, each in scores.items():
        spread, mean = torch.std_mean(torch.tensor(each), 0, correction=0)
        print(f"{name:20}{mean[0]:.3f} ± {spread[0]:.3f}    {mean[1]:.3f} ± {spread[1]:.3f}")


if __name__ == "__main__":
    main()
