"""What a training loop calls."""

import atexit
import math
import os
import secrets
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, SupportsFloat, SupportsInt, TypedDict

import torch
from torch import nn
from typing_extensions import Self, Unpack

from ._errors import MurmurError, RunEnded, warn
from ._evaluation import Evaluation, checked, reply_of
from ._gradients import Gradients
from ._model import announcement, meanings, model_entries, unwrap, vector_entries
from ._moments import Key, Moments
from ._optimizer import Optimizers, WatchedOptimizer
from ._parameters import Parameters
from ._peer import Peer
from ._requests import Requests
from ._result import Result, result_of
from ._roles import Role, Roles
from ._session import Session
from ._sharding import sharded_modules
from ._site import Site
from ._site_state import SiteState
from ._termination import exit_on_sigterm
from ._vitals import Vitals

LINGER_SECONDS = 600

# With the directories that they were given.
_open: dict["Swarm", Path] = {}


class Options(TypedDict, total=False):
    """Keyword arguments of `start` and `join`. `murmur bridge --help` explains those without a description."""

    directory: str | os.PathLike[str] | None
    """Holds identity, records and checkpoints; the same one resumes. Default: a new one below runs/."""
    evaluate: Callable[[], Evaluation] | None
    """Returns the validation loss, or {"loss": ..., "count": ..., "accuracy": ...} with metrics of your choice.

    They go into the run's report, and the loss protects against a poisoned final mean.
    """
    total_steps: int | None
    """Optimizer steps of the whole loop. With it, sites keep pace with each other and share optimizer moments."""
    examples: int | None
    """This site's training examples, for a run that weighs sites by them."""
    skip_steps: bool
    """True if the loop starts at `swarm.steps`. A late site then skips what is over, instead of making all steps."""
    step: int | None
    """For a loop that has restored a checkpoint of its own: the peer's checkpoint is then not loaded."""
    local: str | Sequence[str]
    """Patterns such as "head.*": these tensors never leave the site, and are saved in `directory`."""
    roles: Mapping[str, Role]
    """Patterns of tensors that are "trained", "statistic", "constant" or "local", where the default is wrong."""
    labels: Iterable[object] | None
    """What the outputs mean, in order; a site with others is refused. Default: the config's `id2label`."""
    features: Iterable[object] | None
    """The same for the inputs, such as a table's columns."""
    share_loss: bool
    """False keeps losses from the peer, and so from partners and records. Default: True, except under Opacus."""
    share_metrics: bool
    """False keeps losses and metrics from other sites, but records and reports them here."""
    tensorboard: str | os.PathLike[str] | None
    quiet: bool
    """Prints only warnings."""
    name: str
    wait_for: int
    wait_timeout: str
    health: str | int
    linger: float
    final_mean: bool
    moments: str
    listen: str | Sequence[str] | None
    announce: str | Sequence[str] | None
    bootstrap: str | Sequence[str] | None
    mdns: bool
    relay: bool
    region: str
    dashboard: bool | int
    dashboard_host: str


