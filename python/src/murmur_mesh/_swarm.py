"""What a training loop calls."""

import atexit
import math
import os
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, SupportsFloat, SupportsInt, TypeVar

import torch
from torch import nn
from typing_extensions import Self, Unpack

from ._batches import Batches
from ._deprecated.overrun import Overrun
from ._deprecated.script import Script
from ._errors import MurmurError, RunEnded, warn
from ._frozen import keep_all_ranks
from ._optimizer import Optimizers
from ._options import Options as Options
from ._options import take_plan
from ._peer import Peer
from ._result import Result, result_of
from ._session import Session
from ._termination import Preemption, exit_on_sigterm
from ._training import Training
from ._turns import Condition, Turns

LINGER_SECONDS = 600
# The whole model is looked over in the first calls of `step`, and then after so many.
FIRST_CHECKS, CHECK_EVERY = 4, 32
# Share of its steps that a loop may have skipped, and still count as complete.
MOST_SKIPPED = 0.25
# Updates that a loop may miss at its start. GradScaler skips some, until it has found its scale.
MOST_IDLE = 128
MOST_ACCUMULATED = 4096
NEVER_STEPS = (
    "The loop does not train the model that it gave to the swarm: that has not changed in {} batches. "
    "Pass start or join the model and optimizer that the loop uses, and call optimizer.step() and then swarm.step()"
)
NOT_AVERAGED = "all-reduce cannot average this step, which did not call optimizer.step(), as in a CUDA graph"

T = TypeVar("T")

_open: list["Swarm"] = []


