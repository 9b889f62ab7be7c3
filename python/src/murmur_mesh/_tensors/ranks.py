"""The ranks of one `torchrun` job, which the swarm sees as one peer."""

from collections.abc import Callable
from typing import Any, TypeVar, cast

import torch
import torch.distributed as dist

from .._base.errors import MurmurError
from .sharding import own_rank
from .transfer import writing

T = TypeVar("T")


class Site:
    """All ranks make the same calls in the same order. Without a process group, the calls do nothing."""

    def __init__(self, device: torch.device) -> None:
        self.size = dist.get_world_size() if dist.is_available() and dist.is_initialized() else 1
        self.rank = own_rank()
        self.is_leader = self.rank == 0
        # Only the job's own group is known to connect: a new gloo group may bind to loopback where NCCL works.
        has_host_backend = self.size == 1 or "cpu:" in dist.get_backend_config()
        if not has_host_backend and device.type == "cpu":  # FSDP has offloaded the parameters
            device = torch.device(dist.get_backend_config().partition(":")[0])
        self._device = torch.device("cpu") if has_host_backend else device

    def share(self, value: T, rank: int = 0) -> T:
        """The value of one rank, by default the leader."""
        box = [value]
        if self.size > 1:
            dist.broadcast_object_list(box, src=rank, device=self._device)
        return box[0]

    def decide(self, decision: Callable[[], T]) -> T:
        """Runs only on the leader. All ranks get its result, or its error."""
        outcome: T | MurmurError | None = None
        try:
            outcome = decision() if self.is_leader else None
        except MurmurError as error:
            outcome = error
        if isinstance(outcome := self.share(outcome), MurmurError):
            raise outcome
        return cast(T, outcome)

    def gather(self, value: T) -> list[T]:
        return [self.share(value, rank) for rank in range(self.size)]

    def share_state(self, state: Any, device: torch.device) -> Any:
        """The leader's dictionary. Its dense tensors go to `device` one by one, instead of through a pickle."""
        if not self.share(isinstance(state, dict)):  # some optimizers keep a bare number beside their tensors' state
            return self.share(state)
        dense = {
            key: (value.shape, value.dtype)
            for key, value in state.items()
            if type(value) is torch.Tensor and value.layout == torch.strided and value.dim() > 0
        }
        shared, dense = self.share(({key: None if key in dense else value for key, value in state.items()}, dense))
        for key, (shape, dtype) in dense.items():
            tensor = state[key].to(device) if self.is_leader else torch.empty(shape, dtype=dtype, device=device)
            self.share_tensor(tensor)
            shared[key] = tensor
        return shared

    def own_file(self, name: str) -> str:
        """The name of a file of which each rank has its own."""
        return name.replace(".", f"-{self.rank}-of-{self.size}.")

    def share_tensor(self, tensor: torch.Tensor) -> None:
        if self.size > 1:
            dense = (tensor.to(self._device) if tensor.is_cpu else tensor).contiguous()
            with writing(tensor):
                dist.broadcast(dense, src=0)
                tensor.copy_(dense)

    def sum(self, *values: float) -> list[float]:
        if self.size == 1:
            return list(values)
        total = torch.tensor(values, dtype=torch.float64, device=self._device)
        dist.all_reduce(total)
        return total.tolist()
