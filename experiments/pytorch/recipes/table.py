"""Trains each recipe in a swarm, at one site alone and on pooled data, and prints a Markdown table.

PYTHONPATH=<checkout>/python/src python experiments/pytorch/recipes/table.py <data folder>

Needs root, iproute2, Python 3.12, transformers and peft. experiments/README.md has the method and lists the data.
"""

import argparse
import os
import signal
import sys
from dataclasses import replace
from pathlib import Path

import torch
import transformers
from comparison import ARMS, Comparison
from forked import Forked
from markdown_table import HEADER, line
from results import source_digest
from rows import HELD_OUT, ROWS, TUNING

import murmur_mesh

SETS = {"tuning": TUNING, "held-out": HELD_OUT}
PACKAGE = Path(murmur_mesh.__file__).resolve().parent


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--rows", nargs="+", choices=[*SETS, *ROWS], default=SETS, metavar="ROW", help="%(choices)s")
    parser.add_argument("--seeds", nargs="+", type=int, default=[0])
    parser.add_argument("--arms", nargs="+", choices=ARMS, default=ARMS)
    parser.add_argument("--results", type=Path, default=Path("runs/recipes.jsonl"), help="default: %(default)s")
    parser.add_argument("--label", help="names the swarm's results; default: a digest of the checkout's source")
    parser.add_argument("--keep", type=Path, help="a folder in which to keep the sites' run directories")
    parser.add_argument("--ratio", type=float, help="R, in place of each row's own")
    options = parser.parse_args()
    for folder in options.data, options.keep:
        if folder and not folder.is_dir():
            parser.error(f"{folder} is not a folder")
    return options


def main() -> int:
    options = parse_options()
    label = options.label or source_digest(PACKAGE.parents[2])
    print(f"Testing {PACKAGE} as {label}", file=sys.stderr)
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # so that namespaces are deleted
    os.environ["TOKENIZERS_PARALLELISM"] = "false"  # thread pools do not survive a fork
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()

    lines, has_failed = [HEADER], False
    for name in dict.fromkeys(name for given in options.rows for name in SETS.get(given, [given])):
        if options.ratio:
            ROWS[name] = replace(ROWS[name], swarm=replace(ROWS[name].swarm, ratio=options.ratio))
        comparison = Comparison(name, options.data, options.results, label, options.keep)
        seeds, failures = [], []
        for seed in options.seeds:
            try:
                seeds.append(Forked(comparison.run, seed, options.arms).result())
            except ChildProcessError as error:
                failures.append(f"**seed {seed} failed:** {error}")
                has_failed = True
        lines.append(line(name, seeds, failures))
        print(lines[-1], file=sys.stderr)
    print("\n".join(lines))
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
