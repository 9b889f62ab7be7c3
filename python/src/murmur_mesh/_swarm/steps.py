"""What happens around each optimizer step: averaging its gradient, reporting it, and vetting its weights."""

import math
import time
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from torch import Tensor
from torch.optim import SGD, Optimizer

from .._base.errors import MurmurError, warn
from .._base.experiment import SlowSteps
from .._bridge.membership import Session
from .._loop.optimizer_state import updated_by
from .._loop.skips import Skips
from .._loop.termination import update
from .._loop.vitals import Reading
from .._tensors.clipping import Clipping, OwnClipping
from .._tensors.pooling import Pooling
from .._tensors.streams import is_capturing
from .._tensors.transfer import Number
from .measured import Measured
from .run_connection import Connection
from .sums import Sums
from .training import Training
from .turns import Turns

NOT_AVERAGED = "all-reduce cannot average this step, which did not call optimizer.step(), as in a CUDA graph"


class Steps:
    """Hooks into the optimizer, if there is one."""

    def __init__(
        self,
        training: Training,
        turns: Turns,
        connection: Connection,
        *,
        has_invited: bool,
        awaits_quorum: bool,
        has_partners: bool,
    ) -> None:
        self._training, self._turns, self._connection = training, turns, connection
        self._site, self._optimizer = training.site, training.optimizer
        self.has_invited, self._awaits_quorum, self._has_partners = has_invited, awaits_quorum, has_partners
        self.calls = 0
        """Batches, of which several may make a step."""
        self._steps_by_batches: Counter[int] = Counter()
        self._accumulated = _Accumulated()
        self._clipping, self._own_clipping = Clipping(), OwnClipping(training.site)
        self._pooling = Pooling(training.trained)
        self._norms: list[Number] = []
        self._sums = Sums(training, turns, connection, self._clipping)
        self._skips = self._optimizer and Skips(self._optimizer, training.site)
        self._slow_steps = SlowSteps()
        self._skipped: Number = 0
        self._unjudged: Measured | None = None
        """The previous step, if a card was still computing it when it was reported."""
        self._was_finite = True
        self._reported_at = self._returned_at = time.perf_counter()
        if watched := self._optimizer:
            watched.before_step = self._before_update
            watched.after_step = partial(training.reloads.note, "optimizer")
            watched.after_update = self._after_update
            if turns.known["ready"].get("gradients"):
                watched.average = self._average
                training.moments.shows_quantized = True

    def add_batch(self, loss: Number, tokens: int) -> None:
        self._accumulated.add(loss, tokens)
        self._norms = self._clipping.take_norms()
        self.calls += 1

    def clip(self, parameters: list[Tensor], max_norm: float, norm_type: float) -> Tensor:
        if self._optimizer and self._optimizer.average:
            return self._clipping.defer(parameters, max_norm, norm_type)
        is_adaptive = self._optimizer and not any(isinstance(each, SGD) for each in self._optimizer.optimizers)
        norms = self._turns.known.get("scaling", {}).get("norms" if is_adaptive else "sgdNorms", {})
        return self._clipping.clip(parameters, max_norm, norm_type, norms)

    def is_complete(self) -> bool:
        """Whether the latest batch has ended a step: the optimizer has made an update, or the loop has skipped it."""
        if not (self._optimizer and self._skips):
            return True
        if self._optimizer.take_step():
            self._skipped = 0 if self._optimizer.average else self._optimizer.overflows
            return True
        usual = next((batches for batches, _ in self._steps_by_batches.most_common(1)), None)
        own = self._accumulated
        self._skipped = is_skipped = self._skips.is_found(batches=own.count, usual=usual, loss=own.losses)
        return is_skipped

    def start_timing(self) -> None:
        """The loop has control again, so what follows counts as its next step."""
        self._returned_at = time.perf_counter()

    def check_averaged(self) -> None:
        if self._optimizer and self._optimizer.average and not self._sums.count:
            if self._connection.is_secure:
                self._connection.release()  # without a checkpoint, which joiners would get
                raise MurmurError(f"{NOT_AVERAGED}. A secure run must not show it to others, so this site stops")
            warn(NOT_AVERAGED)
        self._sums.begin_step()

    def vet_final_weights(self) -> None:
        self._vet(has_reloaded=self._take_reload(), may_be_nan=True)

    def _before_update(self) -> None:
        began = time.perf_counter()
        if self._turns.preemption:
            self._turns.preemption.exit_together()
        self._connection.notice_opacus()
        self._training.privacy.check_update()
        if self._awaits_quorum and not self._connection.has_trained:
            # Joiners with the same weights then need not fetch them. Nobody can come while the invitation is unknown.
            self._awaits_quorum = False
            self._turns.poll(lambda session: not self.has_invited or session.may_update())
        if "pairwise" in self._turns.known["ready"] and not is_capturing():
            self._turns.commit_moments()
        self._returned_at += time.perf_counter() - began
        self._training.reloads.is_found()  # a swap that was undone in place is no longer seen after the update
        if self._optimizer and not self._optimizer.average:
            self._begin_update()

    def _begin_update(self) -> None:
        # Of several ranks, one that went on would wait in a collective for one that has stopped.
        if self._site.size == 1:
            update.begin()

    def _after_update(self, optimizer: Optimizer, overflow: Number) -> None:
        if scaling := self._turns.known.get("scaling"):
            step = self._connection.steps + 1
            self._pooling.after_update(optimizer, step, scaling["pooledSites"], scaling["firstPooledStep"], overflow)
        if self._optimizer and not self._optimizer.average:
            self._watch_clipping(updated_by(optimizer))

    def _watch_clipping(self, updated: Iterable[Tensor]) -> None:
        has_company = self._turns.known.get("status", {}).get("peers", 1) > 1
        if has_company and not (self._clipping.is_used or self._training.privacy.is_private):
            self._own_clipping.watch(updated, self._connection.steps)

    def _average(self, updated: Iterable[Tensor], scale: float | None) -> bool:
        self._watch_clipping(updated)
        began = time.perf_counter()
        is_taken = self._sums.average(updated, scale, awaits_others=self.has_invited)
        self._returned_at += time.perf_counter() - began
        self._begin_update()
        return is_taken

    def count_step(self) -> None:
        training, own, self._accumulated = self._training, self._accumulated, _Accumulated()
        self._steps_by_batches[own.count] += 1
        skipped, self._skipped = self._skipped, 0
        if training.vitals.is_due:  # A skipped step must not use up one of the few that are measured.
            skipped = float(skipped)
        rate = self._optimizer.learning_rate if self._optimizer else math.nan
        devices = training.parameters.order.devices
        measured = Measured(devices, losses=own.losses, rate=rate, skipped=skipped, norms=self._norms)
        # This wait keeps the loop within a step of its device, so that the time is the device's.
        has_turned_nan = self._unjudged is not None and self._judge(self._unjudged, self._unjudged.losses())
        is_late = measured.is_late and not has_turned_nan and self._may_judge_late(own.losses)
        self._unjudged = measured if is_late else None
        own_losses = math.nan if is_late else measured.losses()
        step_seconds = self._slow_steps.stretch(time.perf_counter() - self._returned_at)
        training.declared.count_step()
        if training.batches:
            training.batches.mark(self._connection.steps + 1)
        has_reloaded, is_mid_run = self._take_reload(), self._connection.has_trained
        if not self._connection.has_trained:
            update.end()  # the wait for other sites may be long
            self._connection.wait(Session.may_begin)
            self._connection.has_trained = True
            self._reported_at = time.perf_counter() - step_seconds
        own_tokens = training.privacy.tokens(own.tokens)
        losses, batches, tokens, reloads = self._site.sum(own_losses, own.count, own_tokens, has_reloaded)
        has_turned_nan |= not is_late and self._judge(measured, losses)
        if reloads or has_turned_nan:
            self._vet(
                has_reloaded=has_reloaded, may_be_nan=has_turned_nan or not self._was_finite, is_mid_run=is_mid_run
            )
        self._has_partners |= self._turns.known.get("status", {}).get("peers", 1) > 1
        training.reloads.guards_reads = any(each in self._turns.known["ready"] for each in ("sparse", "pairwise"))
        now = time.perf_counter()
        readings: Callable[[], list[Reading]] = list
        if not isinstance(skipped, Tensor) and skipped:
            training.vitals.restart()
        else:
            readings = training.vitals.take(self._connection.steps + 1)
        counted = batches if training.privacy.records_loss and batches else math.nan
        # The peer's thread calls these functions, so the peer hears of a step when the device has ended it.
        measurements = {
            "loss": lambda: (measured.losses() if is_late else losses) / counted,
            "learningRate": measured.rate,
            "gradientNorm": measured.norm,
            "readings": readings,
            "skipped": measured.is_skipped,
            "stepMs": 1000 * step_seconds,
            "wallMs": 1000 * (now - self._reported_at),
        }
        self._reported_at = now
        if self._connection.session:
            self._connection.session.report(int(tokens), measurements)
        update.end()
        self._connection.wait(Session.may_continue)
        training.declared.move_to(self._connection.steps)
        if self._skips:
            self._skips.end_step()

    def _may_judge_late(self, losses: Number) -> bool:
        """Not where the loop waits in any case: for other ranks, for its first partner, or for its peer."""
        session = self._connection.session
        if self._site.size > 1 or not (session and self._connection.has_trained):
            return False
        until = (session.peer and session.peer.until) or math.inf
        turns_nan = self._was_finite and not isinstance(losses, Tensor) and not math.isfinite(losses)
        return session.step + 1 < until and not turns_nan

    def _judge(self, measured: Measured, losses: float) -> bool:
        """Returns whether the loss has stopped being finite. A loop that does not know its loss always passes NaN."""
        if self._skips:
            self._skips.count(is_skipped=measured.is_skipped())
        was_finite, self._was_finite = self._was_finite, math.isfinite(losses)
        return was_finite and not self._was_finite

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
        if cause and self._connection.session:
            self._connection.session.discard(cause)
        if self._site.share(cause):
            self._connection.wait(Session.may_continue)
            self._was_finite, self._unjudged = True, None


@dataclass
class _Accumulated:
    losses: Number = 0.0
    tokens: int = 0
    count: int = 0

    def add(self, loss: Number, tokens: int) -> None:
        if tokens < 0:
            raise ValueError(f"Expected at least 0 tokens, got {tokens}")
        self.losses, self.tokens, self.count = self.losses + loss, self.tokens + tokens, self.count + 1
