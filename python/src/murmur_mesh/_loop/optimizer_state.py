"""Resets, stores and loads an optimizer's state. Tensors stay in place, since a CUDA graph holds their addresses."""

from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.optim import Optimizer

from .._base.errors import warn
from .._base.files import MAY_MAP
from .._tensors.sharding import local, packed, unpacked
from .weight_copies import WeightCopies

# What begins at zero in the optimizers of torch.optim, and in those that borrow their names.
ZEROS = {"step", "exp_avg", "exp_avg_sq", "max_exp_avg_sq", "exp_inf", "momentum_buffer", "square_avg", "grad_avg"}
ZEROS |= {"acc_delta", "sum", "row_var", "col_var", "variance", "prev", "ax"}


def clear(optimizer: Optimizer, copies: set[str]) -> None:
    """State with unknown first values is dropped instead, for its optimizer to make anew."""
    for group in optimizer.param_groups:
        first = dict.fromkeys(ZEROS, 0) | {"mu_product": 1}
        if isinstance(optimizer, torch.optim.ASGD | torch.optim.Rprop):
            first |= {"mu": 1, "eta": group["lr"], "step_size": group["lr"]}
        for value in group["params"]:
            state = optimizer.state.get(value, {})
            is_known = isinstance(state, dict) and state.keys() <= first.keys() | copies
            if is_known and all(type(local(each)) is Tensor for each in state.values() if isinstance(each, Tensor)):
                for name in state.keys() - copies:
                    _fill(state, name, first[name])
            else:
                del optimizer.state[value]


def _fill(state: dict[str, Any], name: str, number: float) -> None:
    if not isinstance(state[name], Tensor):
        state[name] = None if state[name] is None else number
    elif number:
        local(state[name]).fill_(number)
    else:  # a sparse tensor cannot be filled
        state[name].zero_()


def make_state(optimizer: Optimizer, steps: int) -> None:
    """By a step with a rate of 0, since only the optimizer knows what it keeps."""
    rates = [group.get("lr") for group in optimizer.param_groups]
    if any(rate is None for rate in rates) or isinstance(optimizer, torch.optim.LBFGS | torch.optim.SparseAdam):
        return
    gradients = {value: value.grad for value in updated_by(optimizer) if value.requires_grad}
    for value in gradients:
        value.grad = torch.zeros_like(value)
    for group in optimizer.param_groups:
        group["lr"] = 0 * group["lr"]
    optimizer.step()
    for group, rate in zip(optimizer.param_groups, rates, strict=True):
        group["lr"] = rate
    for value, gradient in gradients.items():
        value.grad = gradient
        if "step" in (state := optimizer.state.get(value, {})):
            _fill(state, "step", steps)


def restart(optimizer: Optimizer, parameters: set[Tensor]) -> bool:
    """Empty moments need the bias correction of a first step. Returns whether any of these parameters counts steps."""
    counting = [state for value in parameters if "step" in (state := optimizer.state.get(value, {}))]
    for state in counting:
        _fill(state, "step", 0)
    return bool(counting)


def stored(optimizer: Optimizer, copies: WeightCopies) -> dict[str, Any]:
    """A copy of the weights is stored as its distance from them, since the site may resume with a newer model."""
    state: dict[int, Any] = dict(optimizer.state_dict()["state"])
    for at, parameter in _numbered(optimizer, state):
        own = {id(each): each - parameter.detach().to(each) for each in copies.of(parameter)}
        state[at] = {key: packed(own.get(id(value), value)) for key, value in state[at].items()}
    return {"kind": _kind(optimizer), "state": state, "copies": sorted(copies.names)}


def _numbered(optimizer: Optimizer, state: dict[int, Any]) -> list[tuple[int, nn.Parameter]]:
    parameters = (value for group in optimizer.param_groups for value in group["params"])
    return [(at, value) for at, value in enumerate(parameters) if isinstance(state.get(at), dict)]


def updated_by(optimizer: Optimizer) -> set[nn.Parameter]:
    return {value for group in optimizer.param_groups for value in group["params"]}


def _kind(optimizer: Optimizer) -> list[object]:
    shapes = [[list(value.shape) for value in group["params"]] for group in optimizer.param_groups]
    return [type(optimizer).__name__, shapes]


def load(optimizer: Optimizer, saved: list[dict[str, Any]], copies: WeightCopies) -> None:
    """Takes the first state of its kind out of `saved`."""
    index = next((i for i, each in enumerate(saved) if each["kind"] == _kind(optimizer)), None)
    if index is None or not (found := saved.pop(index))["state"]:
        return
    state, before, groups = dict(found["state"]), dict(optimizer.state), optimizer.param_groups
    copies.names.update(found["copies"])
    for at, parameter in _numbered(optimizer, state):
        state[at] = {key: unpacked(value, parameter) for key, value in state[at].items()}
        for name in found["copies"]:
            if isinstance(distance := state[at].get(name), Tensor) and distance.shape == parameter.shape:
                state[at][name] = distance.to(parameter.device) + parameter.detach()
    optimizer.load_state_dict({**optimizer.state_dict(), "state": state})
    for group, loaded in zip(groups, optimizer.param_groups, strict=True):
        if isinstance(group.get("lr"), Tensor):
            loaded["lr"] = group["lr"]
    for _, parameter in _numbered(optimizer, state):
        for name, held in before.get(parameter, {}).items():
            new = optimizer.state[parameter].get(name)
            if type(held) is Tensor and type(new) is Tensor and held.shape == new.shape:
                optimizer.state[parameter][name] = held.copy_(new)


def read(path: Path, step: int) -> list[dict[str, Any]]:
    if step == 0 or not path.exists():
        return []
    try:
        saved = torch.load(path, map_location="cpu", weights_only=True, mmap=MAY_MAP)
        return [
            {"kind": each["kind"], "state": dict(each["state"]), "copies": each.get("copies", [])}
            for each in (saved, *saved.get("others", []))
        ]
    except Exception as error:  # torch.load has no error type of its own
        warn(f"The optimizer starts afresh, because {path} cannot be read: {type(error).__name__}")
        return []
