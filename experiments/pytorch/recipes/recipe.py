"""A recipe, and the one loop that trains it in a swarm, alone and pooled."""

import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Literal

import torch
from problem import Examples, Problem
from torch import Tensor
from torch.optim import SGD, AdamW, Optimizer
from transformers import get_linear_schedule_with_warmup


def adamw(problem: Problem, rate: float) -> Optimizer:
    return AdamW([each for each in problem.model.named_parameters() if each[1].requires_grad], rate, fused=True)


def sgd(problem: Problem, rate: float) -> Optimizer:
    return SGD(problem.trained(), rate, momentum=0.9, weight_decay=5e-4)


def two_rates(problem: Problem, rate: float) -> Optimizer:
    """Layers alternate, so that every slow tensor competes with fast neighbours for room in an update."""
    slow, fast = problem.model[::2].parameters(), problem.model[1::2].parameters()
    return AdamW([{"params": slow, "lr": rate / 100}, {"params": fast}], rate, fused=True)


@dataclass(frozen=True)
class Recipe:
    problem: partial[Problem]
    sites: int
    data: Literal["alike", "disjoint", "odd"]
    """With `odd`, the last site alone has its share of the groups, and the other sites draw from the rest."""
    steps: int
    batch: int
    optimizer: Callable[[Problem, float], Optimizer] = adamw

    def __str__(self) -> str:
        """Identifies stored results, so that a changed recipe is run again."""
        problem = [self.problem.func.__name__, self.problem.keywords]
        return json.dumps(vars(self) | {"problem": problem, "optimizer": self.optimizer.__name__}).replace('"', "")

    def is_odd(self, examples: Examples) -> Tensor:
        return examples.groups % self.sites == self.sites - 1

    def load(self, data: Path, seed: int) -> Problem:
        torch.manual_seed(seed)
        return self.problem(data)


class Training:
    """Changes the problem's model in place."""

    def __init__(self, recipe: Recipe, problem: Problem, rate: float, seed: int) -> None:
        self.recipe, self.problem, self._seed = recipe, problem, seed
        self.optimizer = recipe.optimizer(problem, rate)
        self._schedule = get_linear_schedule_with_warmup(self.optimizer, recipe.steps // 10, recipe.steps)
        self._start = self._weights()

    def steps(self, sites: Sequence[int], first: int = 0) -> Iterator[float]:
        """Trains on the joint batches of these sites, and yields each step's loss."""
        self.problem.model.train()
        for _ in range(first):
            self._schedule.step()
        for rows in torch.cat([self._batches(site) for site in sites], 1)[first:]:
            loss = self.problem.loss(self.problem.training[rows])
            loss.backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            self._schedule.step()
            yield loss.item()

    def summed_steps(self) -> Iterator[list[list[Tensor]]]:
        """Yields all sites' gradients of each step, and then applies the first, which the caller has made the mean."""
        self.problem.model.train()
        trained = self.problem.trained()
        for batches in zip(*map(self._batches, range(self.recipe.sites)), strict=True):
            losses = (self.problem.loss(self.problem.training[rows]) for rows in batches)
            gradients = [[each.contiguous() for each in torch.autograd.grad(loss, trained)] for loss in losses]
            yield gradients
            for value, mean in zip(trained, gradients[0], strict=True):
                value.grad = mean
            self.optimizer.step()
            self._schedule.step()

    def outcome(self) -> dict[str, float]:
        """The test scores, and signs of two faults that they can hide: lost weight decay, and starved weights.

        With an odd site, only the test examples of its groups count.
        """
        weights = self._weights()
        unmoved = (weights - self._start).abs() < 3e-7  # sparse rounds the model to a grid of 5e-7
        signs = {"norm": float(weights.norm()), "unmoved": float(unmoved.float().mean())}
        test = self.problem.test
        return self.problem.scores(test[self.recipe.is_odd(test)] if self.recipe.data == "odd" else test) | signs

    def _weights(self) -> Tensor:
        return torch.cat([value.detach().flatten() for value in self.problem.trained()])

    def _batches(self, site: int) -> Tensor:
        recipe, examples = self.recipe, self.problem.training
        groups = examples.groups if recipe.data == "disjoint" else torch.arange(len(examples))
        is_own = groups % recipe.sites == site
        if recipe.data == "odd":
            is_like = ~recipe.is_odd(examples) & (groups % (recipe.sites - 1) == site)
            is_own = recipe.is_odd(examples) if site == recipe.sites - 1 else is_like
        own = is_own.nonzero()[:, 0]
        random = torch.Generator().manual_seed(self._seed * recipe.sites + site)
        return own[torch.randint(len(own), (recipe.steps, recipe.batch), generator=random)]