class Swarm:
    """This site's place in a run. `start` and `join` return one; use it in a `with` block, or call `close`."""

    def __init__(
        self, model: nn.Module, optimizer: Optimizers | None, run: Mapping[str, object], options: Options
    ) -> None:
        plan = _plan(options)
        self._model = unwrap(model)
        self._sharded = sharded_modules(self._model)
        self._reshard()
        entries = model_entries(self._model, Roles(options.pop("local", ()), options.pop("roles", None)))
        declared = meanings(self._model, entries, options.pop("labels", None), options.pop("features", None))
        self._site = Site(entries[0].get().device)
        directory = self._site.share(Path(options.get("directory") or _new_directory()).expanduser().absolute())
        self._origin = os.getpid(), threading.get_ident(), "invitation" in run
        self._trained = {id(entry.get()) for entry in entries if entry.role == "trained"}
        self._replace_earlier(directory)
        self._parameters = Parameters(vector_entries(entries), directory)
        self._state = SiteState(entries, self._site)
        with_role = {entry.name for entry in entries}
        self._frozen = {
            name: value
            for name, value in self._model.named_parameters()
            if not (value.requires_grad or name in with_role)
        }
        self._optimizer = watched = None if optimizer is None else WatchedOptimizer(optimizer, self._model, self._site)
        self._moments = Moments(self._parameters, lambda: watched.optimizers if watched else [], directory)
        if watched and watched.partitioned and not self._sharded:
            self._moments.ranks = watched.owners([piece.entry.get() for piece in self._parameters.pieces])
        self._gradients = Gradients(self._parameters, self._site)
        self._requests = Requests(self._parameters, self._moments, self._gradients)
        self._shares_loss = options.pop("share_loss", not (self._optimizer and self._optimizer.is_private))
        self._evaluate = options.pop("evaluate", None)
        if self._evaluate and not self._shares_loss:
            self._evaluate = None
            warn("This site withholds its losses, so `evaluate` is not called: pass share_loss=True to use it")
        self._vitals = Vitals(
            entries if self._site.is_leader else [],
            lambda: watched.optimizers if watched else [],
            private=bool(self._optimizer and self._optimizer.is_private),
        )
        self._checkpoints = 0
        self._stopping = threading.RLock()
        self._order: str | None = None
        self._session: Session | None = None
        self._known: dict[str, dict[str, Any]] = {}
        self._accumulated = _Batches()
        self._has_started = self._has_trained = self._is_closed = self._has_averaged = False
        self.steps = 0
        """Optimizer steps so far. A resumed peer begins at its own count; for a late one, see `skip_steps`."""
        step, quiet = options.pop("step", None), options.pop("quiet", False)
        self._has_invited = not quiet or "invitation" in run
        self._restore_sigterm = exit_on_sigterm()
        try:
            self._requests.connect()
            trainer = announcement(self._model, entries, self._site)
            is_new = not any(directory.glob("checkpoints/*.safetensors"))
            # A joiner at step 0 takes the swarm's parameters in any case.
            has_own_state = bool(step) or (step == 0 and "invitation" not in run)
            if self._site.is_leader:
                trainer |= {"evaluates": self._evaluate is not None, "rounded": self._parameters.rounded()}
                trainer |= {**declared, "fixed": self._state.describe(), "plan": plan, "moments": True}
                trainer |= {"evaluatesFirst": True, "gradients": watched is not None}
                if step or (has_own_state and not is_new):
                    trainer["progress"] = {"step": step, "tokens": 0}
                flags = {"linger": LINGER_SECONDS, **options, "directory": directory}
                self._session = Session(flags, {**run, "trainer": trainer}, self._requests, quiet=quiet)
            self._wait(Session.has_joined)
            fixed = self._site.share(self._session.fixed if self._session else {})
            self._state.copy_constants(fixed, has_trained=has_own_state)
            if not has_own_state:
                # A run with changed settings continues in a new directory.
                for place in dict.fromkeys([directory, self.directory]):
                    self._state.resume(place)
            self._state.begin(is_new=is_new)
            if self._optimizer and not has_own_state:
                self._optimizer.resume(self.directory, self.steps)
        except BaseException:
            self._release()
            raise
        atexit.register(self._stop)
        _open[self] = directory
        if watched and self._known["ready"].get("gradients"):
            watched.average = self._average
        if watched and self._site.share(bool(options.get("wait_for"))):
            watched.before_step = self._hold
        self._has_started = True
        self._reported_at = self._returned_at = time.perf_counter()

    @property
    def invitation(self) -> str:
        """The text that lets others join. Keep it as secret as the model."""
        if invitation := self._known["listening"]["invitation"]:
            self._has_invited = True
            return str(invitation)
        raise MurmurError("This peer cannot invite others: its own invitation is for it alone")

    @property
    def directory(self) -> Path:
        """For `murmur status` and `murmur dashboard`."""
        return Path(self._known["listening"]["directory"])

    @property
    def peers(self) -> int:
        """Live peers as of the last step, this one included."""
        return int(self._known.get("status", {}).get("peers", 1))

    @property
    def exchanges(self) -> int:
        """Successful exchanges since the peer process started, as of the last step."""
        return int(self._known.get("status", {}).get("exchanges", 0))

    @property
    def progress(self) -> float:
        """The share of the run that is over, a few seconds ago. With `time` or early stopping, loop until it is 1."""
        return 1.0 if self._order else float(self._known.get("status", {}).get("done", 0))

    @property
    def result(self) -> Result | None:
        """The model's hash, who shares it and who is missing from it. None until the run has ended in order."""
        return result_of(self._known["result"]) if "result" in self._known else None

    @property
    def report(self) -> dict[str, Any] | None:
        """Each site's scores before and after, as `murmur report --json` without curves. None until the end."""
        report = self._known.get("report")
        keys = "model", "stoppedAt", "stoppedBy", "sites", "omitted"
        return report and {key: report[key] for key in keys if key in report}

    def step(self, loss: SupportsFloat, tokens: SupportsInt = 0) -> None:
        """Reports a batch of `tokens` tokens or images, and adds what partners have sent to the model.

        A call without an optimizer step since the last one is gradient accumulation, and is only counted.
        """
        if self._is_closed:
            raise MurmurError("The swarm is closed: call step() inside the `with` block")
        self._accumulated.add(float(loss.detach() if isinstance(loss, torch.Tensor) else loss), int(tokens))
        if self._optimizer and not self._optimizer.take_step():
            return
        if self._optimizer and self._optimizer.average and not self._has_averaged:
            warn("all-reduce cannot average this step, which did not call optimizer.step(), as in a CUDA graph")
        self._has_averaged = False
        step_seconds = time.perf_counter() - self._returned_at
        if not self._has_trained:
            self._wait(Session.may_begin)
            self._has_trained = True
            if self._optimizer:
                self._optimizer.before_step = None
            self._reported_at = time.perf_counter() - step_seconds
        self._report(step_seconds)
        self._wait(Session.may_continue)
        if self._order:
            (self.close if self._order == "end" else self.leave)()
            raise RunEnded
        self._warn_of_unfrozen()
        self._follow_checkpoints()
        self._returned_at = time.perf_counter()

    def close(self) -> None:
        """Waits for the other peers, sets the model to the mean of all, writes a checkpoint and leaves."""
        if self._is_closed:
            return
        try:
            if self._session:
                self._session.leave(final_mean=self._has_trained)
            self._wait(Session.has_left)
        finally:
            self._stop()

    def leave(self) -> None:
        """Leaves the run for good, with a checkpoint and without the final mean. The other sites stop waiting."""
        if self._is_closed:
            return
        try:
            self._wait(Session.may_leave)
            self._parameters.renew_copies(everything=True)
            if self._session and self._session.peer and self._order != "leave":
                self._session.peer.send({"type": "leave"})
            self._wait(Session.has_left)
        finally:
            self._stop()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> bool | None:
        if kind is None:
            self.close()
        else:
            self._stop()
        return kind is RunEnded and self._order is not None

    def _replace_earlier(self, directory: Path) -> None:
        """A notebook's cell that is run again finds the swarm of its first run still open."""
        for earlier, place in list(_open.items()):
            if earlier._origin == self._origin and (place == directory or earlier._trained == self._trained):
                earlier._stop()
                warn(f"An earlier swarm with this model or directory was still open, and has been stopped: {place}")

    def _hold(self) -> None:
        """Awaits the quorum before the first update, so that joiners with the same weights need not fetch them.

        Nobody can come while the invitation is unknown. The model is not touched, as a backward pass may still need it.
        """
        session, began = self._session, time.perf_counter()
        while self._site.share(session is not None and self._has_invited and not session.may_update()):
            if session:
                session.wait_for_news()
        self._returned_at += time.perf_counter() - began

    def _average(self, updated: set[nn.Parameter], scale: float) -> None:
        """Under `all-reduce`, inside the optimizer's step. If the round fails, the site keeps its own gradient."""
        self._has_averaged = True
        session, began = self._session, time.perf_counter()
        if not self._has_trained and self._site.share(self._has_invited):
            self._wait(Session.may_begin)
        self._gradients.stage(updated, scale)
        self._site.sum(0)  # the peer may read only when all ranks have staged theirs
        if session and session.offer_gradient():
            while not session.has_averaged():
                session.wait_for_news()
        self._site.sum(0)
        self._returned_at += time.perf_counter() - began
        self._gradients.commit(scale)

    def _reshard(self) -> None:
        """After a forward pass alone, FSDP keeps gathered copies, which hide the shards and miss their changes."""
        for module in self._sharded:
            module.reshard()

    def _report(self, step_seconds: float) -> None:
        own, self._accumulated = self._accumulated, _Batches()
        losses, batches, tokens = self._site.sum(own.losses, own.count, own.tokens)
        now = time.perf_counter()
        measurements = {
            "loss": losses / batches if self._shares_loss else math.nan,
            "learningRate": self._optimizer.learning_rate if self._optimizer else math.nan,
            "readings": self._vitals.take(self.steps + 1),
            "stepMs": 1000 * step_seconds,
            "wallMs": 1000 * (now - self._reported_at),
        }
        self._reported_at = now
        if self._session:
            self._session.report(int(tokens), measurements)
        self.steps += 1

    def _wait(self, condition: Callable[[Session], bool]) -> None:
        with self._vitals.ignoring():
            self._take_turns(condition)

    def _take_turns(self, condition: Callable[[Session], bool]) -> None:
        """Does on all ranks what only the loop's thread may do, at least once, until the leader's condition holds."""
        session = self._session
        while True:
            turn = self._site.share(self._lead(session, condition) if session else None)
            if isinstance(turn, MurmurError):
                raise turn
            assert turn
            self.steps, self._known, self._order = turn.steps, turn.known, turn.order
            self._spread(turn)
            if turn.evaluation is not None:
                reply = reply_of(self._validate(), self._site)
                self._reshard()
                if session and session.peer:
                    session.peer.send({"type": "reply", "id": turn.evaluation, **reply})
            if turn.is_last:
                if self._optimizer:
                    self._optimizer.settle()
                return
            if session:
                session.wait_for_news()

    def _spread(self, turn: "_Turn") -> None:
        """Each rank commits what it alone holds, and gets the rest from the leader."""
        self._reshard()
        if self._site.size == 1:
            return
        if not self._site.is_leader:
            self._parameters.commit()
            self._moments.commit()
            self._parameters.renew_copies(everything=True)
        pieces = self._parameters.pieces
        for index in turn.changed:
            self._site.share_tensor(pieces[index].tensor())
        for key in turn.mixed:
            if self._optimizer and pieces[key[0]].entry.get() not in self._optimizer.partitioned:
                self._site.share_tensor(self._moments.tensor(key))

    def _lead(self, session: Session, condition: Callable[[Session], bool]) -> "_Turn | MurmurError":
        # The commit comes last, so that it has all that the peer sent before it let the loop go on or evaluate.
        try:
            is_last = condition(session)
        except MurmurError as error:
            return error
        evaluation = None
        # A request that came together with "ready" waits until start() has returned.
        if session.peer and session.peer.evaluations and not (is_last and condition is Session.has_joined):
            evaluation = session.peer.evaluations.popleft()
        changed, mixed = self._parameters.commit(), self._moments.commit()
        return _Turn(is_last, evaluation, changed, mixed, session.step, session.known, session.order)

    def _validate(self) -> dict[str, float]:
        assert self._evaluate
        modes = {module: module.training for module in self._model.modules()}
        try:
            # Iterating over a DataLoader draws a seed, which would change the order of the training data.
            with torch.no_grad(), torch.random.fork_rng(devices=[]):
                self._model.eval()
                return checked(self._evaluate())
        except Exception:
            if self._has_started:
                raise
            return {}  # it may need what the script defines after start(); a real fault recurs at the first step
        finally:
            for module, mode in modes.items():
                module.training = mode

    def _follow_checkpoints(self) -> None:
        written = self._known.get("status", {}).get("checkpoints", 0)
        if written != self._checkpoints:
            self._checkpoints = written
            self._state.save(self.directory)

    def _warn_of_unfrozen(self) -> None:
        if name := next((name for name, value in self._frozen.items() if value.requires_grad), None):
            self._frozen = {}
            warn(f"{name} was frozen when this peer joined, so it is not averaged: start a new run to train it")

    def _stop(self) -> None:
        """Leaves with a checkpoint. Makes no collective call, because other ranks may have failed."""
        with self._stopping:  # a collected callback may be stopping it in another thread
            if not self._is_closed:
                self._is_closed = True
                self._save_and_release()

    def _save_and_release(self) -> None:
        try:
            self._requests.leave()
            if self._session:
                self._session.leave(final_mean=False)
                while not self._session.has_left():
                    self._session.wait_for_news()
                self._requests.close()  # so that all ranks save at once
            self._state.save(self.directory)
            if self._optimizer and self._has_trained:
                self._optimizer.save(self.directory, self._session.step if self._session else self.steps)
        finally:
            self._release()

    def _release(self) -> None:
        self._is_closed = True
        atexit.unregister(self._stop)
        _open.pop(self, None)
        self._restore_sigterm()
        self._vitals.close()
        if self._optimizer:
            self._optimizer.close()
        if self._session:
            self._session.close()
        self._requests.close()


