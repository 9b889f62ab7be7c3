"""Brings what earlier releases stored in a site's directory into today's shape. No other module knows of them."""

from typing import Any


def migrate_batches(saved: list[Any]) -> list[Any]:
    """Release 0.6.0 wrote `batches.pt` without its last entry, the length of an epoch. 0 means that it is unknown."""
    return [*saved, 0] if len(saved) == 3 else saved
