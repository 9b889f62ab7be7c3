"""The ranks of one `torchrun` job, which the swarm sees as one peer."""

from typing import TypeVar

import torch
import torch.distributed as dist

T = TypeVar("T")


class Site:
    """All ranks make the same calls in the same order. Without a process group, the calls do nothing."""

    def __init__(self, device: torch.device) -> None:
        self.size = dist.get_world_size() if dist.is_available() and dist.is_initialized() else 1
        self.is_leader = self.size == 1 or dist.get_rank() == 0
        # Only the job's own group is known to connect: a new gloo group may bind to loopback where NCCL works.
        has_host_backend = self.size == 1 or "cpu:" in dist.get_backend_config()
        self._device = torch.device("cpu") if has_host_backend else device

    def share(self, value: T) -> T:
        """The leader's value."""
        box = [value]
        if self.size > 1:
            dist.broadcast_object_list(box, src=0, device=self._device)
        return box[0]

    def share_tensor(self, tensor: torch.Tensor) -> None:
        if self.size > 1:
            dense = (tensor.to(self._device) if tensor.is_cpu else tensor).contiguous()
            dist.broadcast(dense, src=0)
            tensor.copy_(dense)

    def sum(self, *values: float) -> list[float]:
        if self.size == 1:
            return list(values)
        total = torch.tensor(values, dtype=torch.float64, device=self._device)
        dist.all_reduce(total)
        return total.tolist()
