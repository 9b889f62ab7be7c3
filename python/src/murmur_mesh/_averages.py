"""Finds a moving average of the weights that a script keeps outside its model, where no verdict covers it."""

import gc
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress

import torch
from torch import Tensor, nn
from torch.optim.swa_utils import AveragedModel

from ._errors import warn
from ._transfer import download, strided

# Steps at which a watch begins, and its length: some libraries start late, and update in every tenth step.
WATCHES, STEPS = (4, 128, 4096), 12
LEAST_VALUES, VALUES = 64, 256
# Cosines: of a copy's move with the way to the weights, and of the copy with them.
FOLLOWS, RESEMBLES = 0.8, 0.5

SHARED_AVERAGE = (
    'nn.ModuleDict({"model": model, "ema": ema}), optimizer, '
    'roles={f"ema.{name}": "trained" for name, _ in ema.named_parameters()}'
)


class OutsideAverages:
    """Goes by how copies of one weight move, since they may be in any container and be replaced in each update."""

    def __init__(self, model: nn.Module, known: Callable[[], Iterable[Tensor]]) -> None:
        """`known` gives the tensors of models and optimizers that are in a swarm."""
        weights = [each for each in model.parameters() if type(each) is nn.Parameter and each.dim() > 1]
        shapes = Counter(each.shape for each in weights)
        trained = (each for each in weights if each.requires_grad and each.numel() >= LEAST_VALUES)
        self._weight = min(trained, key=lambda each: shapes[each.shape], default=None)
        self._known = known
        self._steps = 0
        self._before: list[Tensor] = []
        self._path: list[Tensor] = []

    def note(self) -> None:
        """Called when the weights have changed, so that a plain snapshot of them is not taken for an average."""
        if self._before and self._weight is not None:
            self._path.append(_sample(self._weight))

    def step(self) -> None:
        if (weight := self._weight) is None:
            return
        self._steps += 1
        if self._steps in WATCHES:
            self._before = [_sample(each) for each in self._copies(weight)]
        self.note()
        if self._before and self._steps - STEPS in WATCHES:
            if self._has_average(self._copies(weight)):
                self._weight = None
                warn(
                    "The script keeps an average of the weights outside the model. It follows the common model, but "
                    "differs from site to site, and no checkpoint or result covers it. To share it, start or join with "
                    f"{SHARED_AVERAGE} at every site. Loose tensors go into ema = nn.ParameterList(tensors)"
                )
            self._before, self._path = [], []

    def _copies(self, weight: Tensor) -> list[Tensor]:
        known = {_address(each) for each in self._known()} | {0}
        # An instance refers to its class. Listing all objects instead would disturb tuples that other threads build.
        tensors = (each for each in gc.get_referrers(Tensor, nn.Parameter) if type(each) in (Tensor, nn.Parameter))
        return [each for each in tensors if _address(each) not in known and each.shape == weight.shape]

    def _has_average(self, copies: list[Tensor]) -> bool:
        # These may be updated only once an epoch.
        averaged = (each for each in gc.get_referrers(AveragedModel) if type(each) is AveragedModel)
        if {value for each in averaged for value in each.parameters()}.intersection(copies):
            return True
        if not copies:
            return False
        before, path, now = (
            torch.stack([*download(dict(enumerate(samples))).values()])
            for samples in (self._before, self._path, [*map(_sample, copies)])
        )
        return any(_has_followed(each, before, path) for each in now)


def _has_followed(now: Tensor, before: Tensor, path: Tensor) -> bool:
    """Whether a copy has moved towards the weights, from the nearest of the earlier copies."""
    start, target = before[(now - before).norm(dim=1).nan_to_num(torch.inf).argmin()], path.mean(0)
    if (now == path).all(1).any() or torch.cosine_similarity(now, target, 0) < RESEMBLES:
        return False
    return bool(torch.cosine_similarity(now - start, target - start, 0, 1e-18) > FOLLOWS)


def _address(value: Tensor) -> int:
    """0 for what cannot be read as plain floating-point values."""
    with suppress(RuntimeError):
        if type(value) in (Tensor, nn.Parameter) and value.is_floating_point() and not value.is_nested:
            return value.untyped_storage().data_ptr()
    return 0


def _sample(value: Tensor) -> Tensor:
    return strided(value.detach(), VALUES).to(torch.float32, copy=True)
