"""Compares `sparse`, `all-reduce` and PowerSGD at ten sites in equal virtual time, and prints a table.

python experiments/pytorch/recipes/equal_time.py <data folder>

A cell has the test accuracy, its range over the seeds, the steps, the time over that of the recipe's steps, and the
learning rate. experiments/README.md has the method.
"""

import argparse
from contextlib import closing
from dataclasses import replace
from functools import cache, partial
from itertools import product
from pathlib import Path
from statistics import mean
from typing import Literal, NamedTuple

import torch
import transformers
from results import Result, source_digest, stored_or_run
from rows import ROWS
from virtual_arms import VirtualArms
from virtual_swarm import VirtualSwarm

CHECKOUT = Path(__file__).resolve().parents[3]
ROW = "encoder-lora"
RECIPE = replace(ROWS[ROW].recipe, sites=10)
SUMS: dict[str, dict[str, object]] = {"all-reduce": {}, "PowerSGD": {"compressor": "powersgd"}}
ARMS = ["alone", "sparse", *SUMS, "pooled"]
SEARCH_SEED = 0
SEARCH_FACTOR = 3


class Cell(NamedTuple):
    data: Literal["disjoint", "alike"]
    arm: str
    ratio: float | None = None
    """R; an arm without a link has none."""


class Cells:
    """Trains the table's cells, unless their results are stored."""

    def __init__(self, options: argparse.Namespace, swarm: VirtualSwarm) -> None:
        self._options, self._swarm = options, swarm
        self._label = options.label or source_digest(CHECKOUT)
        self._load = cache(partial(RECIPE.load, options.data))

    def text(self, cell: Cell) -> str:
        rate = self._best_rate(cell)
        results = [self._result(cell, rate, seed) for seed in self._options.seeds]
        scores, steps, times = ([each[key] for each in results] for key in ("accuracy", "steps", "time"))
        spread = f"{min(scores):.1%} to {max(scores):.1%}"
        return f"{mean(scores):.1%} ({spread}), {mean(steps):.0f} steps, {mean(times):.2f}, rate {rate:g}"

    def _best_rate(self, cell: Cell) -> float:
        """Climbs from the row's rate on disjoint data. On alike data, the rate found there competes with pooled's."""

        def score(rate: float) -> float:
            return float(self._result(cell, rate, SEARCH_SEED)["validation"]["accuracy"])

        if cell.data == "alike":
            own, pooled = self._best_rate(cell._replace(data="disjoint")), self._best_rate(Cell("disjoint", "pooled"))
            return own if own == pooled else max(own, pooled, key=score)
        best = ROWS[ROW].rates[0]
        for factor in SEARCH_FACTOR, 1 / SEARCH_FACTOR:
            while score(neighbour := round(best * factor, 9)) > score(best):
                best = neighbour
        return best

    def _result(self, cell: Cell, rate: float, seed: int) -> Result:
        recipe = replace(RECIPE, data=cell.data)
        key: dict[str, object] = {"row": ROW, "arm": cell.arm, "ratio": cell.ratio, "seed": seed, "rate": rate}
        key["recipe"] = str(recipe)
        if cell.ratio:
            key["label"] = self._label

        def train() -> Result:
            arms = VirtualArms(self._swarm, recipe, self._load(seed), rate, seed)
            if cell.ratio is None:
                return arms.without_swarm(cell.arm)
            if cell.arm == "sparse":
                return arms.sparse(cell.ratio)
            rival = cell._replace(arm="sparse")
            time = self._result(rival, self._best_rate(rival), seed)["time"]
            return arms.all_reduce(cell.ratio, SUMS[cell.arm], time)

        return stored_or_run(self._options.results, key, train)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--kinds", nargs="+", choices=["disjoint", "alike"], default=["disjoint", "alike"])
    parser.add_argument("--ratios", nargs="+", type=float, default=[1.0, 17.0], help="values of R")
    parser.add_argument("--seeds", nargs="+", type=int, default=[31, 32, 33])
    parser.add_argument("--results", type=Path, default=Path("runs/equal-time.jsonl"), help="default: %(default)s")
    parser.add_argument("--label", help="names the swarm's results; default: a digest of the checkout's source")
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    columns = ["Data", "R", *ARMS]
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|")
    with closing(VirtualSwarm(CHECKOUT)) as swarm:
        cells = Cells(options, swarm)
        for kind, ratio in product(options.kinds, options.ratios):
            texts = [cells.text(Cell(kind, arm, None if arm in ("alone", "pooled") else ratio)) for arm in ARMS]
            print(f"| {kind} | {ratio:g} | {' | '.join(texts)} |", flush=True)


if __name__ == "__main__":
    main()
