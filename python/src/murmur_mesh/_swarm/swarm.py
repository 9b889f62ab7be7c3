"""What a training loop calls."""

import math
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, SupportsFloat, SupportsInt, TypeVar

import torch
from torch import nn
from typing_extensions import Self, Unpack

from .._base.errors import MODEL_MISMATCH, AnswerNeeded, MurmurError, RunEnded, warn
from .._base.experiment import is_in_experiment, record_start
from .._base.result import Result, result_of
from .._bridge.membership import Session
from .._bridge.peer_process import Peer
from .._loop.batches import Batches
from .._loop.optimizer import Optimizers
from .._loop.options import Options as Options
from .._loop.options import take_plan
from .._loop.termination import Preemption
from .._model.frozen import keep_all_ranks
from .._storage.script_runs import ScriptRun
from .._tensors.transfer import number
from .agreement import Agreement
from .run_connection import Connection
from .steps import Steps
from .training import Framework, Training
from .turns import Turns

# The whole model is looked over in the first calls of `step`, and then after so many.
FIRST_CHECKS, CHECK_EVERY = 4, 32
# Batches that a loop may report before its first update, while it steps another model's optimizer.
MOST_IDLE = 128
MOST_ACCUMULATED = 4096
NEVER_STEPS = (
    "The loop does not train the model that it gave to the swarm: that has not changed in {} batches. "
    "Pass start or join the model and optimizer that the loop uses, and call optimizer.step() and then swarm.step(), "
    "the latter also for a batch that the loop skips"
)
ENDS_EARLY = (
    "The batches ended at step {} of total_steps={}. An iterator such as enumerate(loader) is read only once: pass "
    "swarm.batches the loader itself, or `lambda epoch: enumerate(loader)`"
)
OUTLASTS_RUN = (
    "{}, so RunEnded skips the rest of the `with` block, or ends a script without one. The model is saved in {}. "
    "A loop over swarm.batches(loader) ends with the run"
)
# The steps by which a loop may outlast the run, as a share of `total_steps`, which is often a little off.
OVERRUN = {"share": 0.05, "least": 10, "most": 100}

T = TypeVar("T")


