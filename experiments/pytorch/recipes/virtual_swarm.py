"""Trains PyTorch loops under the real `sparse` averager in virtual time, so that the machine's load has no effect."""

import json
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import torch
from torch import Tensor
from torch.optim import Optimizer


class Loop(NamedTuple):
    parameters: list[Tensor]
    optimizer: Optimizer
    steps: Iterator[object]

    def tensors(self) -> list[dict[str, object]]:
        """Names tell the averager which tensors are an adapter's. An optimizer without them has none."""
        groups = [group for group in self.optimizer.param_groups if "param_names" in group]
        names = {
            value: name for each in groups for value, name in zip(each["params"], each["param_names"], strict=True)
        }
        return [{"name": names.get(each, f"{i}"), "shape": each.shape} for i, each in enumerate(self.parameters)]

    def second_moments(self) -> list[Tensor]:
        """Zeros without Adam. All sites are at the same step, so no bias needs correcting."""
        return [self.optimizer.state[each].get("exp_avg_sq", torch.zeros_like(each)) for each in self.parameters]


class VirtualSwarm:
    """Talks to virtual-sites.ts in this checkout."""

    def __init__(self, checkout: Path) -> None:
        command = ["node", str(checkout / "experiments/pytorch/recipes/virtual-sites.ts")]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pipesize=2**20)
        assert self._process.stdin
        assert self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout

    def train(self, loops: Sequence[Loop], steps: int, ratio: float, settings: Mapping[str, object]) -> float:
        """Leaves the shared model in the first loop's parameters, and returns the time over that of the steps alone."""
        link = {"ratio": ratio, "settings": settings}
        job = json.dumps({"sites": len(loops), "steps": steps, "tensors": loops[0].tensors(), **link})
        self._input.write(len(job).to_bytes(4, "little") + job.encode())
        for loop in loops:
            self._send(loop.parameters)
        for _ in range(steps):
            for loop in loops:
                next(loop.steps)
                state = loop.parameters + loop.second_moments()
                self._send(state)
                self._receive(state)
        slowdown = torch.zeros(1)
        self._receive([*loops[0].parameters, slowdown])
        return float(slowdown)

    def close(self) -> None:
        self._process.communicate()

    def _send(self, tensors: Sequence[Tensor]) -> None:
        self._input.write(b"".join(each.detach().numpy().data for each in tensors))
        self._input.flush()

    def _receive(self, tensors: Sequence[Tensor]) -> None:
        for each in tensors:
            each.detach().numpy().data.cast("B")[:] = self._output.read(each.nbytes)
