"""Decides what each tensor of a model is to the swarm."""

from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import get_args

from torch import Tensor, nn

from .._base.errors import MurmurError
from .._tensors.entry import Role
from .._tensors.sharding import is_sharded

# No running statistic is this large, but an additive attention mask is.
MASKED = 1e30


class Roles:
    """The user's patterns, of which the first that matches counts."""

    def __init__(self, local: str | Sequence[str] = (), roles: Mapping[str, Role] | None = None) -> None:
        self._patterns: dict[str, Role] = dict.fromkeys([local] if isinstance(local, str) else local, "local")
        for pattern, role in (roles or {}).items():
            if role not in get_args(Role):
                raise MurmurError(f"Expected the role of {pattern} to be one of {get_args(Role)}, got {role!r}")
            self._patterns.setdefault(pattern, role)

    def of(self, names: Sequence[str]) -> Role | None:
        """The role given to a tensor, which has several names if it is tied."""
        return next((role for pattern, role in self._patterns.items() if _matches(names, pattern)), None)

    def require_matches(self, names: Sequence[str], unsaved: Sequence[str]) -> None:
        """A misspelt pattern would send what was meant to stay at the site."""
        for pattern, role in self._patterns.items():
            if not (_matches(names, pattern) or (role == "local" and _matches(unsaved, pattern))):
                raise MurmurError(f"{pattern!r} matches no tensor of the model, which has {', '.join(names[-6:])}")


def buffer_role(owner: nn.Module, key: str, value: Tensor) -> Role:
    if key == "num_batches_tracked":
        return "local"
    if not value.is_floating_point() or value.element_size() < 2 or is_frozen_layer(owner) or is_mask(value):
        return "constant"
    return "constant" if _holds_choices(owner, key, value) else "statistic"


def is_binary(value: Tensor) -> bool:
    return bool(((value == 0) | (value == 1)).all())


def has_choices(value: Tensor) -> bool:
    """Whether it holds both 0 and 1, and nothing else. A running covariance begins so too, as the identity."""
    if not is_binary(value) or value.all() or not value.any():
        return False
    is_square = value.dim() > 1 and value.shape[-1] == value.shape[-2]
    return not (
        is_square and (diagonal := value.diagonal(0, -2, -1)).all() and value.count_nonzero() == diagonal.numel()
    )


def _holds_choices(owner: nn.Module, key: str, value: Tensor) -> bool:
    """A mean of two masks is no mask. One that keeps everything so far has that name, or the shape of a matrix."""
    if hasattr(owner, "track_running_stats") or is_sharded(value) or not is_binary(value):
        return False
    matrices = (each for each in owner.parameters(recurse=False) if not nn.parameter.is_lazy(each) and each.dim() > 1)
    covers_matrix = any(each.shape == value.shape for each in matrices)
    return "mask" in key.lower() or (covers_matrix and bool(value.all())) or has_choices(value)


def is_frozen_layer(module: nn.Module) -> bool:
    """Whether its buffers belong to frozen weights, as the scales of AWQ and GPTQ do."""
    if getattr(module, "track_running_stats", False) or any(p.requires_grad for p in module.parameters()):
        return False
    return hasattr(module, "qweight") or isinstance(getattr(module, "weight", None), Tensor)


def is_mask(value: Tensor) -> bool:
    if float(value.abs().max()) >= MASKED:
        return True
    if value.dim() < 2 or not value.shape[-1] == value.shape[-2] > 2:
        return False
    below, above = value.flatten()[:2]
    return bool(below != above and not (value - below).tril().any() and not (value - above).triu(1).any())


def _matches(names: Sequence[str], pattern: str) -> bool:
    """A module's name stands for all of its tensors."""
    return any(fnmatchcase(name, pattern) or fnmatchcase(name, f"{pattern}.*") for name in names)
