"""Connects Lightning's `Trainer` to a swarm."""

import math
import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any

from torch.optim.lr_scheduler import LRScheduler
from typing_extensions import Unpack

from ._base.errors import SiteMissing, warn
from ._frameworks.joining import (
    FinalWeights,
    Joining,
    close_for_now,
    examples_of,
    other_batches,
    saved_in,
    vote_to_stop,
)
from ._frameworks.lightning_validation import LightningValidation
from ._frameworks.metrics import LoggedMetrics
from ._loop.batches import Batches
from ._loop.declared import Schedule, advance
from ._model.tokenizer import find_tokenizer
from ._swarm.swarm import Options, Swarm
from ._swarm.training import Framework
from ._tensors.transfer import number

# The two distributions have classes of their own, and each refuses the other's.
if not TYPE_CHECKING and "pytorch_lightning" in sys.modules and "lightning" not in sys.modules:
    import pytorch_lightning as pl
else:
    import lightning.pytorch as pl

CHECK = "_run_early_stopping_check"
CLIP = "clip_grad_by_norm"


class MurmurCallback(pl.Callback):
    """Joins the run of an invitation, or starts one. After `fit()`, model and last checkpoint hold the common one."""

    def __init__(
        self, invitation: str | None = None, *, settings: Mapping[str, object] | None = None, **options: Unpack[Options]
    ) -> None:
        self.swarm: Swarm | None = None
        """Set when training begins."""
        self._joining = Joining(invitation, settings, options)
        self._resources = ExitStack()
        self._is_open = self._stops_early = self._shifts = False
        self._final: FinalWeights | None = None
        self._restored = 0
        self._own_steps: int | None = None  # of a restored run that was lengthened
        self._limits: tuple[int | None, int] | None = None  # the trainer's own, while they are lifted
        self._total = self._first_estimate = self._estimate = self._epoch_steps = math.inf
        self._schedules: list[Schedule] = []
        self._missing: SiteMissing | None = None
        self._validation: LightningValidation | None = None
        self._validated: dict[str, Any] | None = None
        self._logged: LoggedMetrics | None = None

    def state_dict(self) -> dict[str, Any]:
        # With several optimizers, Lightning's own count is a multiple of it.
        state = {"steps": self.swarm.steps if self.swarm else self._restored}
        return state | ({"own_steps": self._total} if self._limits else {})

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        self._restored = state_dict["steps"]
        self._own_steps = state_dict.get("own_steps")

    def on_fit_start(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        if self._own_steps:  # Lightning would refuse the checkpoint, whose epoch is beyond its limit
            self._lift_limits(trainer)

    def on_train_start(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        done = self._restored or trainer.global_step
        planned = self._own_steps or trainer.estimated_stepping_batches
        self._estimate, self._epoch_steps = planned if planned > 0 else math.inf, _epoch_steps(trainer)
        self._total = min(self._estimate, self._most_steps(trainer))
        self._first_estimate = math.inf if self._joining.options.get("total_steps") else self._total
        defaults: Options = {"step": done or None, "examples": examples_of(trainer.train_dataloader)}
        collate = getattr(trainer.train_dataloader, "collate_fn", None)
        defaults["tokenizer"] = find_tokenizer(module, getattr(trainer, "datamodule", None), collate)
        if self._total < math.inf:
            defaults |= {"total_steps": int(self._total), "skip_steps": True}
        validation = LightningValidation(trainer, pl.Callback) if trainer.enable_validation else None
        opened = self._joining.open(module, trainer.optimizers, defaults, Framework(validation))
        self.swarm = self._resources.enter_context(opened)
        self._validation = validation if self.swarm._training.own_validation else None
        self._validated = None
        self._logged = LoggedMetrics(self.swarm)
        self._is_open, self._shifts = True, self.swarm._connection.may_repeat_sums
        self.swarm._turns.while_waiting = partial(_exit_on_sigterm, trainer)
        schedulers = [config.scheduler for config in trainer.lr_scheduler_configs]
        self._schedules = [Schedule(each) for each in schedulers if isinstance(each, LRScheduler)]
        self.swarm._agreement.argument = "max_steps"
        can_repeat = len(self._schedules) == len(schedulers)
        self.swarm._lead_loop(trainer.train_dataloader, can_repeat=can_repeat, has_schedule=bool(schedulers))
        self._shift_batches(trainer)
        total, speed = self.swarm._agreement.total, self.swarm._agreement.schedule_speed
        skipped = (min(self.swarm.steps, total) - done) * speed
        epoch = self._epoch_steps
        for config in trainer.lr_scheduler_configs:
            advance(config.scheduler, int(skipped // (config.frequency * (1 if config.interval == "step" else epoch))))
        self._stops_early = skipped > 0 or self._limits is not None
        self._follow_plan(self.swarm, trainer)
        plugin, clip = trainer.precision_plugin, self.swarm.clip_grad_norm_
        vars(plugin)[CLIP] = lambda optimizer, clip_val: clip(plugin.main_params(optimizer), clip_val)
        self._resources.callback(delattr, plugin, CLIP)
        for stopper in trainer.early_stopping_callbacks:
            # It runs after all ordinary callbacks, so no hook could take its decision back.
            vars(stopper)[CHECK] = partial(self._vote, getattr(stopper, CHECK))
            self._resources.callback(delattr, stopper, CHECK)

    def on_train_epoch_start(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        self._shift_batches(trainer)  # Lightning may have made new loaders

    def on_train_batch_start(self, trainer: pl.Trainer, module: pl.LightningModule, batch: Any, batch_idx: int) -> None:
        if self.swarm and self._is_open:
            # Only now have all hooks put back the weights that they may have swapped for the validation.
            validated, self._validated = self._validated, None
            if self._validation and validated is not None:
                self._validation.tell(self.swarm, validated)
            self._renew_estimate(self.swarm, trainer)
            for schedule in self._schedules:
                schedule.step = self.swarm.steps
                schedule.slow_down(self.swarm._agreement.schedule_speed)

    def on_train_batch_end(
        self, trainer: pl.Trainer, module: pl.LightningModule, outputs: Any, batch: Any, batch_idx: int
    ) -> None:
        if not (self.swarm and self._is_open):
            return
        loss = outputs.get("loss") if isinstance(outputs, Mapping) else outputs
        self.swarm.step(math.nan if loss is None else number(loss) * trainer.accumulate_grad_batches)
        self._follow_plan(self.swarm, trainer)
        if self._logged:
            self._logged.add(trainer._logger_connector.metrics["callback"])
        # Lightning does not know of the steps that a resumed or late site has skipped.
        is_moved = self._stops_early or self.swarm._turns.moves > 0
        is_due = (is_moved and self.swarm.steps >= self.swarm._agreement.total) or self._is_called_off(self.swarm)
        is_last_batch = (
            batch_idx + 1 == trainer.num_training_batches and trainer.current_epoch + 1 == trainer.max_epochs
        )
        if is_due or is_last_batch or 0 < trainer.max_steps <= trainer.global_step:
            self._close()  # before the last validation and checkpoint
            trainer.should_stop |= is_due

    def on_validation_end(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        self._validated = dict(trainer.callback_metrics)

    def on_train_end(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        self._close()
        for saver in trainer.checkpoint_callbacks:
            if not isinstance(saver, pl.callbacks.ModelCheckpoint):
                continue
            if saver.monitor:
                warn('ckpt_path="best" is this site\'s own choice and may lack the final mean, which the model holds')
            # After an early stop, these were written before the mean was taken.
            for path in filter(None, [saver.last_model_path, None if saver.monitor else saver.best_model_path]):
                trainer.save_checkpoint(path, weights_only=saver.save_weights_only)
        if self._missing:  # the error skips the script's own save, which follows fit()
            trainer.save_checkpoint(path := f"{trainer.default_root_dir}/final.ckpt")
            self._missing = saved_in(self._missing, path)

    def on_fit_end(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        self._restore_limits(trainer)
        final, self._final = self._final, None
        if final:
            final.check()
        missing, self._missing = self._missing, None
        if missing:
            raise missing

    def on_exception(self, trainer: pl.Trainer, module: pl.LightningModule, exception: BaseException) -> None:
        self._is_open = False
        self._restore_limits(trainer)
        self._resources.__exit__(type(exception), exception, None)

    def _most_steps(self, trainer: pl.Trainer) -> float:
        limit = self._limits[1] if self._limits else trainer.max_steps
        return math.ceil(limit / len(trainer.optimizers)) if limit > 0 else math.inf

    def _renew_estimate(self, swarm: Swarm, trainer: pl.Trainer) -> None:
        """Lightning expects every epoch to be like the first, but new loaders or less accumulation may add steps."""
        before, self._epoch_steps = self._epoch_steps, _epoch_steps(trainer)
        epochs_left = ((self._limits[0] if self._limits else trainer.max_epochs) or 0) - trainer.current_epoch
        is_known = self._first_estimate < math.inf and math.inf not in (before, self._epoch_steps)
        if self._epoch_steps != before and epochs_left > 0 and is_known:
            self._estimate += epochs_left * (self._epoch_steps - before)
            self._total = max(self._total, min(self._estimate, self._most_steps(trainer)))
            swarm._agreement.renew(int(self._total))

    def _is_called_off(self, swarm: Swarm) -> bool:
        """Whether the run is over for another reason than that the steps which Lightning expected have been made."""
        is_decided = swarm._turns.order or swarm._has_proposed or "deadline" in swarm._turns.known["listening"]
        return swarm.progress >= 1 and bool(is_decided or swarm.steps < self._first_estimate)

    def _follow_plan(self, swarm: Swarm, trainer: pl.Trainer) -> None:
        """Lifts the trainer's limits when the largest site makes more steps. This callback then ends the training."""
        if swarm._agreement.total > self._total:
            self._stops_early = True
            self._lift_limits(trainer)

    def _lift_limits(self, trainer: pl.Trainer) -> None:
        self._limits = self._limits or (trainer.max_epochs, trainer.max_steps)
        trainer.fit_loop.max_epochs = trainer.fit_loop.epoch_loop.max_steps = -1

    def _restore_limits(self, trainer: pl.Trainer) -> None:
        if self._limits:
            trainer.fit_loop.max_epochs, trainer.fit_loop.epoch_loop.max_steps = self._limits
        self._limits = self._own_steps = None

    def _shift_batches(self, trainer: pl.Trainer) -> None:
        loaders, fetcher = trainer.fit_loop._combined_loader, trainer.fit_loop._data_fetcher
        if not (self.swarm and self._is_open and self._shifts) or loaders is None or fetcher is None:
            return
        if not isinstance((own := loaders.flattened)[0], _Shifted):
            accumulated = trainer.accumulate_grad_batches
            loaders.flattened = [_Shifted(each, other_batches(self.swarm, each, accumulated)) for each in own]
            self._resources.callback(setattr, loaders, "flattened", own)
            iter(fetcher)  # it has begun to read the loaders themselves

    def _vote(self, check: Callable[[pl.Trainer], None], trainer: pl.Trainer) -> None:
        must_stop = trainer.should_stop
        check(trainer)
        if self.swarm and trainer.should_stop and not must_stop:
            trainer.should_stop = vote_to_stop(self.swarm)

    def _close(self) -> None:
        if self.swarm and self._is_open:
            self._is_open = False
            if self._logged:
                self._logged.tell()
            self._missing = close_for_now(self._resources)
            self._final = FinalWeights(self.swarm)


class _Shifted:
    """Stands in for a loader, with epochs of the same length."""

    def __init__(self, loader: Any, batches: Batches[Any]) -> None:
        self._loader, self._batches, self._stream = loader, batches, batches.read(repeats=True)
        if hasattr(loader, "state_dict"):  # Lightning looks for these without __getattr__
            self.state_dict, self.load_state_dict = loader.state_dict, loader.load_state_dict

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def __len__(self) -> int:
        return len(self._loader)

    def __iter__(self) -> Iterator[Any]:
        try:
            return islice(self._stream, len(self))
        except TypeError:  # a stream
            return self._batches.read(repeats=False)


def _epoch_steps(trainer: pl.Trainer) -> float:
    """Infinite for a stream."""
    batches = trainer.num_training_batches
    return batches if batches == math.inf else max(1, math.ceil(batches / trainer.accumulate_grad_batches))


def _exit_on_sigterm(trainer: pl.Trainer) -> None:
    """Lightning only notes the signal until the batch is over, which may wait for other sites without limit."""
    if trainer.received_sigterm:
        raise SystemExit(128 + signal.SIGTERM)
