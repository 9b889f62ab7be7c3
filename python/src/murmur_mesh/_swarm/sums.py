"""Under `all-reduce`: the sums of gradients that a step takes, one for each update of an optimizer."""

import math
import zlib
from collections.abc import Iterable

from torch import Tensor

from .._bridge.membership import Session
from .._tensors.clipping import Clipping
from .run_connection import Connection
from .training import Training
from .turns import Turns


class Sums:
    """Runs inside the optimizer's step. All ranks make the same calls."""

    def __init__(self, training: Training, turns: Turns, connection: Connection, clipping: Clipping) -> None:
        self._training, self._turns, self._connection, self._clipping = training, turns, connection, clipping
        self.count = 0
        """In the present step."""
        self._is_skipped = False
        # Gradients that were summed ahead of their optimizer's step, as they then were.
        self._summed: dict[Tensor, tuple[int, int]] = {}

    def begin_step(self) -> None:
        self.count, self._is_skipped, self._summed = 0, False, {}
        self._clipping.forget()

    def average(self, parameters: Iterable[Tensor], scale: float | None, *, awaits_others: bool) -> bool:
        """Sums these gradients and clips the sum. Returns False if all sites skip the update.

        `scale` is the loss scale that they still have: None without GradScaler, and infinite after an overflow.
        """
        needed = self._clipping.clipped_with(updated := set(parameters))
        if not self._is_skipped and any(self._summed.get(each) != _edition(each) for each in needed):
            # The other optimizers of a common norm may have overflowed instead.
            if scale is not None and needed != updated and self._clipping.has_overflowed():
                scale = math.inf
            self._await_peer(awaits_others=awaits_others)
            self._is_skipped = not self._sum(needed, scale or 1.0)
        if not self._is_skipped:
            self._clipping.clip_sum(updated)
            self._summed = {each: _edition(each) for each in (needed | self._summed.keys()) - updated}
        return not self._is_skipped

    def _await_peer(self, *, awaits_others: bool) -> None:
        connection, site = self._connection, self._training.site
        if connection.is_secure and not site.share(connection.session is not None and connection.session.can_average()):
            connection.wait(Session.may_sum)
        elif not connection.has_trained and site.share(awaits_others):
            connection.wait(Session.may_begin)

    def _sum(self, updated: set[Tensor], scale: float) -> bool:
        """A failed round leaves the own gradient, unless the run is secure."""
        gradients, site, session = self._training.gradients, self._training.site, self._connection.session
        gradients.stage(updated, scale)
        overflows = site.sum(scale == math.inf)[0] > 0  # also, the peer may read only when all ranks have staged theirs
        name = {"place": self.count, "tensors": self._hash(updated), "overflows": overflows}
        self.count += 1
        offered = session if session and session.offer_gradient(name) else None
        self._turns.poll(lambda leader: not offered or leader.has_averaged())
        has_mean, is_skipped = site.share((offered.has_mean(), offered.is_skipped()) if offered else (False, False))
        if overflows or is_skipped:
            return False
        if self._connection.is_secure:
            gradients.hide_own(has_mean=has_mean)
        gradients.commit(scale)
        return True

    def _hash(self, updated: set[Tensor]) -> int:
        """Of the averaged tensors that are left out, which is 0 if none is."""
        trained = (each for each in self._training.entries if each.role == "trained")
        return zlib.crc32(" ".join(sorted(each.name for each in trained if each.get() not in updated)).encode())


def _edition(parameter: Tensor) -> tuple[int, int]:
    """Changes whenever its gradient does."""
    return id(parameter.grad), 0 if parameter.grad is None else parameter.grad._version
