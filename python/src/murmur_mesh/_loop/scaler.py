"""GradScaler leaves out the step of an optimizer whose gradients have overflowed, and runs no hook that would tell."""

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from functools import wraps
from typing import Any

from torch.amp.grad_scaler import GradScaler
from torch.optim import Optimizer

Watcher = Callable[[Optimizer], AbstractContextManager[None]]

_watchers: list[Watcher] = []
_step = GradScaler.step


def watch_scalers(watcher: Watcher) -> Callable[[], None]:
    """Surrounds every `GradScaler.step` with the watcher's block, until the returned function is called."""

    def remove() -> None:
        if watcher in _watchers:
            _watchers.remove(watcher)
        if not _watchers:
            GradScaler.step = _step  # type: ignore[method-assign]

    _watchers.append(watcher)
    GradScaler.step = _watched_step  # type: ignore[method-assign, assignment]
    return remove


@wraps(_step)
def _watched_step(scaler: GradScaler, optimizer: Optimizer, *args: Any, **kwargs: Any) -> float | None:
    with ExitStack() as blocks:
        for watcher in _watchers.copy() if scaler.is_enabled() else []:
            blocks.enter_context(watcher(optimizer))
        return _step(scaler, optimizer, *args, **kwargs)
