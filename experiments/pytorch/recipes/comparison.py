"""Runs the arms of one row."""

import asyncio
import copy
import math
import sys
from dataclasses import asdict
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory

from recipe import Training
from results import Result, stored_or_run
from rows import ROWS
from swarm_arm import SwarmArm

ARMS = "start", "alone", "swarm", "pooled"
SEARCH_SEED = 0


class Comparison:
    def __init__(self, name: str, data: Path, results: Path, label: str, keep: Path | None) -> None:
        self._name, self._row = name, ROWS[name]
        self._results, self._label, self._keep = results, label, keep
        self._load = cache(partial(self._row.recipe.load, data))

    def run(self, seed: int, arms: list[str]) -> dict[str, Result]:
        rate = self._best_rate()
        return {arm: self._result(arm, rate, seed) for arm in arms}

    def _best_rate(self) -> float:
        rates, metric = self._row.rates, self._row.metric
        if len(rates) == 1:
            return rates[0]
        scores = {rate: self._result("pooled", rate, SEARCH_SEED)["validation"][metric] for rate in rates}
        finite = [rate for rate in rates if math.isfinite(scores[rate])]
        best = (min if metric == "loss" else max)(finite, key=lambda rate: scores[rate])
        if best in (min(rates), max(rates)):
            print(f"{self._name}: the best rate is at the edge of the search: {scores}", file=sys.stderr)
        return best

    def _result(self, arm: str, rate: float, seed: int) -> Result:
        key = {"row": self._name, "arm": arm, "seed": seed, "rate": rate, "recipe": str(self._row.recipe)}
        if arm == "swarm":
            key |= {"label": self._label, **asdict(self._row.swarm)}
        return stored_or_run(self._results, key, partial(self._train, arm, rate, seed))

    def _train(self, arm: str, rate: float, seed: int) -> Result:
        problem = copy.deepcopy(self._load(seed))
        training = Training(self._row.recipe, problem, rate, seed)
        if arm == "swarm":
            with TemporaryDirectory(prefix=f"{self._name}-{seed}-", dir=self._keep, delete=not self._keep) as folder:
                return asyncio.run(SwarmArm(training, self._row.swarm, Path(folder)).run())
        if arm != "start":
            list(training.steps(range(self._row.recipe.sites if arm == "pooled" else 1)))
        return training.outcome() | ({"validation": problem.scores(problem.validation)} if arm == "pooled" else {})
