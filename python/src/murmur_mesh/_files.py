from contextlib import suppress
from pathlib import Path

import torch

from ._errors import warn


def save_file(content: object, path: Path, what: str) -> None:
    """Replaces the file at once, or leaves the earlier one and warns."""
    temporary = path.with_name(f"{path.name}.tmp")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)  # a rank may be on another host than its peer
        torch.save(content, temporary)
        temporary.replace(path)
    except (OSError, RuntimeError) as error:
        with suppress(OSError):
            temporary.unlink(missing_ok=True)
        warn(f"{what} could not be saved: {error}")