@dataclass
class _Batches:
    losses: float = 0.0
    tokens: int = 0
    count: int = 0

    def add(self, loss: float, tokens: int) -> None:
        if tokens < 0:
            raise ValueError(f"Expected at least 0 tokens, got {tokens}")
        self.losses, self.tokens, self.count = self.losses + loss, self.tokens + tokens, self.count + 1


@dataclass(frozen=True)
class _Turn:
    """What the leader tells the other ranks."""

    is_last: bool
    evaluation: int | None
    changed: list[int]
    mixed: list[Key]
    steps: int
    known: dict[str, dict[str, Any]]
    order: str | None


def start(
    model: nn.Module,
    optimizer: Optimizers | None,
    *,
    settings: Mapping[str, object] | None = None,
    **options: Unpack[Options],
) -> Swarm:
    """Starts a run from this model's parameters. `settings` are keys of run.yaml, such as `averaging.algorithm`."""
    return Swarm(model, optimizer, {"settings": dict(settings or {})}, options)


def join(model: nn.Module, optimizer: Optimizers | None, invitation: str, **options: Unpack[Options]) -> Swarm:
    """Joins a run. On return, the model holds the swarm's parameters."""
    if not isinstance(invitation, str):
        raise MurmurError(f"Expected an invitation as text, got {type(invitation).__name__}")
    return Swarm(model, optimizer, {"invitation": invitation}, options)


def describe(invitation: str) -> dict[str, Any]:
    """The specification of a run (docs/run-specification.md), without joining it."""
    peer = Peer({}, {"invitation": invitation}, None, quiet=True)
    try:
        while not peer.has_ended():
            time.sleep(0.05)
    finally:
        end = peer.close()
    if "specification" not in peer.latest:
        raise end
    return dict(peer.latest["specification"]["specification"])


def _plan(options: Options) -> dict[str, int]:
    plan: dict[str, int] = {"skips": bool(options.pop("skip_steps", False))}
    for name, count in ("total_steps", options.pop("total_steps", None)), ("examples", options.pop("examples", None)):
        if count is None:
            continue
        if not hasattr(count, "__float__") or not 1 <= count < 2**53 or count != int(count):
            raise MurmurError(f"Expected {name} to be a whole number of at least 1, got {count!r}")
        plan[name.removeprefix("total_")] = int(count)
    return plan


def _new_directory() -> str:
    return f"runs/pytorch-{time.strftime('%Y%m%d-%H%M%S')}-{secrets.token_hex(2)}"
