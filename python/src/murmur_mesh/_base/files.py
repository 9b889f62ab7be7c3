import os
import time
from contextlib import suppress
from pathlib import Path

import torch

from .errors import warn

# Windows cannot replace a file while a tensor is mapped from it.
MAY_MAP = os.name != "nt"


def save_file(content: object, path: Path, what: str) -> bool:
    """Replaces the file at once, or leaves the earlier one and warns. Returns whether it was replaced."""
    temporary = path.with_name(f"{path.name}.tmp")
    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)  # a rank may be on another host than its peer
        if isinstance(content, bytes):
            temporary.write_bytes(content)
        else:
            torch.save(content, temporary)
        rename(temporary, path)
    except (OSError, RuntimeError) as error:
        with suppress(OSError):
            temporary.unlink(missing_ok=True)
        warn(f"{what} could not be saved: {error}")
        return False
    return True


def rename(temporary: Path, path: Path) -> None:
    """Waits up to a minute while Windows refuses because another program, such as a virus scanner, has either open."""
    for _ in range(600 if os.name == "nt" else 0):
        with suppress(PermissionError):
            temporary.replace(path)
            return
        time.sleep(0.1)
    temporary.replace(path)
