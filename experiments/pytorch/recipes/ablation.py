"""Removes each outer rule of `sparse` in turn from a copy of the source, and prints a Markdown table.

python experiments/pytorch/recipes/ablation.py <data folder>

Cells are mean validation losses. Without a rule, they are the change of that loss, with its standard error over seeds.
"""

import argparse
import copy
import shutil
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import numpy as np
import torch
from ablation_rows import ROWS, Row
from problem import Problem
from recipe import Training
from virtual_swarm import Loop, VirtualSwarm

CHECKOUT = Path(__file__).resolve().parents[3]
# A file of src/exchange/sparse, a text in it, and what replaces that.
REMOVALS = {
    "kept change": ("own-change.ts", "({ retained }) => retained", "() => 0"),
    "wait for the others": ("publisher.ts", "inFlight: 12", "inFlight: 0"),
    "agreement": ("influence.ts", "Math.max(0, cosine)", "1"),
    "leading directions": ("influence.ts", "isAdapter ? Math.sqrt(rate) : 1", "rate"),
    "joint directions": ("directions.ts", "of heard)", "of [])"),
    "discount": ("influence.ts", "Math.min(1, agreement / AGREED)", "0"),
    "longer adapter steps": ("influence.ts", "isAdapter ? delivered : 0", "0"),
    "plain final flush": ("own-change.ts", "=> 1 / rate", "=> 1"),
}


@contextmanager
def without(rule: str) -> Iterator[VirtualSwarm]:
    name, old, new = REMOVALS[rule]
    with tempfile.TemporaryDirectory() as folder:
        for each in "src", "test/support", "experiments/pytorch/recipes":
            shutil.copytree(CHECKOUT / each, Path(folder, each))
        for each in "node_modules", "package.json":
            Path(folder, each).symlink_to(CHECKOUT / each)
        file = Path(folder, "src/exchange/sparse", name)
        if file.read_text().count(old) != 1:
            raise SystemExit(f"Expected {old!r} once in {name}: update REMOVALS")
        file.write_text(file.read_text().replace(old, new))
        with closing(VirtualSwarm(Path(folder))) as swarm:
            yield swarm


def loss(row: Row, start: Problem, seed: int, arm: VirtualSwarm | str) -> float:
    recipe = row.recipe
    problems = [replace(start, model=copy.deepcopy(start.model)) for _ in range(recipe.sites)]
    sites = [Training(recipe, problem, row.rate, seed) for problem in problems]
    if isinstance(arm, str):
        list(sites[0].steps(range(recipe.sites if arm == "Pooled" else 1)))
    else:
        loops = [Loop(site.problem.trained(), site.optimizer, site.steps([i])) for i, site in enumerate(sites)]
        arm.train(loops, recipe.steps, row.ratio, {"every": row.every})
    return problems[0].scores(start.validation)["loss"]


def show(title: str, cells: Iterable[str]) -> None:
    print(f"| {title} | {' | '.join(cells)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=ROWS)
    parser.add_argument("--rules", nargs="+", choices=REMOVALS, default=REMOVALS)
    parser.add_argument("--seeds", nargs="+", type=int, default=[31, 32, 33])
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    rows = [ROWS[name] for name in options.rows]
    runs = [[(row, row.recipe.load(options.data, seed), seed) for seed in options.seeds] for row in rows]

    def losses(arm: VirtualSwarm | str) -> list[list[float]]:
        return [[loss(*run, arm) for run in seeds] for seeds in runs]

    show("", (f"`{name}`" for name in options.rows))
    print("|---" * (1 + len(rows)) + "|")
    with closing(VirtualSwarm(CHECKOUT)) as swarm:
        arms = {"Alone": losses("Alone"), "Pooled": losses("Pooled"), "All rules": losses(swarm)}
    for title, found in arms.items():
        show(title, (f"{np.mean(seeds):.3f}" for seeds in found))
    for rule in options.rules:
        with without(rule) as swarm:
            changes = np.subtract(losses(swarm), arms["All rules"])
        show(f"No {rule}", (f"{each.mean():+.3f} ± {each.std(ddof=1) / len(each) ** 0.5:.3f}" for each in changes))


if __name__ == "__main__":
    main()
