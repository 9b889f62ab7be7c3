"""Trains the main jobs under `sparse` in virtual time, beside a site alone and pooled data, and prints a table.

python experiments/pytorch/recipes/main_jobs.py <data folder>

A cell has the gain, which is the swarm's share of what pooled data gains over a site alone, and then the run's time
over that of its steps. experiments/README.md has the method.
"""

import argparse
import json
import subprocess
from contextlib import closing
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from statistics import mean

import torch
import transformers
from huggingface_hub import snapshot_download
from main_figure import draw
from recipe import Recipe
from results import Result, source_digest, stored_or_run
from rows import ROWS
from text_problems import DECODER
from virtual_arms import VirtualArms
from virtual_swarm import VirtualSwarm

CHECKOUT = Path(__file__).resolve().parents[3]
BUILT_IN = "built-in-odd"
TEN_SITES = "built-in-ten"
# Each row of the built-in trainer has its last arguments of virtual-peers.ts.
BUILT_IN_ROWS = {BUILT_IN: [], "built-in-stages": ["stages"], "built-in-outage": ["outage"], TEN_SITES: ["ten"]}
MAIN_JOBS = [*BUILT_IN_ROWS, "encoder-odd", "encoder-full", "gpt-fast"]
RATIOS = [0.05, 17.0]


class Arms:
    """Trains the arms of any row, unless their results are stored.

    An arm is `alone`, `pooled` or a link's R. The built-in trainer's rows also have `alone-1` to `alone-3`.
    """

    def __init__(self, options: argparse.Namespace, swarm: VirtualSwarm) -> None:
        self._options = options
        self._swarm = swarm
        self._label = options.label or source_digest(options.checkout)
        self._load = cache(partial(Recipe.load, data=options.data))

    def result(self, name: str, arm: str, seed: int) -> Result:
        key: dict[str, object] = {"row": name, "arm": arm, "seed": seed, "rate": None}
        if not arm.startswith(("alone", "pooled")):
            key["label"] = self._label
        elif name in BUILT_IN_ROWS and name != TEN_SITES:
            # Without a swarm, these rows do not differ.
            name = key["row"] = BUILT_IN
        if name in BUILT_IN_ROWS:
            return stored_or_run(self._options.results, key, partial(self._train_built_in, name, arm, seed))
        row = ROWS[name]
        recipe = replace(row.recipe, sites=self._options.sites or row.recipe.sites)
        rate = self._options.scale * row.rates[len(row.rates) // 2]
        key |= {"rate": rate, "recipe": str(recipe)}
        return stored_or_run(self._options.results, key, partial(self._train, recipe, rate, arm, seed))

    def _train_built_in(self, name: str, arm: str, seed: int) -> Result:
        model = snapshot_download(DECODER, allow_patterns=["*.json", "*.txt", "model.safetensors"])
        script = Path(__file__).with_name("virtual-peers.ts")
        command = ["node", str(script), model, str(self._options.data / "banking77"), str(seed), arm]
        command += BUILT_IN_ROWS[name]
        outcome: Result = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
        return outcome

    def _train(self, recipe: Recipe, rate: float, arm: str, seed: int) -> Result:
        arms = VirtualArms(self._swarm, recipe, self._load(recipe, seed=seed), rate, seed)
        return arms.without_swarm(arm) if arm in ("alone", "pooled") else arms.sparse(float(arm))


def line(arms: Arms, name: str, ratios: list[float], seeds: list[int]) -> str:
    metric = "accuracy" if name in BUILT_IN_ROWS else ROWS[name].metric
    form = ".1%" if metric == "accuracy" else ".3f"

    def average(arm: str, key: str = metric) -> float:
        return mean(float(arms.result(name, arm, seed)[key]) for seed in seeds)

    alone, pooled = average("alone"), average("pooled")
    cells = [f"`{name}`", f"{alone:{form}}", f"{pooled:{form}}"]
    for arm in (str(float(ratio)) for ratio in ratios):
        gain = (average(arm) - alone) / (pooled - alone)
        cells.append(f"{average(arm):{form}} (**{gain:.2f}**), {average(arm, 'time'):.1f}")
    return f"| {' | '.join(cells)} |"


def draw_sites(arms: Arms, seed: int, path: Path) -> None:
    titles = {
        "Site A alone": "alone",
        "Site B alone": "alone-1",
        "Site C alone": "alone-2",
        "Site D alone": "alone-3",
        "Together, slow link": str(RATIOS[-1]),
        "Together, fast link": str(RATIOS[0]),
        "Pooled data": "pooled",
    }
    draw({title: arms.result(BUILT_IN, arm, seed) for title, arm in titles.items()}, path)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("--rows", nargs="+", choices=[*BUILT_IN_ROWS, *ROWS], default=MAIN_JOBS)
    parser.add_argument("--ratios", nargs="*", type=float, default=RATIOS, help="values of R; none for each row's own")
    parser.add_argument("--seeds", nargs="+", type=int, default=[31, 32, 33])
    parser.add_argument("--scale", type=float, default=1.0, help="a factor on the rows' learning rates")
    parser.add_argument("--sites", type=int, help="default: each row's own")
    parser.add_argument("--results", type=Path, default=Path("runs/main-jobs.jsonl"), help="default: %(default)s")
    parser.add_argument("--checkout", type=Path, default=CHECKOUT, help="whose averager runs; default: this one")
    parser.add_argument("--label", help="names the swarm's results; default: a digest of the checkout's source")
    parser.add_argument(
        "--figure", type=Path, help=f"an SVG file for each site's scores in {BUILT_IN}; needs matplotlib"
    )
    options = parser.parse_args()
    is_changed = options.scale != 1 or options.sites or not options.ratios or options.checkout != CHECKOUT
    if BUILT_IN_ROWS.keys() & options.rows and is_changed:
        parser.error("the built-in rows need --ratios, and take neither --scale, --sites nor --checkout")
    return options


def main() -> None:
    options = parse_options()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    columns = ["Row", "Alone", "Pooled", *([f"R = {ratio:g}" for ratio in options.ratios] or ["Swarm"])]
    print(f"| {' | '.join(columns)} |\n{'|---' * len(columns)}|")
    with closing(VirtualSwarm(options.checkout)) as swarm:
        arms = Arms(options, swarm)
        for name in options.rows:
            # The built-in trainer's base is not cut, so one seed of it takes as long as all other rows together.
            seeds = options.seeds[:1] if name in BUILT_IN_ROWS and name != TEN_SITES else options.seeds
            print(line(arms, name, options.ratios or [ROWS[name].swarm.ratio], seeds), flush=True)
        if options.figure:
            draw_sites(arms, options.seeds[0], options.figure)


if __name__ == "__main__":
    main()
