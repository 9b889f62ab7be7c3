"""Trains recipes in which nothing is wrong under both default algorithms, and counts warnings beside scores.

PYTHONPATH=python/src python experiments/pytorch/recipes/healthy.py <data folder>

Needs TRL and MNIST's test files. Fails if any work is undone, or if more than one run in twenty warns.
"""

import argparse
import os
import sys
import tempfile
from pathlib import Path

import torch
import transformers
from forked import Forked
from healthy_loops import LOOPS
from healthy_trainers import TRAINERS
from markdown_table import score

RECIPES = {kind.__name__.lower(): kind for kind in (*LOOPS, *TRAINERS)}
ALGORITHMS = "pairwise", "sparse"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--rows", nargs="+", choices=RECIPES, default=RECIPES, metavar="ROW", help="%(choices)s")
    parser.add_argument("--algorithms", nargs="+", default=ALGORITHMS)
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args()
    os.environ["TOKENIZERS_PARALLELISM"] = "false"  # thread pools do not survive a fork
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()

    columns = ["Recipe", "Sites", "Alone", *(f"`{each}`" for each in options.algorithms), "Pooled", "Warnings"]
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|", flush=True)
    warned = undone = 0
    for name in options.rows:
        with tempfile.TemporaryDirectory() as folder:
            recipe = RECIPES[name](Path(folder), options.seed)
            recipe.load(options.data)
            alone, pooled = (Forked(recipe.train, [*range(sites)], None).result() for sites in (1, recipe.sites))
            scores, reasons, losses = zip(*map(recipe.in_swarm, options.algorithms), strict=True)
        warned, undone = warned + sum(map(bool, reasons)), undone + sum(losses)
        runs = zip(options.algorithms, reasons, losses, strict=True)
        notes = [f"{algorithm}: {each}" for algorithm, said, lost in runs for each in said + ["**work lost**"] * lost]
        cells = [name, str(recipe.sites), *(score([each], recipe.metric) for each in (alone, *scores, pooled))]
        print(f"| {' | '.join(cells)} | {', '.join(notes) or 0} |", flush=True)
    count = len(options.rows) * len(options.algorithms)
    print(f"\nOf {count} runs, {warned} warned and {undone} lost work.")
    return int(undone > 0 or 20 * warned > count)


if __name__ == "__main__":
    sys.exit(main())
