"""Clips the gradients of many examples in one pass, for DP-SGD. A pass for each would leave a GPU idle."""

import torch
from torch import Tensor

from . import Json
from .adapter import Adapter
from .batch_layout import PACKED_TOKENS, micro_batches, trained_tokens
from .device import CPU, Plan, is_out_of_memory
from .passes import PROBE_SIZES, Passes
from .rehearsal import TOLERANCES, log_failure, relative_difference

WIDENED_VALUES = 2**26
"""So many values of the examples' gradients are held in float32 at once."""


class RowClipping:
    def __init__(self, passes: Passes, adapter: Adapter, plan: Plan) -> None:
        self._passes, self._adapter, self._plan = passes, adapter, plan
        # A CPU gains nothing for the padding, and float16 needs a loss scale for each example.
        self.is_proven: bool | None = None if plan.device != CPU and plan.dtype != torch.float16 else False
        """None until it has been rehearsed."""

    def works(self) -> bool:
        """Whether each row gets the gradient of a pass of its own, as it does unless a layer regroups the tokens."""
        if self.is_proven is None:
            try:
                difference = self._difference(self._passes.drawn(PROBE_SIZES))
                self.is_proven = difference <= TOLERANCES[self._plan.dtype]
                if not self.is_proven:
                    log_failure("clipped", f"an example's gradient differs by {difference:.0e}")
            except Exception as error:
                if is_out_of_memory(error):
                    raise
                log_failure("clipped", error)
                self.is_proven = False
        return self.is_proven

    def add(self, examples: list[Json], limit: float, count: int, total: Tensor) -> None:
        """Adds the clipped gradient of each example's mean loss to `total`, and their loss for `count` tokens last."""
        for group in micro_batches(examples, self._plan.rows, False, PACKED_TOKENS):
            means = torch.tensor([self._adapter.root / trained_tokens([each]) for each in group]).to(total.device)
            together = max(1, WIDENED_VALUES // len(total))
            for rows, own in zip(self._passes.row_gradients(group).split(together), means.split(together), strict=True):
                wide = rows.float()
                total[:-1] += wide.mul_(torch.minimum(own, limit / wide.norm(dim=1))[:, None]).sum(0)
            total[-1:].add_(self._passes.loss, alpha=1 / count)

    def _difference(self, examples: list[Json]) -> float:
        differences = []
        for example, row in zip(examples, self._passes.row_gradients(examples), strict=True):
            [own] = self._passes.of([example], 1)
            self._passes.weight.fill_(1)
            self._passes.train(own.upload(self._plan.device.kind))
            differences.append(relative_difference(row, self._adapter.pass_gradient))
        # Unlike Python's, torch's maximum is NaN if any value is.
        return float(torch.tensor(differences).max())
