"""Trains PyTorch loops under the real averagers in virtual time, so that the machine's load has no effect."""

import json
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

import torch
from torch import Tensor
from torch.optim import Optimizer

from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.parameters import Parameters
from murmur_mesh._tensors.sparse.work import SparseWork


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

    def client(self) -> tuple[Parameters, SparseWork]:
        """What the PyTorch client answers its peer with."""
        parameters = Parameters(
            [Entry("", partial(self.parameters.__getitem__, i)) for i in range(len(self.parameters))]
        )
        return parameters, SparseWork(parameters, Moments(parameters, lambda: [self.optimizer]).with_host_biases)


class Job(NamedTuple):
    sites: int
    steps: float
    tensors: list[dict[str, object]]
    ratio: float
    settings: Mapping[str, object]


class VirtualSwarm:
    """Talks to virtual-sites.ts in this checkout."""

    def __init__(self, checkout: Path) -> None:
        command = ["node", str(checkout / "experiments/pytorch/recipes/virtual-sites.ts")]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pipesize=2**20)
        assert self._process.stdin
        assert self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout

    def train(self, loops: Sequence[Loop], steps: int, ratio: float, settings: Mapping[str, object]) -> float:
        """Under `sparse`. Leaves the shared model in the first loop, and returns the time over that of the steps."""
        self._begin("sparse", Job(len(loops), steps, loops[0].tensors(), ratio, settings))
        clients = [loop.client() for loop in loops]
        while (request := json.loads(self._output.read(int.from_bytes(self._output.read(4), "little"))))[
            "kind"
        ] != "end":
            parameters, work = clients[request["site"]]
            if request["kind"] == "step":
                next(loops[request["site"]].steps)
            elif request["kind"] == "read":
                self._send([torch.from_numpy(parameters.read(request["offset"], request["length"]))])
            else:
                fields, payload = work.answer(request["fields"], memoryview(self._output.read(request["length"])))
                self._send_json({"fields": fields, "length": payload.nbytes}, payload)
        self._receive(loops[0].parameters)
        return self._number()

    def steps_that_fit(self, job: Job) -> int:
        """How many steps `all-reduce` makes in the time that the job's steps take without averaging."""
        self._begin("fit", job)
        return int(self._number())

    def sum_gradients(self, job: Job, steps: Iterator[list[list[Tensor]]]) -> float:
        """Under `all-reduce`. Replaces each step's first gradient by the mean, and returns the time in steps."""
        self._begin("sums", job)
        for gradients in steps:
            self._send([tensor for gradient in gradients for tensor in gradient])
            self._receive(gradients[0])
        return self._number()

    def close(self) -> None:
        self._process.communicate()

    def _begin(self, task: str, job: Job) -> None:
        self._send_json({"task": task, **job._asdict()})

    def _send_json(self, message: Mapping[str, object], payload: bytes | memoryview = b"") -> None:
        text = json.dumps(message)
        self._input.write(len(text).to_bytes(4, "little") + text.encode() + payload)
        self._input.flush()

    def _number(self) -> float:
        number = torch.zeros(1)
        self._receive([number])
        return float(number)

    def _send(self, tensors: Sequence[Tensor]) -> None:
        self._input.write(b"".join(each.detach().numpy().data for each in tensors))
        self._input.flush()

    def _receive(self, tensors: Sequence[Tensor]) -> None:
        for each in tensors:
            each.detach().numpy().data.cast("B")[:] = self._output.read(each.nbytes)
