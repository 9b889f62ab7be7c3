"""The 95% interval of the mean difference between two models' scores on the same examples."""

import math

import torch
from torch import Tensor

_Z = 1.959963984540054
_HALVINGS = 60


def paired_interval(ours: Tensor, theirs: Tensor) -> tuple[float, float]:
    """Right and wrong answers, as 1 and 0, get a score interval, since the normal one may be empty or pass 100%."""
    differences = ours - theirs
    both = torch.cat([ours, theirs])
    if ((both == 0) | (both == 1)).all():
        return _score_interval(int((differences > 0).sum()), int((differences < 0).sum()), len(differences))
    mean, margin = float(differences.mean()), float(_Z * differences.std() / len(differences) ** 0.5)
    return mean - margin, mean + margin


def _score_interval(wins: int, losses: int, count: int) -> tuple[float, float]:
    """Tango, Statistics in Medicine 17 (1998), as in `paired-shares.ts`."""
    mean = (wins - losses) / count

    def is_plausible(difference: float) -> bool:
        # The likeliest share of losses, given this difference, is the root of a quadratic equation.
        b = (2 * count - wins + losses) * difference - wins - losses
        c = -losses * difference * (1 - difference)
        lost = (math.sqrt(max(0.0, b * b - 8 * count * c)) - b) / (4 * count)
        return count * (mean - difference) ** 2 <= _Z**2 * (2 * lost + difference * (1 - difference))

    def end_towards(limit: float) -> float:
        inside, outside = mean, limit
        for _ in range(_HALVINGS):
            middle = (inside + outside) / 2
            inside, outside = (middle, outside) if is_plausible(middle) else (inside, middle)
        return inside

    return end_towards(-1), end_towards(1)
