"""Train your own PyTorch model with other sites, by gossip. See docs/guides/pytorch.md."""

from importlib import import_module
from typing import TYPE_CHECKING

from ._base.errors import AnswerNeeded, MurmurError, MurmurWarning, RunEnded, SiteMissing
from ._base.experiment import seed_site as _seed_site
from ._base.result import Result

if TYPE_CHECKING:
    from ._frameworks.callback import MurmurCallback as MurmurCallback
    from ._loop.options import Options
    from ._storage.checkpoint import load
    from ._swarm.compare import Comparison, compare
    from ._swarm.swarm import Swarm, describe, join, start

__all__ = [
    "AnswerNeeded",
    "Comparison",
    "MurmurError",
    "MurmurWarning",
    "Options",
    "Result",
    "RunEnded",
    "SiteMissing",
    "Swarm",
    "compare",
    "describe",
    "join",
    "load",
    "start",
]

_seed_site()


def __getattr__(name: str) -> object:
    # Lazy, so that the `murmur` command does not import torch, and only the callback needs transformers.
    modules = {
        "MurmurCallback": "._frameworks.callback",
        "load": "._storage.checkpoint",
        "compare": "._swarm.compare",
        "Comparison": "._swarm.compare",
    }
    if name in modules or name in __all__:
        return getattr(import_module(modules.get(name, "._swarm.swarm"), __name__), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
