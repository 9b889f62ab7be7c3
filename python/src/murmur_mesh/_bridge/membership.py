"""Membership of the swarm, across restarts of the peer process. Of several ranks, only rank 0 has one."""

import time
from collections.abc import Mapping
from typing import Any

from .._base.errors import ANSWER_NEEDED, MODEL_MISMATCH, VALUES_INVALID, MurmurError, SiteMissing, warn
from .._tensors.sparse.work import Calls, Changed
from .peer_process import Peer
from .requests import Requests

FIRST_RETRY_SECONDS = 1.0
LONGEST_RETRY_SECONDS = 60.0
# With MODEL_INVALID (of an averaging rule), TOPOLOGY_IMPOSSIBLE and NOT_ADMITTED:
# a new process would fare no better, and the site would train alone.
FINAL_EXIT_CODES = MODEL_MISMATCH, 16, 17, 28, ANSWER_NEEDED, VALUES_INVALID
TIMED_OUT = 51
# How long calls of `sparse` gather after a step, where each batch of them waits for the device.
GATHERING_SECONDS = 0.2


class Session:
    """Each `has_...` and `may_...` method is a condition that the loop polls; none blocks."""

    def __init__(
        self, options: Mapping[str, object], hello: dict[str, Any], requests: Requests, *, quiet: bool
    ) -> None:
        self.peer: Peer | None = Peer(options, hello, requests, quiet=quiet)
        self._requests = requests
        self.known: dict[str, dict[str, Any]] = {}  # notifications, also of earlier processes
        self.fixed: dict[str, str] = {}  # too large for `known`, which every step sends to all ranks
        self.order: str | None = None  # "end" or "leave"
        self._refusal: MurmurError | None = None
        self._has_begun = False
        self.missing: SiteMissing | None = None
        self.step = 0
        self._tokens = 0
        self._options, self._hello, self._parameters, self._quiet = options, hello, requests.parameters, quiet
        self._retry_seconds = FIRST_RETRY_SECONDS
        self._retry_at = 0.0
        self._awaited: int | None = None  # a reported step at a barrier
        self._reported_at = 0.0
        self._offered = 0  # counts gradients
        self._validation: tuple[Peer | None, int] = None, 0  # the latest that was told, and to which process
        self._declared: dict[str, dict[str, Any]] = {}
        # Ids of the model that the loop holds, and of the one that it waits for. Each process counts from 0.
        self._model = self._wanted = 0

    def send(self, message: Mapping[str, object]) -> None:
        if self.peer:
            self.peer.send(message)

    def declare(self, message: dict[str, Any]) -> None:
        """Sends what a later process must know too."""
        self._declared[message["type"]] = message
        self.send(message)

    def discard(self, cause: str) -> None:
        """Asks for the common model, which `may_continue` then awaits."""
        self._wanted = self._model + 1
        self.send({"type": "discard", "cause": cause, "model": self._model})

    def take_model(self) -> dict[str, Any] | None:
        """The peer's message, once, when it has written a whole model."""
        model = self.peer.latest.get("model") if self.peer else None
        if model is None or model["id"] == self._model:
            return None
        self._model, self._awaited, self.step = model["id"], None, model.get("step", self.step)
        return model

    def awaits_model(self) -> bool:
        """Whether the peer has begun to write a model that `take_model` has not returned."""
        return self.peer is not None and bool(self.peer.latest.get("hold", {}).get("id", 0) > self._model)

    def has_proposed(self) -> bool:
        is_answered = self.peer is None or "proposed" in self.peer.latest
        self._supervise()
        return is_answered

    def tell_validation(self, result: Mapping[str, object], *, waits: bool) -> None:
        self._validation = self.peer, (number := self._validation[1] + 1)
        self.send({"type": "validated", "step": self.step, **result, **({"id": number} if waits else {})})

    def has_noted(self) -> bool:
        """Whether the peer no longer needs the model of the latest validation."""
        self._supervise()
        peer, number = self._validation
        return peer is None or peer is not self.peer or peer.latest.get("noted", {}).get("id") == number

    def has_joined(self) -> bool:
        assert self.peer
        if self.peer.has_ended():
            raise self.peer.close()
        self._follow(self.peer)
        return "ready" in self.known

    def may_begin(self) -> bool:
        """False during the wait for a quorum, also while a peer that has died in it is restarted."""
        self._supervise()
        if self._refusal and not self._has_begun:
            raise self._refusal
        if self.peer is None:
            return self._has_begun or self.order is not None or self._retry_seconds >= LONGEST_RETRY_SECONDS
        return self.peer.until is not None or self.order is not None

    def may_update(self) -> bool:
        """The same inside the optimizer's step, where the loop cannot evaluate for a peer that waits for that."""
        try:
            return self.may_begin() or bool(self.peer and self.peer.evaluations)
        except MurmurError:  # the next turn raises it on all ranks
            return True

    def may_sum(self) -> bool:
        """A secure step can learn nothing without its peer, so it waits for a restart."""
        is_ready = self.may_begin()
        if self._refusal:
            raise self._refusal
        if self.peer is None and self._retry_seconds >= LONGEST_RETRY_SECONDS:
            raise MurmurError("The peer keeps failing, and a secure run cannot train without it: start again to resume")
        return is_ready and (self.peer is not None or self.order is not None)

    def can_average(self) -> bool:
        self._supervise()
        return self.peer is not None and self.peer.until is not None

    def offer_gradient(self, name: Mapping[str, object]) -> bool:
        """Whether a peer is there to average it."""
        if not (self.can_average() and self.peer):
            return False
        self._offered += 1
        self.peer.send({"type": "gradient", "id": self._offered, "name": name})
        return True

    def has_averaged(self) -> bool:
        """Also true when the peer has ended, which the next step deals with."""
        assert self.peer
        return self.has_mean() or self.peer.has_ended()

    def has_mean(self) -> bool:
        return self.peer is not None and self.peer.latest.get("averaged", {}).get("id") == self._offered

    def is_skipped(self) -> bool:
        """Whether all sites leave out the rest of the step, instead of a mean."""
        return self.peer is not None and self.has_mean() and "skipped" in self.peer.latest["averaged"]

    def report(self, tokens: int, measurements: Mapping[str, object]) -> None:
        self._supervise()
        self.step += 1
        self._tokens += tokens
        self._reported_at = time.monotonic()
        until = self.peer.until if self.peer else None
        is_barrier = until is not None and self.step >= until
        self._awaited = self.step if is_barrier else None
        if self._requests.sparse.is_open and self._requests.copies.exist:
            self._requests.copies.outdate()
        else:
            self._parameters.renew_copies(everything=is_barrier)
        if self.peer and until is not None:
            self.peer.send({"type": "step", "step": self.step, "model": self._model, "tokens": tokens, **measurements})

    def take_sparse(self, *, is_resting: bool) -> Calls | None:
        """A step's calls follow its report at once, so a loop that rests anyway does them with the earlier ones."""
        gathers = (
            is_resting and self._requests.copies.exist and time.monotonic() < self._reported_at + GATHERING_SECONDS
        )
        return None if gathers else self._requests.sparse.take()

    def work_sparse(self, calls: Calls, *, moves: bool) -> Changed:
        """Training outlasts a failure: the peer is restarted, and then computes by itself."""
        self._requests.copies.outdate()
        try:
            return self._requests.sparse.run(calls, moves=moves)
        except Exception as error:
            if self.peer and not self._requests.is_leaving:
                self.peer.fail(f"the arithmetic of sparse averaging failed on the model's device: {error!r}")
            return Changed(list(range(len(self._parameters.pieces))), [])

    def may_continue(self) -> bool:
        """False while a synchronous algorithm averages, slower sites catch up, or the model is being replaced."""
        if self._awaited is not None or self._is_held():
            self._supervise()
        if self._wanted > self._model and self.peer is None and self.order != "leave":
            message = "The loop's weights cannot be shared, and its peer has ended: start it again to resume"
            raise self._refusal or MurmurError(message, VALUES_INVALID)
        if self._refusal:
            raise self._refusal
        if self._is_held():
            return False
        if self._awaited is None or self.peer is None or self.order:
            return True
        return (self.peer.until or 0) > self._awaited

    def may_leave(self) -> bool:
        """Others hear of it from the peer, so one that has died is restarted first."""
        self._supervise()
        if self._refusal:
            raise self._refusal
        if self.peer is None and self._retry_seconds >= LONGEST_RETRY_SECONDS:
            raise MurmurError("The peer is not running, so the other sites cannot be told: use `murmur leave`")
        return self.order == "leave" or (self.peer is not None and "ready" in self.peer.latest)

    def leave(self, *, final_mean: bool) -> None:
        self._parameters.renew_copies(everything=True)
        if self.peer:
            self.peer.send({"type": "finish" if final_mean else "stop"})
        elif final_mean:
            warn("The peer is not running, so the model keeps its own parameters instead of the final mean")

    def has_left(self) -> bool:
        # A loop that is leaving takes no more turns, but its last change can still be published.
        if self._requests.is_leaving:
            if calls := self._requests.sparse.take():
                self.work_sparse(calls, moves=False)
            self._requests.copies.serve()
        if self.peer and self.peer.has_ended():
            latest, end = self.peer.latest, self.close()
            self.known |= {kind: latest[kind] for kind in ("result", "report") if kind in latest}
            if isinstance(end, SiteMissing):
                self.missing = end
            elif end and end.exit_code != 0:
                warn(f"The peer failed while leaving, so the model may lack the final mean: {end}")
        return self.peer is None

    def wait_for_news(self) -> None:
        if self.peer is None:
            time.sleep(0.05)
        elif self.peer.news.wait(0.05):
            self.peer.news.clear()

    def close(self) -> MurmurError | None:
        peer, self.peer = self.peer, None
        self._requests.copies.release()
        end = peer.close() if peer else None
        self._requests.sparse.close()
        return end

    def _is_held(self) -> bool:
        if self.peer is None:
            return False
        latest = self.peer.latest
        wanted = max(self._wanted, latest.get("hold", {}).get("id", 0))
        return bool(wanted > latest.get("run", {}).get("model", 0))

    def _follow(self, peer: Peer) -> None:
        ready = self.known.get("ready")
        self.known |= peer.latest
        self._has_begun |= peer.until is not None
        self.order = self.known.get("status", {}).get("order") or self.order
        self.fixed = self.known.pop("fixed", {}).get("data", {})
        if self.known.get("ready") is not ready:
            self.step = max(self.step, self.known["ready"]["step"])

    def _supervise(self) -> None:
        if self.peer is None:
            if time.monotonic() >= self._retry_at and not (self._refusal or self.order == "leave"):
                self._restart()
        elif self.peer.has_ended():
            peer, end = self.peer, self.close()
            self._follow(peer)
            self.known.pop("status", None)
            if end and (end.exit_code in FINAL_EXIT_CODES or (end.exit_code == TIMED_OUT and not self._has_begun)):
                self._refusal = end
            if self._refusal or self.order == "leave":
                return
            if time.monotonic() > self._retry_at + LONGEST_RETRY_SECONDS:
                self._retry_seconds = FIRST_RETRY_SECONDS
            self._back_off()
            warn(f"The peer process ended at step {self.step} ({end}); training goes on, and will rejoin")
        else:
            self._follow(self.peer)

    def _restart(self) -> None:
        if not self._parameters.are_finite():
            self._refusal = MurmurError(f"The model holds NaN or infinity at step {self.step}", VALUES_INVALID)
            return
        self._parameters.renew_copies(everything=True)
        trainer = {**self._hello["trainer"], "progress": {"step": self.step, "tokens": self._tokens}}
        alone = None if "invitation" in self._hello else 1  # a joiner waits for nobody by default
        options = {**self._options, "wait_for": alone, "start_over": None} if self._has_begun else self._options
        try:
            self.peer = Peer(options, {**self._hello, "trainer": trainer}, self._requests, quiet=self._quiet)
        except OSError as error:
            self._back_off()
            warn(f"The peer process could not be restarted: {error}")
        self._model = self._wanted = 0
        for message in self._declared.values():
            self.send(message)

    def _back_off(self) -> None:
        self._retry_at = time.monotonic() + self._retry_seconds
        self._retry_seconds = min(2 * self._retry_seconds, LONGEST_RETRY_SECONDS)
