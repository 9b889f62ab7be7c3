"""A hook that the client leaves on the user's model."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import Any


class Hook:
    """In a copy or a pickle of the model, it becomes a function of the standard library that does nothing."""

    def __init__(self, call: Callable[..., object]) -> None:
        self._call = call

    def __call__(self, *arguments: object) -> None:
        self._call(*arguments)

    def __reduce__(self) -> tuple[Any, ...]:
        return getattr, (nullcontext(), "__exit__")
