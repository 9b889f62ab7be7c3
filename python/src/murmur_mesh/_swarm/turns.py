"""What only the loop's thread may do for the peer, on all ranks at once: change the model, and evaluate it."""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any

from .._base.errors import MurmurError, warn
from .._bridge.membership import Session
from .._bridge.requests import StateRequest
from .._loop.evaluation import reply_of
from .._loop.optimizer_state import restart
from .._loop.termination import Preemption
from .._tensors.moments import Key
from .._tensors.sparse.work import Changed
from .training import Training

Condition = Callable[[Session], bool]

CANNOT_VALIDATE = (
    "The report lacks the trainer's validation, which failed ({}). Pass evaluate= instead, or evaluate=None"
)
OPTIMIZER_MISSED = (
    "This site's steps will differ from the others', as its optimizer keeps some moments in a form that cannot take "
    "theirs. Those start afresh"
)


@dataclass(frozen=True)
class _Turn:
    """What the leader tells the other ranks."""

    is_last: bool
    evaluation: int | None
    states: list[StateRequest]
    changed: list[int]
    mixed: list[Key]
    model: dict[str, Any] | None
    steps: int
    known: dict[str, dict[str, Any]]
    order: str | None


class Turns:
    """Ranks wait in many short collectives. In one long one, NCCL's watchdog would end the job."""

    def __init__(self, training: Training) -> None:
        self._training = training
        self.preemption: Preemption | None = None
        self.while_waiting: Callable[[], None] = lambda: None
        self.session: Session | None = None
        self.has_started = False
        self.has_new_optimizer = False
        """Whether the peer has replaced or reset the optimizer's state."""
        self.moves = 0
        """How often the peer has set the step of the running loop."""
        self.steps = 0
        self.known: dict[str, dict[str, Any]] = {}
        self.order: str | None = None
        self._checkpoints = 0  # that the peer has written
        self._saved_step: int | None = None

    @property
    def directory(self) -> Path:
        return Path(self.known["listening"]["directory"])

    def start(self) -> None:
        """The site has resumed its own state, which a rollback during the join may now replace."""
        self.has_started = True
        self._training.save(self.directory, None)  # after NaN, local tensors need an earlier state
        with self._training.changing():
            self._keep(self._training.site.share(self._state_requests()))

    def wait(self, condition: Condition) -> None:
        """Takes turns, at least one, until the leader's condition holds and the model is whole."""
        training, session = self._training, self.session
        with training.changing():
            while True:
                replacements = training.parameters.replacements
                turn = training.site.share(self._lead(session, condition) if session else None)
                if isinstance(turn, MurmurError):
                    raise turn
                assert turn
                self.steps, self.known, self.order = turn.steps, turn.known, turn.order
                self._spread(turn)
                self._keep(turn.states)
                self._notice_checkpoint()
                if turn.evaluation is not None:
                    self._evaluate(turn.evaluation)
                if turn.model:
                    self._follow(turn.model)
                elif not turn.is_last:
                    self._pause()
                # The peer may have begun to write another model after the leader decided. A step would spoil that.
                elif not training.site.sum(training.parameters.replacements - replacements)[0]:
                    break

    def poll(self, condition: Condition) -> None:
        """Waits without touching the model, which a backward pass may still need."""
        while not self._training.site.share(self.session is not None and condition(self.session)):
            self._pause()

    def commit_moments(self) -> None:
        """Just before an update, which would otherwise follow this site's own momentum for one more step."""
        mixed, site = self._training.moments.commit(), self._training.site
        if site.size > 1:
            self._spread_moments(site.share(mixed))

    def _pause(self) -> None:
        self.while_waiting()
        if self.preemption:
            self.preemption.exit_together()
        if self.session:
            self.session.wait_for_news()

    def _lead(self, session: Session, condition: Condition) -> _Turn | MurmurError:
        # Requests come first, so that the loop has heard of a `hold` or another model that was sent before them.
        states = self._state_requests()
        # The commit comes last, so that it has all that the peer sent before it let the loop go on or evaluate.
        try:
            is_last = condition(session)
        except MurmurError as error:
            return error
        model, evaluation = session.take_model(), None
        is_last = is_last and not session.awaits_model()
        # A request that came together with "ready" waits until start() has returned.
        if session.peer and session.peer.evaluations and not (is_last and condition is Session.has_joined):
            evaluation = session.peer.evaluations.popleft()
        if model:  # the optimizer follows it only at the end of this turn
            states = list(takewhile(lambda request: request.kind != "checkpoint", states))
        is_last = is_last and len(states) == len(self._state_requests())
        changed, mixed = self._commit(session, is_resting=not is_last)
        # A copy: news between two turns must not send the leader into a collective that the other ranks skip.
        known = dict(session.known)
        return _Turn(is_last, evaluation, states, changed, mixed, model, session.step, known, session.order)

    def _commit(self, session: Session, *, is_resting: bool) -> Changed:
        training = self._training
        # The calls are taken first, so that the commit has all that the peer sent ahead of them.
        calls = None if training.reloads.swaps else session.take_sparse(is_resting=is_resting)
        pieces, moments = training.parameters.commit(), training.moments.commit()
        moved = session.work_sparse(calls, moves=True) if calls else Changed([], [])
        training.requests.copies.serve()
        return Changed(sorted({*pieces, *moved.pieces}), [*dict.fromkeys([*moments, *moved.moments])])

    def _spread(self, turn: _Turn) -> None:
        """Each rank commits what it alone holds, and gets the rest from the leader."""
        training = self._training
        site, parameters, moments = training.site, training.parameters, training.moments
        training.reshard()
        if site.size == 1:
            return
        if not site.is_leader:
            parameters.commit()
            moments.commit()
            parameters.renew_copies(everything=True)
        for index in turn.changed:
            with parameters.moving(piece := parameters.pieces[index]):
                site.share_tensor(piece.tensor())
        self._spread_moments(turn.mixed)

    def _spread_moments(self, mixed: list[Key]) -> None:
        training, pieces = self._training, self._training.parameters.pieces
        for key in mixed:
            if training.optimizer and pieces[key[0]].entry.get() not in training.optimizer.partitioned:
                for tensor in training.moments.tensors(key):
                    training.site.share_tensor(tensor)

    def _state_requests(self) -> list[StateRequest]:
        return [request for request, _ in self._training.requests.states.copy()] if self.has_started else []

    def _keep(self, requests: list[StateRequest]) -> None:
        training = self._training
        for request in requests:
            match request.kind:
                case "load-state":
                    training.go_back(request.folder, self.directory)
                case "save-state":
                    training.save_beside(request.folder)
                case "checkpoint" if request.step != self._saved_step:  # the ending writes its step several times
                    training.save_for_checkpoint(self.directory, request.step)
                    self._saved_step = request.step
                case "rest":
                    training.parameters.renew_copies(everything=True)
            training.site.sum(0)  # the peer may move the folder only when all ranks have written
            if self.session:
                _, reply = training.requests.states.popleft()
                reply()

    def _notice_checkpoint(self) -> None:
        if self.has_started and (written := self.known.get("status", {}).get("checkpoints", 0)) != self._checkpoints:
            self._checkpoints = written
            self._training.pending.settle(self.directory, is_final=False)

    def _evaluate(self, request: int) -> None:
        training = self._training
        try:
            if training.reference and not self.has_started:  # the loss depends on it
                training.reference.follow(self.known["listening"])
            values = training.validate()
        except Exception as error:
            # A script that has not asked for this evaluation must not fail by it.
            if self.has_started and not training.own_validation:
                raise
            if self.has_started:
                warn(CANNOT_VALIDATE.format(error if isinstance(error, MurmurError) else f"{error!r:.200}"))
            values = {}  # it may need what the script defines after start(); a real fault recurs at the first step
        reply = reply_of(values, training.site)
        if self.session:
            if training.own_validation and training.own_validation.decision:
                self.session.declare(training.own_validation.decision)
            self.session.send({"type": "reply", "id": request, **reply})

    def _follow(self, model: dict[str, Any]) -> None:
        """The peer has written another model. Moments that came with it are committed in the next turn."""
        training, steps = self._training, model.get("momentSteps")
        self.moves += self.has_started and "step" in model
        self._saved_step = None
        if not (steps or model.get("reset")):
            return
        self.has_new_optimizer = True
        training.state.replace_diverged(self.directory)
        if training.site.sum(training.declared.has_diverged())[0]:
            training.declared.resume(self.directory)
        if training.optimizer:
            training.optimizer.reset(steps)
            missed = training.moments.out_of_reach() if steps else set()
            if sum(restart(each, missed) for each in training.optimizer.optimizers):
                warn(OPTIMIZER_MISSED)
        training.moments.is_held = False
