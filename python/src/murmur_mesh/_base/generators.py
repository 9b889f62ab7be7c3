"""The states of the random generators that a loop and its loader draw from."""

import json
import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import numpy as np
import torch

OWN_KINDS = random.Random, np.random.RandomState, np.random.Generator


def generators_of(parts: Sequence[object] = ()) -> list[Any]:
    """The global ones, and those that these parts of a loader hold. Stored states depend on this order."""
    held = [each for part in parts for each in getattr(part, "__dict__", {}).values()]
    of_loader = [each for part in parts if isinstance(each := getattr(part, "generator", None), torch.Generator)]
    others = [each for each in held if isinstance(each, (*OWN_KINDS, torch.Generator))]
    others = [each for each in others if not isinstance(each, random.SystemRandom)]
    return [torch.default_generator, *of_loader, random, np.random, *others, *torch.cuda.default_generators]


def states_of(generators: list[Any]) -> list[Any]:
    return [_state(each) for each in generators]


def set_states(generators: list[Any], states: list[Any]) -> None:
    """Also takes what `storable` has returned."""
    for generator, given in zip(generators, states, strict=False):
        state = json.loads(given) if isinstance(given, str) else given
        if isinstance(generator, np.random.Generator):
            generator.bit_generator.state = state
        elif hasattr(generator, "setstate"):
            generator.setstate((state[0], tuple(state[1]), state[2]))
        else:
            generator.set_state(state)


def storable(states: list[Any]) -> list[torch.Tensor | str]:
    """Without NumPy's arrays, which `weights_only` refuses."""
    return [
        each if isinstance(each, torch.Tensor | str) else json.dumps(each, default=np.ndarray.tolist) for each in states
    ]


@contextmanager
def forked() -> Iterator[None]:
    """What the client makes the script draw in this block is not drawn, as far as the loop can tell."""
    states = states_of(generators := generators_of())
    try:
        yield
    finally:
        set_states(generators, states)


def _state(generator: Any) -> Any:
    if isinstance(generator, np.random.Generator):
        return generator.bit_generator.state
    if isinstance(generator, torch.Generator):
        return generator.get_state()
    return generator.getstate() if hasattr(generator, "getstate") else generator.get_state(False)
