"""Memory through which murmur and Python pass long vectors. A pipe would copy them in small pieces."""

import ctypes
import mmap
import os
import secrets
import sys

MFD_CLOEXEC = 1


class SharedMemory:
    """A Linux memfd: unlike /dev/shm, it is not limited to 64 MB in a container, and a crash leaves nothing behind."""

    def __init__(self) -> None:
        self.address: dict[str, str] | None = None
        self._mapped = memoryview(b"")
        self._file = -1
        # Conda's Python has no os.memfd_create.
        if sys.platform == "linux" and hasattr(libc := ctypes.CDLL(None), "memfd_create"):
            name = f"murmur-{secrets.token_hex(16)}"
            self._file = libc.memfd_create(name.encode(), MFD_CLOEXEC)
            if self._file >= 0:
                self.address = {"path": f"/proc/{os.getpid()}/fd/{self._file}", "name": name}

    def view(self, size: int) -> memoryview:
        if size > len(self._mapped):
            os.ftruncate(self._file, size)
            self._mapped = memoryview(mmap.mmap(self._file, size))
        return self._mapped[:size]

    def close(self) -> None:
        """The memory goes with its last view."""
        file, self._file, self._mapped = self._file, -1, memoryview(b"")
        if file >= 0:
            os.close(file)
