"""Whether joining paid, measured on a site's own held-out examples."""

import json
import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import torch
from torch import Tensor, nn

from .._base.errors import MurmurError
from .._base.files import save_file
from .._storage.checkpoint import load
from .paired_interval import paired_interval

Model = TypeVar("Model", bound=nn.Module)

FILE = "compare/loop.json"
# With fewer, the mean of the differences is too far from normal for its interval.
LEAST_EXAMPLES = 30


@dataclass(frozen=True)
class Comparison:
    """Four models: "base", "alone", "together", and "personal", which is "together" tuned briefly at this site."""

    scores: dict[str, float]
    """Each model's mean score."""
    margins: dict[str, float]
    """Half the width of the paired 95% interval of each model's difference from "alone"."""
    recommended: str
    advice: str


def compare(
    build: Callable[[], Model],
    train: Callable[[Model, int], object],
    scores: Callable[[Model], Tensor],
    directory: str | os.PathLike[str],
    steps: int,
    *,
    lower_is_better: bool = False,
) -> Comparison:
    """Compares a finished run's model with training alone, prints the result, and adds it to `murmur report`.

    `build()` returns the starting model, and `train(model, steps)` is your loop without the swarm. `scores(model)`
    returns one number for each held-out example, always in the same order. For errors or losses, pass
    `lower_is_better`. The `personal` model is the joint one after another tenth of the steps on this site's data. A
    gain counts if its paired 95% interval excludes zero.
    """
    folder = Path(directory).expanduser()
    try:
        model_hash = json.loads((folder / "report.json").read_text(encoding="utf-8-sig"))["model"]
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise MurmurError(f"Expected the directory of a finished run, but {folder} has no readable report") from error
    if not isinstance(steps, int) or steps < 1:
        raise MurmurError(f"Expected steps to be a whole number of at least 1, got {steps!r}")

    def measure(name: str, own_steps: int) -> Tensor:
        model = build()
        if name in ("together", "personal"):
            load(model, folder)
        if own_steps:
            print(f'Training "{name}" for {own_steps} steps', flush=True)
            train(model.train(), own_steps)
        with torch.no_grad():
            return _checked(scores(model.eval()), name)

    # Those without training come first, so that a mistake shows at once.
    plan = {"base": 0, "together": 0, "alone": steps, "personal": max(1, steps // 10)}
    found = {name: measure(name, own_steps) for name, own_steps in plan.items()}
    if len({len(each) for each in found.values()}) > 1:
        raise MurmurError("scores must go through the same examples for every model")
    if torch.equal(found["base"], found["alone"]) and torch.equal(found["together"], found["personal"]):
        raise MurmurError("Training changed no score: train and scores must use the model that they are given")
    means = {name: float(found[name].mean()) for name in ("base", "alone", "together", "personal")}
    intervals = {name: paired_interval(found[name], found["alone"]) for name in means}
    margins = {name: (high - low) / 2 for name, (low, high) in intervals.items()}
    result = Comparison(means, margins, *_advise(found, lower_is_better=lower_is_better))
    about = {"version": 1, "model": model_hash, "examples": len(found["base"]), "lowerIsBetter": lower_is_better}
    save_file(json.dumps(about | vars(result) | {"intervals": intervals}).encode(), folder / FILE, "The comparison")
    for name, mean in means.items():
        low, high = intervals[name]
        against = f"  against alone: {mean - means['alone']:+.4g} ({low:.2g} to {high:.2g})"
        print(f"{name:9}{mean:10.4g}{against * (name != 'alone')}")
    print(result.advice)
    return result


def _checked(scores: Tensor, name: str) -> Tensor:
    values = torch.as_tensor(scores).cpu().double().squeeze()
    if values.dim() != 1 or len(values) < LEAST_EXAMPLES:
        shape = list(values.shape)
        raise MurmurError(f"Expected one score for each of at least {LEAST_EXAMPLES} examples, got the shape {shape}")
    if not values.isfinite().all():
        raise MurmurError(f'The scores of the model "{name}" hold NaN or infinity')
    return values


def _advise(found: dict[str, Tensor], *, lower_is_better: bool) -> tuple[str, str]:
    def beats(ours: str, theirs: str) -> bool:
        low, high = paired_interval(found[ours], found[theirs])
        return high < 0 if lower_is_better else low > 0

    joint = "personal" if beats("personal", "together") else "together"
    if beats("base", "alone") and not beats(joint, "base"):
        return "base", f"Training did not beat the base. Check that lower_is_better={lower_is_better} fits the scores."
    if beats(joint, "alone"):
        best, advice = joint, f'Joining paid: use "{joint}", which beats "alone".'
    elif beats("alone", joint):
        best, advice = "alone", 'Joining did not pay on this site\'s data: use "alone".'
    else:
        best, advice = joint, f'Joining brought no clear gain: "{joint}" and "alone" cannot be told apart.'
    if beats("alone", "together"):
        if beats(joint, "alone"):
            advice = 'Only "personal", after its further steps at home, beats "alone".'
        advice = f"The common model is worse here than training alone: compare the sites' labels and units. {advice}"
    return best, advice
