"""What the client knows of FSDP2, whose parameters are `DTensor`s: each rank holds some rows."""

from typing import Any

import torch.distributed as dist
from torch import Tensor, nn

from .._base.errors import MurmurError

REFUSED = {
    "FullyShardedDataParallel": "FSDP1",
    "FlatParameter": "FSDP1",
    "DeepSpeedEngine": "DeepSpeed",
    "ShardedTensor": "ShardedTensor",
}


def unsupported(what: str) -> MurmurError:
    return MurmurError(f"{what} is not supported: use DDP or FSDP2 (fully_shard) over all ranks of the site")


def is_a(value: object, name: str) -> bool:
    """By name, because importing these classes takes seconds, and not every build has them."""
    return any(kind.__name__ == name for kind in type(value).__mro__)


def is_sharded(value: object) -> bool:
    return type(value).__name__ == "DTensor"


def local(value: Tensor) -> Tensor:
    """This rank's rows, in the same memory. Makes no collective call."""
    own: Tensor = getattr(value, "_local_tensor", value)
    return own.detach()


def own_rank() -> int:
    return dist.get_rank() if dist.is_available() and dist.is_initialized() else 0


def rows_by_rank(value: Tensor) -> list[int]:
    """A tensor that all ranks hold counts as the first one's."""
    rows = value.shape[0] if value.dim() > 0 else 1
    ranks = dist.get_world_size() if is_sharded(value) else 1
    most = -(-rows // ranks)
    return [max(0, min(most, rows - rank * most)) for rank in range(ranks)]


def sharded_modules(model: nn.Module) -> list[Any]:
    return [module for module in model.modules() if is_a(module, "FSDPModule")]


def require_supported(model: nn.Module) -> None:
    for item in (*model.modules(), *model.parameters()):
        if hasattr(item, "ds_id"):
            raise unsupported("DeepSpeed")
        if name := next((name for kind, name in REFUSED.items() if is_a(item, kind)), None):
            raise unsupported(name)
    is_fsdp = bool(sharded_modules(model))
    for name, value in (*model.named_parameters(), *model.named_buffers()):
        if is_sharded(value) and (layout := _other_layout(value) if is_fsdp else "Tensor parallelism"):
            raise unsupported(f"{layout} (of {name})")


def packed(value: Any) -> Any:
    """For a rank's own file: a device mesh would not outlast its job."""
    if not is_sharded(value):
        return value
    return {"shard": local(value), "placements": value.placements, "shape": value.shape, "stride": value.stride()}


def unpacked(saved: Any, parameter: Any) -> Any:
    if not (is_sharded(parameter) and isinstance(saved, dict) and "shard" in saved):
        return saved
    layout = {key: saved[key] for key in ("placements", "shape", "stride")}
    return type(parameter).from_local(saved["shard"], parameter.device_mesh, **layout)


def _other_layout(value: Any) -> str | None:
    mesh = value.device_mesh
    placements = [each for axis, each in enumerate(value.placements) if mesh.size(axis) > 1]
    if len(placements) > 1 and not placements[0].is_replicate():
        return "Tensor parallelism"
    if any(each.is_replicate() for each in placements):
        return "HSDP"
    if mesh.mesh.flatten().tolist() != list(range(dist.get_world_size())):
        return "FSDP over a subgroup of the ranks"
    return None if all(each.is_shard(0) for each in placements) else "Sharding other than by rows"
