"""What a site ends with."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Result:
    """The model at the end of a run. Sites appear by name."""

    model: str
    """SHA-256 of the final averaged parameters."""
    final_mean: bool
    """Whether the model is the mean of several sites' models."""
    shared_with: list[str]
    not_shared_with: list[str]
    missing: dict[str, str]
    """Sites whose data the model may lack, each with the reason."""
    remedy: str | None
    """What to do if sites are missing or have other models."""
    refused_mean: str | None
    """A checkpoint of the mean, if this site refused it."""
    best_step: int | None = None
    """The step of the model in best/, if the sites have agreed on that one instead of the final one."""


def result_of(message: Mapping[str, Any]) -> Result:
    return Result(
        model=message["model"],
        final_mean=message["finalMean"],
        shared_with=[site["name"] for site in message["sharedWith"]],
        not_shared_with=[site["name"] for site in message["notSharedWith"]],
        missing={site["name"]: site["reason"] for site in message["missing"]},
        remedy=message["remedy"],
        refused_mean=message.get("refusedMean"),
        best_step=message.get("bestStep"),
    )
