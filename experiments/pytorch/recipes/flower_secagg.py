"""A case of secure.py under Flower's FedAvg with SecAgg+. Needs `pip install flwr==1.42.0`.

Flower's workflow and client mod run in one process. The time is calculated in its favour: the steps and the model's
bytes, without latency, cryptography or a limit on the server's link. Sites keep their optimizers between rounds.
"""

import argparse
import copy
import logging
import os
from collections.abc import Iterable
from itertools import islice
from pathlib import Path
from types import SimpleNamespace
from typing import Any

os.environ["FLWR_TELEMETRY_ENABLED"] = "0"

import torch
import transformers
from flwr.client import ClientApp, NumPyClient
from flwr.client.mod import secaggplus_mod
from flwr.common import Context, Message, RecordDict, ndarrays_to_parameters
from flwr.server import LegacyContext, ServerConfig
from flwr.server.strategy import FedAvg
from flwr.server.workflow import DefaultWorkflow, SecAggPlusWorkflow
from flwr.supercore.task_identity import TaskIdentity
from problem import Problem
from recipe import Training
from rows import ROWS
from secure import CASES, Case

# The model comes down, and the masked one goes up, in 32 bits at best.
ROUND_BYTES = 8


def arrays_of(problem: Problem) -> list[Any]:
    return [value.detach().numpy().copy() for value in problem.trained()]


def load(problem: Problem, arrays: list[Any]) -> None:
    for value, array in zip(problem.trained(), arrays, strict=True):
        value.data.copy_(torch.from_numpy(array))


class Site(NumPyClient):
    def __init__(self, training: Training, site: int, steps: int) -> None:
        self._problem, self._losses, self._steps = training.problem, training.steps([site]), steps

    def fit(self, parameters: list[Any], _config: object) -> tuple[list[Any], int, dict[str, Any]]:
        load(self._problem, parameters)
        list(islice(self._losses, self._steps))
        return arrays_of(self._problem), 1, {}


def train(case: Case, problem: Problem, rate: float, rounds: int) -> None:
    recipe = ROWS[case.row].recipe
    sites = {
        10 + i: Site(Training(recipe, copy.deepcopy(problem), rate, 0), i, recipe.steps // rounds)
        for i in range(case.sites)
    }
    contexts = {node: Context(1, node, {}, RecordDict(), {}) for node in (1, *sites)}

    def client_of(context: Context) -> Any:
        return sites[context.node_id].to_client()

    app = ClientApp(client_of, mods=[secaggplus_mod])

    def deliver(messages: Iterable[Message], **_: object) -> list[Message]:
        return [app(copy.deepcopy(each), contexts[each.metadata.dst_node_id]) for each in messages]

    strategy = FedAvg(
        fraction_evaluate=0,
        initial_parameters=ndarrays_to_parameters(arrays_of(problem)),
        evaluate_fn=lambda _round, arrays, _config: load(problem, arrays),
    )
    grid = SimpleNamespace(run=SimpleNamespace(run_id=1), get_node_ids=sites.keys, send_and_receive=deliver)
    workflow = DefaultWorkflow(SecAggPlusWorkflow(case.sites, case.sites - 1, max_weight=1))
    workflow(grid, LegacyContext(contexts[1], ServerConfig(rounds), strategy))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path)
    parser.add_argument("case", choices=["causal-lora", "encoder-lora"])
    parser.add_argument("--rounds", type=int, required=True, help="a divisor of the steps")
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    transformers.logging.set_verbosity_error()
    logging.getLogger("flwr").setLevel(logging.ERROR)
    TaskIdentity.run_id = TaskIdentity.node_id = TaskIdentity.task_id = 1
    case = CASES[options.case]
    row = ROWS[case.row]
    print(f"{1 + options.rounds * ROUND_BYTES * case.ratio / row.recipe.steps:.2f} times the device time")
    for rate in row.rates:
        problem = row.recipe.load(options.data, 0)
        train(case, problem, rate, options.rounds)
        validation, test = (problem.scores(each)[row.metric] for each in (problem.validation, problem.test))
        print(f"rate {rate}: validation {validation:.3f}, test {test:.3f}", flush=True)
