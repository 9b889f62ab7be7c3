"""The process behind `murmur --backend pytorch`. It computes steps and logits, and murmur decides what to compute.

The other side is src/compute/pytorch/.
"""

from typing import Any

Json = dict[str, Any]


class Refusal(Exception):
    """A failure that the user can mend, with one of murmur's error codes."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class Float16Overflow(Exception):
    """The base's own values exceed float16, which no loss scale mends. Gemma's do."""
