"""The ways to train one recipe in virtual time: alone, pooled, under `sparse` and under `all-reduce`."""

import copy
from collections.abc import Mapping
from dataclasses import dataclass, replace

import torch
from problem import Problem
from recipe import Recipe, Training
from results import Result
from virtual_swarm import Job, Loop, VirtualSwarm


@dataclass(frozen=True)
class VirtualArms:
    """A result's `time` is a multiple of the time that the recipe's steps take without averaging."""

    swarm: VirtualSwarm
    recipe: Recipe
    start: Problem
    rate: float
    seed: int

    def without_swarm(self, arm: str) -> Result:
        site = self._site(self.recipe)
        list(site.steps(range(self.recipe.sites if arm == "pooled" else 1)))
        return result_of(site, time=1)

    def sparse(self, ratio: float) -> Result:
        sites = [self._site(self.recipe) for _ in range(self.recipe.sites)]
        loops = [loop_of(site, i) for i, site in enumerate(sites)]
        slowdown = self.swarm.train(loops, self.recipe.steps, ratio, {"every": "auto"})
        # Real peers also share statistics, such as those of batch normalization, and end with their mean.
        for buffers in zip(*(each.problem.model.buffers() for each in sites), strict=True):
            if buffers[0].is_floating_point():
                buffers[0].copy_(torch.stack(buffers).mean(0))
        return result_of(sites[0], slowdown)

    def all_reduce(self, ratio: float, settings: Mapping[str, object], time: float) -> Result:
        """Makes the steps that fit into the time, with a schedule of that length. One model stands for all sites."""
        tensors = loop_of(self._site(self.recipe), 0).tensors()
        job = Job(self.recipe.sites, time * self.recipe.steps, tensors, ratio, settings)
        steps = self.swarm.steps_that_fit(job)
        site = self._site(replace(self.recipe, steps=steps))
        taken = self.swarm.sum_gradients(job._replace(steps=steps), site.summed_steps())
        return result_of(site, taken / self.recipe.steps)

    def _site(self, recipe: Recipe) -> Training:
        return Training(recipe, replace(self.start, model=copy.deepcopy(self.start.model)), self.rate, self.seed)


def loop_of(site: Training, index: int) -> Loop:
    return Loop(site.problem.trained(), site.optimizer, site.steps([index]))


def result_of(site: Training, time: float) -> Result:
    validation = site.problem.scores(site.problem.validation)
    return site.outcome() | {"validation": validation, "time": time, "steps": site.recipe.steps}
