"""What a user's `evaluate` returns, checked and combined over the ranks of a site."""

import math
import re
from collections.abc import Mapping
from typing import Any, SupportsFloat

from .._tensors.ranks import Site

Evaluation = SupportsFloat | Mapping[str, SupportsFloat]

MOST_METRICS = 8
NAME = re.compile(r"[\w@][\w@./ -]{0,31}", re.ASCII)


def checked(evaluation: Evaluation) -> dict[str, float]:
    named = evaluation if isinstance(evaluation, Mapping) else {"loss": evaluation}
    if "loss" not in named or not all(isinstance(value, SupportsFloat) for value in named.values()):
        example = '{"loss": 0.4, "count": 200, "accuracy": 0.9}'
        raise TypeError(f"evaluate must return a loss, or numbers such as {example}; got {evaluation!r:.200}")
    values = {name: float(value) for name, value in named.items()}
    metrics = values.keys() - {"loss", "count", "exact_match"}
    if len(metrics) > MOST_METRICS or not all(isinstance(name, str) and NAME.fullmatch(name) for name in metrics):
        raise ValueError(
            f"evaluate may return {MOST_METRICS} metrics, named with up to 32 ASCII letters, digits, spaces "
            f"or _@./-; got {list(values)}"
        )
    if not (0 <= values.get("count", 0) < 2**40 and values.get("count", 0) % 1 == 0):
        raise ValueError(f"evaluate must return a whole number of examples as count, got {values['count']}")
    if values.get("exact_match", 0) < 0 or values.get("exact_match", 0) > 1:
        raise ValueError(f"evaluate must return exact_match as a share from 0 to 1, got {values['exact_match']}")
    return values


def reply_of(values: Mapping[str, float], site: Site) -> dict[str, Any]:
    """Each rank weighs as much as its count. The leader names the metrics, so that all ranks reduce the same ones."""
    names = site.share([name for name in values if name != "count"])
    weight = values.get("count", 1.0)
    count, *sums = site.sum(weight, *(weight and weight * values.get(name, math.nan) for name in names))
    means = {
        "exactMatch" if name == "exact_match" else name: total / count
        for name, total in zip(names, sums, strict=True)
        if count and math.isfinite(total)
    }
    return {"loss": means.pop("loss", math.nan), "metrics": means} | (
        {"count": int(count)} if "count" in values else {}
    )
