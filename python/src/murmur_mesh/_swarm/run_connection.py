"""A site's connection to its run: starts the peer, resumes the site's own state, and saves it when leaving."""

import atexit
import os
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._base.errors import MurmurError, warn
from .._bridge.membership import Session
from .._loop.options import Options
from .._loop.termination import exit_on_sigterm
from .._storage.checkpoint import agreed_best, averaged_values, step_of
from .._storage.script_runs import ScriptRun
from .training import Training
from .turns import Condition, Turns

LINGER_SECONDS = 600
STORAGE_FAILED = 31
UNSAVED = (
    "This site's local tensors or declared state could not be saved in {}, so that folder lacks a part of the result. "
    "Their latest values are still in memory: catch this error to save them elsewhere"
)

_open: list["Connection"] = []


class Connection:
    """Open once it is made. Only the leading rank has a session."""

    def __init__(
        self,
        training: Training,
        turns: Turns,
        plan: dict[str, Any],
        run: Mapping[str, object],
        options: Options,
        script: ScriptRun,
    ) -> None:
        self._script, self.is_joiner = script, "invitation" in run
        self._training, self._turns, self._plan = training, turns, plan
        self._site, self._optimizer = training.site, training.optimizer
        self._origin = os.getpid(), threading.get_ident(), self.is_joiner
        self._stopping = threading.RLock()
        self.session: Session | None = None
        self.has_trained = self.is_closed = False
        self.steps = 0
        self._restore_sigterm = exit_on_sigterm()
        try:
            self._replace_earlier()
            self._connect(run, options)
        except BaseException:
            self.release()
            raise
        atexit.register(self.stop)
        _open.append(self)

    @property
    def is_secure(self) -> bool:
        return "secure" in self._turns.known["ready"]

    @property
    def may_repeat_sums(self) -> bool:
        """Whether this site's next batches may have been in masked sums before."""
        return self.is_secure and self._site.share(self.has_trained or not self.is_new or self.steps > 0)

    def _replace_earlier(self) -> None:
        """A notebook's cell that is run again finds the swarm of its first run still open."""
        for earlier in [each for each in _open if each._origin == self._origin]:
            place = earlier._training.directory
            if place == self._training.directory or earlier._training.trained == self._training.trained:
                earlier.stop()
                warn(f"An earlier swarm with this model or directory was still open, and has been stopped: {place}")

    def _connect(self, run: Mapping[str, object], options: Options) -> None:
        training, directory = self._training, self._training.directory
        step, quiet = options.pop("step", None), options.pop("quiet", False)
        if self._optimizer:
            training.frozen.warn_of_held(self._optimizer.updated)
        training.requests.connect()
        trainer = training.describe(is_joiner=self.is_joiner) | {
            "plan": self._plan | {"rewinds": run.get("rewinds", True)}
        }
        self.is_new = is_new = not any(directory.glob("checkpoints/*.safetensors"))
        trainer["plan"]["resumes"] = not is_new and step is None
        # A joiner at step 0 takes the swarm's parameters in any case.
        has_own_state = bool(step) or (step == 0 and "invitation" not in run)
        training.pending.settle(directory, is_final=False)
        if self._site.is_leader:
            if step or (has_own_state and not is_new):
                trainer["progress"] = {"step": step, "tokens": 0}
            flags = {"linger": LINGER_SECONDS, **options, "directory": directory}
            self.session = Session(flags, {**run, "trainer": trainer}, training.requests, quiet=quiet)
        self._turns.session = self.session
        if training.privacy.is_private:
            self.tell({"type": "private"})
        self.tell({"type": "fingerprint", "fingerprint": training.frozen.fingerprint(is_final=False)})
        self.wait(Session.has_joined)
        if training.reference:
            training.reference.settle(self._turns.known["listening"], step=self.steps)
        self._script.begin()
        training.pending.settle(self._turns.directory, is_final=True)
        fixed = self._site.share(self.session.fixed if self.session else {})
        training.state.copy_constants(fixed, has_trained=has_own_state)
        if has_own_state:
            training.declared.begin_at(step or 0)
        else:
            # A run with changed settings continues in a new directory.
            for place in dict.fromkeys([directory, self._turns.directory]):
                training.state.resume(place)
                training.declared.resume(place, schedules=self.steps > 0)
            training.declared.move_to(self.steps)
        training.state.begin(is_new=is_new)
        if self._optimizer and not (has_own_state or self._turns.has_new_optimizer):
            self._optimizer.resume(self._turns.directory, self.steps)
        is_secret = training.privacy.is_private or self.is_secure
        self._untrained_fingerprint = training.frozen.fingerprint(is_final=True) if is_secret else None

    def notice_opacus(self) -> None:
        if self._training.privacy.has_turned_private():
            self.tell({"type": "private"})
            self._untrained_fingerprint = self._training.frozen.fingerprint(is_final=True)

    def send_final_fingerprint(self) -> None:
        self._training.reshard()
        frozen, untrained = self._training.frozen, self._untrained_fingerprint
        fingerprint = frozen.fingerprint(is_final=True)
        if problem := frozen.problem():  # an error would now cost the script its model
            warn(problem)
        # What training has changed depends on the data, which a private or secure site shows to nobody.
        if problem or (untrained and untrained != fingerprint):
            fingerprint["values"] = []
        self.tell({"type": "fingerprint", "fingerprint": fingerprint})

    def tell(self, message: dict[str, Any]) -> None:
        if self.session:
            self.session.declare(message)

    def wait(self, condition: Condition) -> None:
        self._turns.wait(condition)
        self.steps = self._turns.steps

    def stop_with_best(self) -> None:
        """Leaves a run that has ended. The directory keeps the final model, and the loop gets the one to use."""
        training = self._training
        try:
            best = self._site.share(agreed_best(self._turns.directory) if self.session else None)
            if best and "result" in self._turns.known:
                if self.session:
                    training.stage(averaged_values(best, training.entries))
                    self.session.known["result"] |= {"bestStep": step_of(best)}
                self.wait(lambda _: True)
        finally:
            self.stop()
        if best:
            self.require_saved(best.with_suffix(".local"))
        if best and self._site.share((beside := best.with_suffix(".local")).is_dir()):
            training.state.resume(beside)
            training.declared.resume(beside, schedules=False)

    def require_saved(self, folder: Path) -> None:
        """All ranks call this together, after `stop`. Until then a failed save only warns, since another follows."""
        if self._site.sum(folder.resolve() in self._training.unsaved)[0]:
            raise MurmurError(UNSAVED.format(folder), STORAGE_FAILED)

    def stop(self) -> None:
        """Leaves with a checkpoint. Makes no collective call, because other ranks may have failed."""
        with self._stopping:  # a collected callback may be stopping it in another thread
            if not self.is_closed:
                self.is_closed = True
                self._save_and_release()

    def _save_and_release(self) -> None:
        requests = self._training.requests
        try:
            self._training.reloads.close()
            requests.leave()
            if self.session:
                self.session.leave(final_mean=False)
                while not self.session.has_left():
                    self.session.wait_for_news()
                requests.close()  # so that all ranks save at once
            step = self.session.step if self.session else self.steps
            self._training.save(self._turns.directory, step if self.has_trained else None)
        finally:
            self.release()

    def release(self) -> None:
        self.is_closed = True
        atexit.unregister(self.stop)
        if self in _open:
            _open.remove(self)
        self._training.unhook()
        if self.session:
            self.session.close()
        self._training.requests.close()
        if self._turns.preemption:
            self._turns.preemption.close()
        self._script.close()
        self._restore_sigterm()