class Swarm:
    """This site's place in a run. `start` and `join` return one; use it in a `with` block, or call `close`."""

    def __init__(
        self, model: nn.Module, optimizer: Optimizers | None, run: Mapping[str, object], options: Options
    ) -> None:
        self._may_follow = options.get("skip_steps", True)
        self._plan = take_plan(options)
        self._training = training = Training(model, optimizer, options)
        self._site, self._optimizer = training.site, training.optimizer
        self._turns = Turns(training)
        self._origin = os.getpid(), threading.get_ident(), "invitation" in run
        self._checkpoints = self._calls = 0
        self._stopping = threading.RLock()
        self._session: Session | None = None
        self._overrun: Overrun | None = None
        self._script = Script(has_block=False)
        self._ends_itself = False
        self._moves = -1  # of the step, that the batches have followed
        self._accumulated = _Accumulated()
        self._steps_by_batches: Counter[int] = Counter()
        self._has_trained = self._is_closed = self._has_averaged = self._has_proposed = False
        self._was_finite = True
        self.steps = 0
        """Optimizer steps so far. A resumed peer begins at its own count; for a late one, see `skip_steps`."""
        self._has_invited = not options.get("quiet") or "invitation" in run
        self._awaits_quorum = self._site.share(bool(options.get("wait_for")))
        self._has_partners = "invitation" in run or (options.get("wait_for") or 0) > 1
        self._restore_sigterm = exit_on_sigterm()
        try:
            self._replace_earlier()
            self._connect(run, options)
        except BaseException:
            self._release()
            raise
        atexit.register(self._stop)
        _open.append(self)
        if watched := self._optimizer:
            watched.before_step = self._before_update
            watched.after_step = partial(training.reloads.note, "optimizer")
            watched.average = self._average if self._turns.known["ready"].get("gradients") else None
            if watched.partitioned and self._site.size > 1:
                self._turns.preemption = Preemption(self._site, self._stop)
        self._turns.start()
        self._reported_at = self._returned_at = time.perf_counter()

    @property
    def invitation(self) -> str:
        """The text that lets others join. Keep it as secret as the model."""
        if invitation := self._turns.known["listening"]["invitation"]:
            self._has_invited = True
            return str(invitation)
        raise MurmurError("This peer cannot invite others: its own invitation is for it alone")

    @property
    def directory(self) -> Path:
        """For `murmur status` and `murmur dashboard`."""
        return self._turns.directory

    @property
    def peers(self) -> int:
        """Live peers as of the last step, this one included."""
        return int(self._turns.known.get("status", {}).get("peers", 1))

    @property
    def exchanges(self) -> int:
        """Successful exchanges since the peer process started, as of the last step."""
        return int(self._turns.known.get("status", {}).get("exchanges", 0))

    @property
    def progress(self) -> float:
        """The share of the run that is over, a few seconds ago. With `time` or early stopping, loop until it is 1."""
        return 1.0 if self._turns.order else float(self._turns.known.get("status", {}).get("done", 0))

    @property
    def result(self) -> Result | None:
        """The model's hash, who shares it and who is missing from it. None until the run has ended in order."""
        return result_of(self._turns.known["result"]) if "result" in self._turns.known else None

    @property
    def report(self) -> dict[str, Any] | None:
        """Each site's scores before and after, as `murmur report --json` without curves. None until the end."""
        report = self._turns.known.get("report")
        keys = "model", "stoppedAt", "stoppedBy", "sites", "omitted"
        return report and {key: report[key] for key in keys if key in report}

    def batches(self, loader: Iterable[T]) -> Iterator[T]:
        """Repeats the loader until the run ends, and then sets the model to the common one, as `close` does.

        It follows resuming and rollback. Without `total_steps` or a deadline, it makes one pass.
        """
        self._notice_opacus()
        batches = self._training.batches_of(loader, self.directory if self.steps and not self._has_trained else None)
        repeats = "steps" in self._plan or "deadline" in self._turns.known["listening"]
        if self._is_closed and repeats and batches.passes > 1:
            warn("swarm.batches has already made all epochs of the run, so a loop over epochs around it does nothing")
        if self._may_follow and not self._ends_itself:
            self._tell({"type": "follow-steps"})
        self._ends_itself = True
        return self._follow(batches, repeats=repeats)

    def step(self, loss: SupportsFloat, tokens: SupportsInt = 0) -> None:
        """Reports a batch of `tokens` tokens or images, and adds what partners have sent to the model.

        A call without an optimizer step since the last one is gradient accumulation, and is only counted.
        """
        if self._overrun:
            self._training.reshard()
            self.steps += 1
            self._overrun.undo_step(self.steps / self._plan.get("steps", math.inf) / max(self._steps_by_batches))
            return
        if self._is_closed:
            raise MurmurError("The swarm is closed: call step() inside the `with` block, before its batches end")
        self._require_own_weights()
        if self._optimizer and self._optimizer.problem and not self._optimizer.average:
            raise self._optimizer.problem
        self._accumulated.add(float(loss.detach() if isinstance(loss, torch.Tensor) else loss), int(tokens))
        self._calls += 1
        if self._calls == 1 and not self._ends_itself:
            self._script.read()
        if self._calls <= FIRST_CHECKS or self._calls % CHECK_EVERY == 0:
            self._training.reshard()
            self._training.frozen.check()
        if self._optimizer and not self._optimizer.take_step():
            trains_another = self._optimizer.has_seen_another and not self._has_trained and self._calls >= MOST_IDLE
            if trains_another and all(each.grad is None for each in self._training.trained):
                raise MurmurError(NEVER_STEPS.format(self._calls))
            return
        if self._optimizer and self._optimizer.average and not self._has_averaged:
            if self._is_secure:
                self._release()  # without a checkpoint, which joiners would get
                raise MurmurError(f"{NOT_AVERAGED}. A secure run must not show it to others, so this site stops")
            warn(NOT_AVERAGED)
        self._has_averaged = False
        # A loop that looks at `progress` has had its chance to end by itself.
        is_overdue = self._is_over() and not self._ends_itself
        self._count_step()
        if is_overdue:
            self.close()
            self._overrun = Overrun(self._script, self._training.entries, self.directory, self._why_ended())
        elif (written := self._turns.known.get("status", {}).get("checkpoints", 0)) != self._checkpoints:
            self._checkpoints = written
            self._training.save(self.directory, self.steps if written > 1 else None)  # the first precedes all steps
        self._returned_at = time.perf_counter()

    def swapped(self) -> AbstractContextManager[None]:
        """A block in which the model holds other weights, such as an EMA, and gets its own back. Partners wait."""
        return self._training.reloads.swapped(for_good=False)

    def reloading(self) -> AbstractContextManager[None]:
        """A block that replaces the weights for good without `model.load_state_dict`, and counts as a call of that."""
        return self._training.reloads.swapped(for_good=True)

    def propose_stop(self) -> None:
        """Votes for stopping early. Train on until `progress` is 1, which it becomes when all sites have voted."""
        if self._is_closed or self._has_proposed:
            return
        self._has_proposed = True
        self._tell({"type": "propose-stop"})
        # The peer's answer would queue behind a read that is held.
        self._turns.poll(lambda session: self._training.reloads.holds_reads or session.has_proposed())
        self._turns.known = self._site.share(self._session.known if self._session else {})

    def close(self) -> None:
        """Waits for the other peers, sets the model to the mean of all, writes a checkpoint and leaves."""
        if self._turns.order == "leave":
            self.leave()
        self._stop_undoing()
        if self._is_closed:
            return
        self._require_own_weights()
        try:
            # A site that returns when the run is over makes no step, and must still get the common model.
            takes_part = self._has_trained or self._is_complete()
            if self._calls and not takes_part:
                raise MurmurError(NEVER_STEPS.format(self._calls))
            if self._has_trained:
                self._vet(has_reloaded=self._take_reload(), may_be_nan=True)
                self._count_skipped_steps()
            self._send_final_fingerprint()
            if self._session:
                self._session.leave(final_mean=takes_part)
            self._wait(Session.has_left)
            if self.result and self.result.final_mean:
                keep_all_ranks(self._training.model)
        finally:
            self._stop()

    def leave(self) -> None:
        """Leaves the run for good, with a checkpoint and without the final mean. The other sites stop waiting."""
        if self._is_closed:
            return
        self._require_own_weights()
        try:
            self._wait(Session.may_leave)
            self._training.parameters.renew_copies(everything=True)
            if self._session and self._turns.order != "leave":
                self._session.send({"type": "leave"})
            self._wait(Session.has_left)
        finally:
            self._stop()

    def __enter__(self) -> Self:
        self._script = Script(has_block=True)
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> bool | None:
        if kind is None:
            self.close()
        else:
            self._stop_undoing()
            self._stop()
        return kind is RunEnded and self._is_over()

    def _follow(self, batches: Batches[T], *, repeats: bool) -> Iterator[T]:
        idle = 0
        while not (self._is_closed or self._is_complete()):
            if self._moves != self._turns.moves:
                self._moves = self._turns.moves
                shifts = self._is_secure and repeats and (self._has_trained or not self._is_new)
                batches.seek(self.steps, shift=self._site.share(batches.draw_shift() if shifts else 0))
            for batch in batches.read(repeats=repeats):
                before = self.steps
                yield batch
                if self._is_closed or self._is_complete() or self._moves != self._turns.moves:
                    break
                if (idle := idle + 1 if self.steps == before else 0) > MOST_ACCUMULATED:  # the run would never end
                    raise MurmurError(NEVER_STEPS.format(idle))
            else:
                return
        self.close()

    @property
    def _is_secure(self) -> bool:
        return "secure" in self._turns.known["ready"]

    def _require_own_weights(self) -> None:
        if self._training.reloads.swaps:
            raise MurmurError("The model holds other weights: leave the block of swapped() or reloading() first")

    def _replace_earlier(self) -> None:
        """A notebook's cell that is run again finds the swarm of its first run still open."""
        for earlier in [each for each in _open if each._origin == self._origin]:
            place = earlier._training.directory
            if place == self._training.directory or earlier._training.trained == self._training.trained:
                earlier._stop()
                warn(f"An earlier swarm with this model or directory was still open, and has been stopped: {place}")

    def _connect(self, run: Mapping[str, object], options: Options) -> None:
        training, directory = self._training, self._training.directory
        step, quiet = options.pop("step", None), options.pop("quiet", False)
        if self._optimizer:
            training.frozen.warn_of_held(self._optimizer.updated)
        training.requests.connect()
        trainer = training.describe() | {"plan": self._plan | {"rewinds": run.get("rewinds", True)}}
        self._is_new = is_new = not any(directory.glob("checkpoints/*.safetensors"))
        # A joiner at step 0 takes the swarm's parameters in any case.
        has_own_state = bool(step) or (step == 0 and "invitation" not in run)
        if self._site.is_leader:
            if step or (has_own_state and not is_new):
                trainer["progress"] = {"step": step, "tokens": 0}
            flags = {"linger": LINGER_SECONDS, **options, "directory": directory}
            self._session = Session(flags, {**run, "trainer": trainer}, training.requests, quiet=quiet)
        self._turns.session = self._session
        if training.privacy.is_private:
            self._tell({"type": "private"})
        self._tell({"type": "fingerprint", "fingerprint": training.frozen.fingerprint(is_final=False)})
        self._wait(Session.has_joined)
        fixed = self._site.share(self._session.fixed if self._session else {})
        training.state.copy_constants(fixed, has_trained=has_own_state)
        if has_own_state:
            training.declared.begin_at(step or 0)
        else:
            # A run with changed settings continues in a new directory.
            for place in dict.fromkeys([directory, self.directory]):
                training.state.resume(place)
                training.declared.resume(place, schedules=self.steps > 0)
        training.state.begin(is_new=is_new)
        if self._optimizer and not (has_own_state or self._turns.has_new_optimizer):
            self._optimizer.resume(self.directory, self.steps)
        is_secret = training.privacy.is_private or self._is_secure
        self._untrained_fingerprint = training.frozen.fingerprint(is_final=True) if is_secret else None

    def _notice_opacus(self) -> None:
        if self._training.privacy.has_turned_private():
            self._tell({"type": "private"})
            self._untrained_fingerprint = self._training.frozen.fingerprint(is_final=True)

    def _before_update(self) -> None:
        began = time.perf_counter()
        if self._turns.preemption:
            self._turns.preemption.exit_together()
        self._notice_opacus()
        self._training.privacy.check_seed()
        if self._awaits_quorum and not self._has_trained:
            # Joiners with the same weights then need not fetch them. Nobody can come while the invitation is unknown.
            self._awaits_quorum = False
            self._turns.poll(lambda session: not self._has_invited or session.may_update())
        self._returned_at += time.perf_counter() - began
        self._training.reloads.is_found()  # a swap that was undone in place is no longer seen after the update

    def _average(self, updated: set[nn.Parameter], scale: float) -> None:
        """Under `all-reduce`, inside the optimizer's step. A failed round leaves the own gradient, unless secure."""
        self._has_averaged = True
        training, began = self._training, time.perf_counter()
        if self._is_secure and not self._site.share(self._session is not None and self._session.can_average()):
            self._wait(Session.may_sum)
        elif not self._has_trained and self._site.share(self._has_invited):
            self._wait(Session.may_begin)
        training.gradients.stage(updated, scale)
        self._site.sum(0)  # the peer may read only when all ranks have staged theirs
        is_offered = self._session is not None and self._session.offer_gradient()
        self._turns.poll(lambda session: not is_offered or session.has_averaged())
        self._returned_at += time.perf_counter() - began
        if self._is_secure:
            has_mean = bool(is_offered and self._session and self._session.has_mean())
            training.gradients.hide_own(has_mean=self._site.share(has_mean))
        training.gradients.commit(scale)

    def _count_step(self) -> None:
        training, step_seconds = self._training, time.perf_counter() - self._returned_at
        own, self._accumulated = self._accumulated, _Accumulated()
        self._steps_by_batches[own.count] += 1
        training.declared.count_step()
        if training.batches:
            training.batches.mark(self.steps + 1)
        has_reloaded, is_mid_run = self._take_reload(), self._has_trained
        if not self._has_trained:
            self._wait(Session.may_begin)
            self._has_trained = True
            self._reported_at = time.perf_counter() - step_seconds
        own_tokens = training.privacy.tokens(own.tokens)
        losses, batches, tokens, reloads = self._site.sum(own.losses, own.count, own_tokens, has_reloaded)
        # A loop that does not know its loss passes NaN at every step.
        was_finite, self._was_finite = self._was_finite, math.isfinite(losses)
        if reloads or (was_finite and not self._was_finite):
            self._vet(has_reloaded=has_reloaded, may_be_nan=not self._was_finite, is_mid_run=is_mid_run)
        self._has_partners |= self.peers > 1
        training.reloads.guards_reads = any(each in self._turns.known["ready"] for each in ("sparse", "pairwise"))
        now = time.perf_counter()
        measurements = {
            "loss": losses / batches if training.privacy.records_loss and batches else math.nan,
            "learningRate": self._optimizer.learning_rate if self._optimizer else math.nan,
            "readings": training.vitals.take(self.steps + 1),
            "stepMs": 1000 * step_seconds,
            "wallMs": 1000 * (now - self._reported_at),
        }
        self._reported_at = now
        if self._session:
            self._session.report(int(tokens), measurements)
        self._wait(Session.may_continue)
        training.declared.move_to(self.steps)

    def _count_skipped_steps(self) -> None:
        """GradScaler skips steps that overflow. Such a loop has seen all its batches, so it has not ended early."""
        ((batches, _),) = self._steps_by_batches.most_common(1)
        made = self._steps_by_batches.total()
        missing = self._plan.get("steps", 0) - self.steps
        if self.progress < 1 and missing <= min(self._calls // batches - made, MOST_SKIPPED * (made + missing)):
            for _ in range(missing):
                self._count_step()

    def _take_reload(self) -> bool:
        """Without partners, whatever the loop loads is the run's model."""
        return self._training.reloads.is_found() and self._has_partners and self._site.is_leader

    def _vet(self, *, has_reloaded: bool, may_be_nan: bool, is_mid_run: bool = False) -> None:
        """Exchanges weights that must not be shared for the common model."""
        cause = "nan" if may_be_nan and not self._training.is_finite() else None
        ready = self._turns.known["ready"] if has_reloaded else {}
        if "sparse" in ready or ("pairwise" in ready and is_mid_run):
            cause = cause or "reload"
        elif has_reloaded:
            warn(
                "The loop loaded other weights. They are averaged with the other sites', so that holds only if all "
                "sites do the same: `murmur rollback` returns them together"
            )
        if cause and self._session:
            self._session.discard(cause)
        if self._site.share(cause):
            self._wait(Session.may_continue)
            self._was_finite = True

    def _send_final_fingerprint(self) -> None:
        self._training.reshard()
        frozen, untrained = self._training.frozen, self._untrained_fingerprint
        fingerprint = frozen.fingerprint(is_final=True)
        if problem := frozen.problem():  # an error would now cost the script its model
            warn(problem)
        # What training has changed depends on the data, which a private or secure site shows to nobody.
        if problem or (untrained and untrained != fingerprint):
            fingerprint["values"] = []
        self._tell({"type": "fingerprint", "fingerprint": fingerprint})

    def _stop_undoing(self) -> None:
        if self._overrun:
            self._overrun.close()
        self._overrun = None

    def _is_complete(self) -> bool:
        return self.progress >= 1 or self.steps >= self._plan.get("steps", math.inf)

    def _is_over(self) -> bool:
        """A loop over a range misses that its step was moved, and would train on alone."""
        is_through = self._turns.moves > 0 and self.steps >= self._plan.get("steps", math.inf)
        return is_through or self._turns.order is not None

    def _why_ended(self) -> str:
        if self._turns.order is None:
            return "This site has skipped to the others' step, and the run is over"
        return "The organizer has ended the run" if self._turns.order == "end" else "This site has left the run"

    def _tell(self, message: dict[str, Any]) -> None:
        if self._session:
            self._session.declare(message)

    def _wait(self, condition: Condition) -> None:
        self._turns.wait(condition)
        self.steps = self._turns.steps

    def _stop(self) -> None:
        """Leaves with a checkpoint. Makes no collective call, because other ranks may have failed."""
        with self._stopping:  # a collected callback may be stopping it in another thread
            if not self._is_closed:
                self._is_closed = True
                self._save_and_release()

    def _save_and_release(self) -> None:
        requests = self._training.requests
        try:
            self._training.reloads.close()
            requests.leave()
            if self._session:
                self._session.leave(final_mean=False)
                while not self._session.has_left():
                    self._session.wait_for_news()
                requests.close()  # so that all ranks save at once
            step = self._session.step if self._session else self.steps
            self._training.save(self.directory, step if self._has_trained else None)
        finally:
            self._release()

    def _release(self) -> None:
        self._is_closed = True
        atexit.unregister(self._stop)
        if self in _open:
            _open.remove(self)
        self._training.unhook()
        if self._session:
            self._session.close()
        self._training.requests.close()
        if self._turns.preemption:
            self._turns.preemption.close()
        self._restore_sigterm()


@dataclass
class _Accumulated:
    losses: float = 0.0
    tokens: int = 0
    count: int = 0

    def add(self, loss: float, tokens: int) -> None:
        if tokens < 0:
            raise ValueError(f"Expected at least 0 tokens, got {tokens}")
        self.losses, self.tokens, self.count = self.losses + loss, self.tokens + tokens, self.count + 1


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
