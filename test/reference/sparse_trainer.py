"""A trainer for sparse-work.test.ts, which holds the model that its first message describes, and makes no steps."""

from typing import Any

import numpy as np
import torch
from murmur_mesh._base.frames import NOTHING, Frames
from murmur_mesh._base.shared_memory import SharedMemory
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.parameters import Parameters
from murmur_mesh._tensors.sparse.work import SparseWork

DEVICE = "cuda" if torch.cuda.is_available() else "cpu"


class Trainer:
    def __init__(self, specs: list[dict[str, Any]]) -> None:
        self.tensors = [
            torch.zeros(spec["shape"], dtype=getattr(torch, spec["dtype"]), device=DEVICE) for spec in specs
        ]
        self.tensors = [
            each.to(memory_format=torch.channels_last) if each.dim() == 4 else each for each in self.tensors
        ]
        self.seconds = [torch.zeros_like(each, dtype=torch.float32) for each in self.tensors]
        optimizer = torch.optim.AdamW(self.tensors, betas=(0.5, 0.5))
        entries = []
        for spec, tensor, second in zip(specs, self.tensors, self.seconds, strict=True):
            entries.append(entry_of(spec, tensor))
            if not spec.get("statistic"):
                optimizer.state[tensor] = {"step": torch.ones(()), "exp_avg": second.clone(), "exp_avg_sq": second}
        parameters = Parameters(entries)
        self.work = SparseWork(parameters, Moments(parameters, lambda: [optimizer]).with_host_biases)

    def vector(self, name: str) -> tuple[list[torch.Tensor], float]:
        """After one step with a decay of a half, Adam holds half of the bias-corrected moment."""
        return (self.seconds, 0.5) if name == "second" else (self.tensors, 1)


def entry_of(spec: dict[str, Any], tensor: torch.Tensor) -> Entry:
    return Entry(spec["name"], lambda: tensor, "statistic" if spec.get("statistic") else "trained")


def main() -> None:
    with open(0, "rb", 0) as source, open(1, "wb") as sink:
        frames = Frames(source.readinto, sink.write, SharedMemory())
        trainers: dict[int, Trainer] = {}
        while True:
            try:
                message, payload, _ = frames.receive()
            except EOFError:
                return
            fields: dict[str, Any] = {}
            reply = NOTHING
            if message["type"] == "model":
                trainers[message["trainer"]] = Trainer(message["tensors"])
            elif message["type"] == "sparse":
                fields, reply = trainers[message["trainer"]].work.answer(message["fields"], payload)
            else:
                tensors, bias = trainers[message["trainer"]].vector(message["vector"])
                if message["type"] == "write":
                    parts = torch.from_numpy(np.array(payload.cast("f"))).split([each.numel() for each in tensors])
                    for tensor, part in zip(tensors, parts, strict=True):
                        tensor.copy_(part.view(tensor.shape) * bias)
                else:
                    reply = (torch.cat([each.flatten().float() for each in tensors]) / bias).cpu().numpy().data
            frames.send({"fields": fields}, reply)
            sink.flush()


if __name__ == "__main__":
    main()
