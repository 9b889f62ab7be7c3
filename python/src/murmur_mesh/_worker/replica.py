"""The adapter and its optimizer's state, which stay on the device. The other side is `PytorchReplica` in murmur."""

from collections.abc import Callable
from math import isfinite, prod

import torch
from torch import Tensor

from . import Json
from .model import AdaptedModel
from .optimizers import norm, update
from .sparse import AdapterWork

Vectors = dict[str, Tensor]
"""`parameters`, and then the vectors of the optimizer's state."""


class Replica:
    """With an `expert`, the model computes one LoRA of twice the rank, and each of its two owners has its own vectors.

    Only requests that name the owner `expert` reach that one, so nothing that is read for other peers can hold it.
    """

    def __init__(self, model: Callable[[], AdaptedModel], state: list[str], expert: bool) -> None:
        self._model = model  # A base that overflows float16 is replaced, but its adapter's parameters stay.
        adapter = model().adapter
        joined = adapter.parameters
        self._order = _joined_order(adapter.shapes).to(joined.device) if expert else None
        self._parameters = joined.new_zeros(2, len(joined) // 2) if expert else joined[None]
        self._gradients = torch.zeros_like(self._parameters)[:0]
        self.owners: dict[str, Vectors] = {
            owner: {"parameters": own} | {name: torch.zeros_like(own) for name in state}
            for owner, own in zip(("shared", "expert"), self._parameters, strict=False)
        }
        self._sparse: AdapterWork | None = None
        self._decays = None
        if adapter.has_frozen_a:
            lengths = torch.tensor([prod(shape) // len(self.owners) for shape in adapter.shapes])
            self._decays = (torch.arange(len(lengths)) % 2 == 1).repeat_interleave(lengths).to(joined.device)

    def update(self, examples: list[Json], steps: dict[str, Json], steps_left: float) -> Json:
        """Makes the optimizer's step of each owner in `steps`. Returns the loss and the owners' gradient norms.

        Nothing changes if the loss or the shared norm is not finite. The reply does not wait for the optimizer.
        """
        self._join("expert" in steps)
        reply = self._model().gradients(examples, steps_left=steps_left)
        self._gradients = self._apart(reply["values"][:-1])
        measured = torch.stack([reply["values"][-1], *map(norm, self._gradients)]).cpu()
        loss, *norms = measured.tolist()
        for (owner, vectors), gradient, own in zip(self.owners.items(), self._gradients, norms, strict=True):
            if (step := steps.get(owner)) and all(map(isfinite, (loss, norms[0], own))):
                scale = step["clip"]["ceiling"] / max(own, step["clip"]["threshold"]) if "clip" in step else 1
                weights, *state = vectors.values()
                update(step, scale, weights, gradient, self._decays, *state)
        return reply | {"values": measured}

    def validate(self, examples: list[Json], best: bool, with_expert: bool) -> Json:
        self._join(with_expert)
        return self._model().evaluate(examples, best)

    def read(self, _: memoryview, owner: str, vector: str, offset: int, length: int) -> Json:
        return {"values": self.owners[owner][vector][offset : offset + length]}

    def write(self, values: memoryview, owner: str, vector: str, offset: int) -> None:
        """Without `values`, the whole vector becomes zero."""
        own = self.owners[owner][vector]
        if values:
            own[offset : offset + len(values) // 4].copy_(torch.frombuffer(values, dtype=torch.float32))
        else:
            own.zero_()

    def add(self, values: memoryview, offset: int, scale: float) -> None:
        delta = self._upload(values)
        self._parameters[0, offset : offset + len(delta)].add_(delta, alpha=scale)

    def slope(self, values: memoryview, offset: int) -> Json:
        """The product of a delta with the last step's gradient, if there was a step."""
        delta = self._upload(values)
        return {"values": self._gradients[0, offset : offset + len(delta)] @ delta} if len(self._gradients) else {}

    def sparse(self, values: memoryview, fields: Json, bias: float) -> Json:
        shared = self.owners["shared"]
        self._sparse = self._sparse or AdapterWork(shared["parameters"], shared.get("moment2"))
        return self._sparse.answer(values, fields, bias)

    def _upload(self, values: memoryview) -> Tensor:
        return torch.frombuffer(values, dtype=torch.float32).to(self._parameters.device)

    def _join(self, with_expert: bool) -> None:
        """An expert of zeros adds nothing to the model, and has no gradient."""
        if self._order is not None:
            shared = self._parameters[0]
            both = self._parameters.flatten() if with_expert else torch.cat([shared, torch.zeros_like(shared)])
            torch.index_select(both, 0, self._order, out=self._model().parameters)

    def _apart(self, joined: Tensor) -> Tensor:
        """Returns a row for each owner."""
        if self._order is None:
            return joined[None]
        return torch.zeros_like(joined).index_add_(0, self._order, joined).view(2, -1)


def _joined_order(shapes: list[tuple[int, int]]) -> Tensor:
    """For each value of the joined LoRA, its place in the shared adapter followed by the expert.

    The ranks lie side by side, as in src/compute/models/joined-adapter.ts: along the rows of A, and the columns of B.
    """
    places = torch.arange(sum(map(prod, shapes)), dtype=torch.int32).view(2, -1)
    halves = places.split([prod(shape) // 2 for shape in shapes], 1)
    parts = [
        half.reshape(2, shape[0], -1).transpose(0, 1) if index % 2 else half
        for index, (half, shape) in enumerate(zip(halves, shapes, strict=True))
    ]
    return torch.cat([part.flatten() for part in parts])
