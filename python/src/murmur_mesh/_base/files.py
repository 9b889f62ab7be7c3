import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import torch

from .errors import warn

# Windows cannot replace a file while a tensor is mapped from it.
MAY_MAP = os.name != "nt"

_saving = threading.RLock()


def save_file(content: object, path: Path, what: str) -> bool:
    """Replaces the file at once, or leaves the earlier one and warns. Returns whether it was replaced."""
    temporary = path.with_name(f"{path.name}.tmp")
    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)  # a rank may be on another host than its peer
        if isinstance(content, bytes):
            temporary.write_bytes(content)
        else:
            with _without_checksums():
                torch.save(content, temporary)
        rename(temporary, path)
    except (OSError, RuntimeError) as error:
        with suppress(OSError):
            temporary.unlink(missing_ok=True)
        warn(f"{what} could not be saved: {error}")
        return False
    return True


@contextmanager
def _without_checksums() -> Iterator[None]:
    """The CRC of each tensor takes half of `torch.save`'s time, and `torch.load` never checks it."""
    if not hasattr(torch.serialization, "set_crc32_options"):  # before torch 2.6
        yield
        return
    with _saving:  # The option may be the whole process's.
        before = torch.serialization.get_crc32_options()
        torch.serialization.set_crc32_options(False)
        try:
            yield
        finally:
            torch.serialization.set_crc32_options(before)


def rename(temporary: Path, path: Path) -> None:
    """Waits up to a minute while Windows refuses because another program, such as a virus scanner, has either open."""
    for _ in range(600 if os.name == "nt" else 0):
        with suppress(PermissionError):
            temporary.replace(path)
            return
        time.sleep(0.1)
    temporary.replace(path)