class Swarm:
    """This site's place in a run. `start` and `join` return one; use it in a `with` block, or call `close`."""

    def __init__(
        self,
        model: nn.Module,
        optimizer: Optimizers | None,
        run: Mapping[str, object],
        options: Options,
        framework: Framework | None = None,
    ) -> None:
        self._may_follow = options.get("skip_steps", True)
        self._plan = take_plan(options)
        own_steps = options.pop("own_steps", False)
        self._script = script = ScriptRun(model, optimizer, run, self._plan, options)
        try:
            choose = partial(script.choose, options)
            self._training = training = Training(model, optimizer, options, choose, framework)
        except BaseException:
            script.close()
            raise
        options.pop("resume", None)
        self._site, self._optimizer = training.site, training.optimizer
        self._turns = Turns(training)
        self._ends_itself = self._has_proposed = False
        self._overrun = 0  # steps in a row that the loop has made after the run's end, while other sites wait
        self._moves = -1  # of the step, that the batches have followed
        is_joining, wait_for = "invitation" in run, options.get("wait_for")
        wait_for = wait_for or (1 if is_joining else 2)
        company = {
            "has_invited": is_joining or not options.get("quiet"),
            "awaits_quorum": self._site.share(wait_for > 1),
            "has_partners": is_joining or wait_for > 1,
        }
        self._connection = Connection(training, self._turns, self._plan, run, options, script)
        self._agreement = Agreement(training, self._turns, self._connection, self._plan, own_steps=own_steps)
        self._steps = Steps(training, self._turns, self._connection, **company)
        if self._optimizer and self._optimizer.partitioned and self._site.size > 1:
            self._turns.preemption = Preemption(self._site, self._connection.stop)
        self._turns.start()
        if is_in_experiment():
            if self._site.is_leader:
                record_start(self.directory, training.trained, self._plan.get("examples"))
            if not is_joining:  # The other sites must fetch the model before its first update.
                self._turns.poll(Session.may_update)
        self._steps.start_timing()

    @property
    def steps(self) -> int:
        """Optimizer steps so far. A resumed loop must go on from here; for a late one, see `skip_steps`."""
        return self._connection.steps

    @property
    def invitation(self) -> str:
        """The text that lets others join. Keep it as secret as the model."""
        if invitation := self._turns.known["listening"]["invitation"]:
            self._steps.has_invited = True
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

    def batches(self, loader: Iterable[T] | Callable[[int], Iterable[T]]) -> Iterator[T]:
        """Repeats the loader until the run ends, and then sets the model to the common one, as `close` does.

        It makes the largest site's number of steps, and slows the schedulers in `state` down to end with them. It
        refuses a data set with other classes than the run's, and follows resuming and rollback.
        Without `total_steps` or a deadline, it makes one pass.
        `lambda epoch: loader` makes each epoch's loader anew, as `enumerate`, `zip` and generators need.
        """
        self._connection.notice_opacus()
        batches = self._training.batches_of(
            loader, self.directory if self.steps and not self._connection.has_trained else None
        )
        repeats = "steps" in self._plan or "deadline" in self._turns.known["listening"]
        if self._connection.is_closed and repeats and batches.passes > 1:
            warn("swarm.batches has already made all epochs of the run, so a loop over epochs around it does nothing")
        if self._may_follow and not self._ends_itself:
            self._connection.tell({"type": "follow-steps"})
        if not self._connection.is_closed:
            can_repeat = not isinstance(loader, Iterator)
            self._lead_loop(batches.first, can_repeat=can_repeat, has_schedule=self._training.declared.has_schedule)
        return self._follow(batches, repeats=repeats)

    def clip_grad_norm_(
        self, parameters: torch.Tensor | Iterable[torch.Tensor], max_norm: float, norm_type: float = 2.0
    ) -> torch.Tensor:
        """Replaces `torch.nn.utils.clip_grad_norm_`, with which the other sites outvote one whose data differs.

        Under `all-reduce`, the optimizer's step clips the sum. Elsewhere, all sites scale their gradients alike.
        Returns the norm of this site's own gradient.
        """
        tensors = [parameters] if isinstance(parameters, torch.Tensor) else list(parameters)
        if self._connection.is_closed or max_norm == math.inf:
            return nn.utils.clip_grad_norm_(tensors, max_norm, norm_type)
        return self._steps.clip(tensors, float(max_norm), float(norm_type))

    def step(self, loss: SupportsFloat, tokens: SupportsInt = 0) -> None:
        """Reports a batch of `tokens` tokens or images, and adds what partners have sent to the model.

        Pass the loss as a tensor: `loss.item()` would make the loop wait for its GPU.
        A call without an optimizer step since the last one is gradient accumulation, and is only counted.
        An update that was due and skipped, as after an overflow, counts as a step.
        A loop that goes on after the run is over gets `RunEnded`.
        """
        if self._connection.is_closed:
            raise MurmurError("The swarm is closed: call step() inside the `with` block, before its batches end")
        self._require_own_weights()
        if self._optimizer and self._optimizer.problem and not self._optimizer.average:
            raise self._optimizer.problem
        self._steps.add_batch(number(loss), int(tokens))
        self._training.frozen.notice_masks()
        if self._steps.calls <= FIRST_CHECKS or self._steps.calls % CHECK_EVERY == 0:
            self._training.reshard()
            self._training.frozen.check()
        if self._optimizer and not self._steps.is_complete():
            trains_another = (
                self._optimizer.has_seen_another and not self._connection.has_trained and self._steps.calls >= MOST_IDLE
            )
            if trains_another and all(each.grad is None for each in self._training.trained):
                raise MurmurError(NEVER_STEPS.format(self._steps.calls))
            return
        self._steps.check_averaged()
        # A loop that looks at `progress` has had its chance to end by itself.
        is_overdue = self._is_over() and not self._ends_itself
        self._overrun = self._overrun + 1 if self._is_complete() and self.peers > 1 else 0
        self._steps.count_step()
        with self._awaiting_mended_script():
            self._agreement.after_step()
        if is_overdue:
            self.close()
            warn(OUTLASTS_RUN.format(self._why_ended(), self.directory))
            raise RunEnded
        self._steps.start_timing()

    def swapped(self) -> AbstractContextManager[None]:
        """A block in which the model holds other weights, such as an EMA, and gets its own back. Partners wait."""
        return self._training.reloads.swapped(for_good=False)

    def reloading(self) -> AbstractContextManager[None]:
        """A block that replaces the weights for good without `model.load_state_dict`, and counts as a call of that."""
        return self._training.reloads.swapped(for_good=True)

    def propose_stop(self) -> None:
        """Votes for stopping early. Train on until `progress` is 1, which it becomes when all sites have voted."""
        if self._connection.is_closed or self._has_proposed:
            return
        self._has_proposed = True
        self._connection.tell({"type": "propose-stop"})
        # The peer's answer would queue behind a read that is held.
        self._turns.poll(lambda session: self._training.reloads.holds_reads or session.has_proposed())
        self._turns.known = dict(self._site.share(self._connection.session.known if self._connection.session else {}))

    def close(self) -> None:
        """Waits for the other peers, sets the model to the mean of all, writes a checkpoint and leaves.

        If the sites agree that an earlier model was better, the model becomes that one. Raises `SiteMissing` after all
        this, if the run has lost a site.
        """
        if self._turns.order == "leave":
            self.leave()
        if self._connection.is_closed:
            return
        self._require_own_weights()
        try:
            # A site that returns when the run is over makes no step, and must still get the common model.
            takes_part = self._connection.has_trained or self._is_complete()
            if self._steps.calls and not takes_part:
                raise MurmurError(NEVER_STEPS.format(self._steps.calls))
            if self._connection.has_trained:
                self._steps.vet_final_weights()
            self._connection.send_final_fingerprint()
            if self._connection.session:
                self._connection.session.leave(final_mean=takes_part)
            self._connection.wait(Session.has_left)
            if self.result and self.result.final_mean:
                keep_all_ranks(self._training.model)
            if self.result and self.result.not_shared_with:
                self._training.frozen.name_unsaved()
            if self.result:
                self._script.finish()
                self._connection.stop_with_best()
        finally:
            self._connection.stop()
        self._connection.require_saved(self.directory)
        if missing := self._site.share(self._connection.session and self._connection.session.missing):
            raise missing

    def leave(self) -> None:
        """Leaves the run for good, with a checkpoint and without the final mean. The other sites stop waiting."""
        if self._connection.is_closed:
            return
        self._require_own_weights()
        try:
            self._connection.wait(Session.may_leave)
            self._training.parameters.renew_copies(everything=True)
            if self._connection.session and self._turns.order != "leave":
                self._connection.session.send({"type": "leave"})
            self._connection.wait(Session.has_left)
            self._script.finish()
        finally:
            self._connection.stop()
        self._connection.require_saved(self.directory)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> bool | None:
        if kind is None:
            self.close()
        else:
            self._connection.stop()
        return kind is RunEnded and self._is_over()

    def _lead_loop(self, loader: object, *, can_repeat: bool, has_schedule: bool = False) -> None:
        """Called by whatever makes the loop begin at `steps` and end with the run, so that it can be resumed."""
        self._ends_itself = True
        # The accountant of a resumed script would not know of the privacy that is spent.
        self._script.note(resumes=not self._training.privacy.is_private)
        self._agreement.offer_more_steps(can_repeat=can_repeat, has_schedule=has_schedule)
        with self._awaiting_mended_script():
            self._agreement.declare_classes(loader)
        self._agreement.await_longer_plan()

    @contextmanager
    def _awaiting_mended_script(self) -> Iterator[None]:
        """The other sites wait for a refused one, so its next start must find this directory, even after an edit."""
        try:
            yield
        except MurmurError as error:
            if isinstance(error, AnswerNeeded) or error.exit_code == MODEL_MISMATCH:
                self._script.note(isRefused=True)
                self._connection.stop()
            raise

    def _follow(self, batches: Batches[T], *, repeats: bool) -> Iterator[T]:
        idle, connection, reader = 0, self._connection, batches.read(repeats=repeats)
        while not (connection.is_closed or self._is_complete()):
            if self._moves != self._turns.moves:
                self._moves = self._turns.moves
                shifts = repeats and connection.may_repeat_sums
                batches.seek(self.steps, shift=self._site.share(batches.draw_shift() if shifts else 0))
            self._training.declared.slow_down(self._agreement.schedule_speed)
            before = self.steps
            try:
                batch = next(reader)
            except StopIteration:
                if "steps" in self._plan:
                    warn(ENDS_EARLY.format(self.steps, self._plan["steps"]))
                return
            yield batch
            if (idle := idle + 1 if self.steps == before else 0) > MOST_ACCUMULATED:  # the run would never end
                raise MurmurError(NEVER_STEPS.format(idle))
        del reader  # ends the loader's workers before the wait for other sites
        self.close()

    def _require_own_weights(self) -> None:
        if self._training.reloads.swaps:
            raise MurmurError("The model holds other weights: leave the block of swapped() or reloading() first")

    def _is_complete(self) -> bool:
        return self.progress >= 1 or self.steps >= self._agreement.total

    def _is_over(self) -> bool:
        """A loop over a range misses that its step was moved, and would train on alone."""
        is_through = self._turns.moves > 0 and self.steps >= self._agreement.total
        return is_through or self._has_overrun() or self._turns.order is not None

    def _has_overrun(self) -> bool:
        """Further steps on this site's data alone would make the model forget the other sites."""
        planned = self._agreement.total
        return self._overrun >= min(OVERRUN["most"], max(OVERRUN["least"], OVERRUN["share"] * planned))

    def _why_ended(self) -> str:
        if self._has_overrun():
            return f"The loop has gone on for {self._overrun} steps after the end of the run"
        if self._turns.order is None:
            return "This site has skipped to the others' step, and the run is over"
        return "The organizer has ended the run" if self._turns.order == "end" else "This site has left the run"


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
    """The specification of a run (docs/reference/run-specification.md), without joining it."""
    peer = Peer({}, {"invitation": invitation}, None, quiet=True)
    try:
        while not peer.has_ended():
            time.sleep(0.05)
    finally:
        end = peer.close()
    if "specification" not in peer.latest:
        raise end
    return dict(peer.latest["specification"]["specification"])
