"""Renews the host copies of a model only when the peer reads them."""

import threading

from .._tensors.parameters import Parameters


class LazyCopies:
    """Devices such as mps need these copies, which are otherwise renewed in every step.

    While `sparse` computes on the device, the peer seldom reads the model, and then mostly while the loop rests.
    """

    def __init__(self, parameters: Parameters) -> None:
        self._parameters = parameters
        self.exist = any(piece.host_copy is not None for piece in parameters.pieces)
        self._is_stale = self._is_wanted = False
        self._changed = threading.Condition()

    def outdate(self) -> None:
        self._is_stale = self.exist

    def wait(self) -> None:
        """For the peer's thread, before it reads."""
        with self._changed:
            self._is_wanted = self._is_stale
            self._changed.wait_for(lambda: not self._is_wanted)

    def serve(self) -> None:
        """For the loop's thread, between two steps."""
        if self._is_wanted:
            self._parameters.renew_copies(everything=True)
            self.release()

    def release(self) -> None:
        with self._changed:
            self._is_stale = self._is_wanted = False
            self._changed.notify_all()
