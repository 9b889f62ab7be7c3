"""The ranks of one `torchrun` job, which the swarm sees as one peer."""

from typing import TypeVar, cast

import torch
import torch.distributed as dist

T = TypeVar("T")


class Site:
    """All ranks make the same calls in the same order. Without a process group, the calls do nothing."""

    def __init__(self) -> None:
        self.size = dist.get_world_size() if dist.is_available() and dist.is_initialized() else 1
        self.is_leader = self.size == 1 or dist.get_rank() == 0
        # On the host, so that a step without news does not synchronise the devices.
        self._host = cast("dist.ProcessGroup", dist.new_group(backend="gloo")) if self.size > 1 else None

    def share(self, value: T) -> T:
        """The leader's value."""
        box = [value]
        if self._host:
            dist.broadcast_object_list(box, src=0, group=self._host)
        return box[0]

    def share_tensor(self, tensor: torch.Tensor) -> None:
        if self._host:
            dense = tensor.contiguous()
            dist.broadcast(dense, src=0, group=self._host if tensor.is_cpu else None)
            tensor.copy_(dense)

    def sum(self, *values: float) -> list[float]:
        if not self._host:
            return list(values)
        total = torch.tensor(values, dtype=torch.float64, device="cpu")
        dist.all_reduce(total, group=self._host)
        return total.tolist()
