"""Connects transformers' `Trainer`, and so TRL's trainers, to a swarm."""

import inspect
import math
import os
import threading
import weakref
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from typing import Any

import torch
from torch import nn
from torch.optim.lr_scheduler import LRScheduler
from transformers import Trainer, TrainerCallback, TrainerControl, TrainerState, TrainingArguments
from typing_extensions import Unpack

from .._base.errors import MurmurError, SiteMissing, warn
from .._base.hook import Hook
from .._loop.declared import Schedule, advance
from .._model.tokenizer import find_tokenizer
from .._swarm.swarm import Options, Swarm
from .._swarm.training import Framework
from .._tensors.sharding import unsupported
from .._tensors.transfer import number
from .joining import FinalWeights, Joining, close_for_now, examples_of, other_batches, saved_in, vote_to_stop
from .metrics import LoggedMetrics
from .references import find_reference
from .trainer_validation import TrainerValidation


class MurmurCallback(TrainerCallback):
    """Joins the run of an invitation, or starts one. When `train()` returns, the model holds the common model."""

    def __init__(
        self, invitation: str | None = None, *, settings: Mapping[str, object] | None = None, **options: Unpack[Options]
    ) -> None:
        self.swarm: Swarm | None = None
        """Set when training begins."""
        self._joining = Joining(invitation, settings, options)
        self._is_open = self._loads_best = self._follows_plan = False
        self._resources = ExitStack()
        self._losses: list[torch.Tensor] = []
        self._final: FinalWeights | None = None
        self._recording = ExitStack()  # apart from the resources, which must not keep the trainer alive
        self._logged_loss = math.nan
        self._logged: LoggedMetrics | None = None
        # TRL collects a list of values for each metric until it logs. `_read` holds each list, and its length then.
        self._collected: Mapping[str, Mapping[str, list[float]]] = {}
        self._read: dict[str, tuple[list[float], int]] = {}
        self._tokens = 0
        self._schedule: Schedule | None = None
        self._epochs = 0
        self._missing: SiteMissing | None = None

    def on_train_begin(
        self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any
    ) -> None:
        if args.deepspeed:
            raise unsupported("DeepSpeed")
        _abandon(self._resources, os.getpid())
        model, trainer = kwargs["model"], _calling_trainer()
        defaults: Options = {"step": state.global_step or None, "total_steps": state.max_steps, "skip_steps": True}
        defaults["examples"] = examples_of(kwargs.get("train_dataloader"))
        defaults["tokenizer"] = find_tokenizer(kwargs.get("processing_class"), getattr(trainer, "data_collator", None))
        validation = TrainerValidation.of(trainer)
        reference = find_reference(trainer, model, is_untrained=not (state.global_step or self.swarm))
        opened = self._joining.open(model, kwargs["optimizer"], defaults, Framework(validation, reference))
        self.swarm = self._resources.enter_context(opened)
        self._is_open, self._tokens, self._logged, self._read = True, 0, LoggedMetrics(self.swarm), {}
        if args.load_best_model_at_end and not self.swarm._training.evaluates:
            warn(
                "This site shares no validation, so train() ends with the swarm's final model despite "
                "load_best_model_at_end; trainer.state.best_model_checkpoint still names this site's best checkpoint"
            )
        # Trainer tells no callback of an exception, and an open swarm would keep the model on its device.
        weakref.finalize(self, _abandon, self._resources, os.getpid()).atexit = False
        self._take_place(self.swarm, state, trainer, kwargs["lr_scheduler"], kwargs.get("train_dataloader"))
        if trainer:
            self._record_losses(trainer)
            self._clip_through(self.swarm, trainer)
            if validation and self.swarm._training.own_validation:
                self._record_validations(self.swarm, trainer, validation)
            self._add_epochs(trainer)
            handler = trainer.callback_handler
            handler.callbacks = [*(each for each in handler.callbacks if type(each) is not _Vote), _Vote(self.swarm)]
        if self.swarm._connection.may_repeat_sums:
            self._shift_batches(self.swarm, trainer, kwargs["train_dataloader"])
        # Only the model sees the tokens that a trainer has generated. The hook is weak, as the swarm holds the model.
        on_forward = weakref.WeakMethod(self._on_forward)
        hook = Hook(torch.compiler.disable(lambda *passed: (method := on_forward()) and method(*passed)))
        self._resources.enter_context(model.register_forward_hook(hook, with_kwargs=True))

    def on_step_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        assert self.swarm
        self.swarm.step(sum(map(number, self._losses)) if self._losses else self._logged_loss, self._tokens)
        self._losses, self._tokens = [], 0
        self._read_collected()
        agreement = self.swarm._agreement
        if self._follows_plan:
            control.should_training_stop &= not state.max_steps <= state.global_step < agreement.total
            state.max_steps = int(agreement.total)
            control.should_training_stop |= state.global_step >= state.max_steps
        if self._schedule:
            self._schedule.step = state.global_step
            self._schedule.slow_down(agreement.schedule_speed)
        control.should_training_stop |= self.swarm.progress >= 1  # a deadline, early stopping or an order
        if control.should_training_stop:
            self._finish(args, control)

    def on_epoch_end(
        self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any
    ) -> None:
        if control.should_training_stop:  # another callback has stopped it early
            self._finish(args, control)
        elif self.swarm:
            # A lengthened run may have hundreds of short epochs, but saves and evaluates only as often as planned.
            self._epochs, speed = self._epochs + 1, self.swarm._agreement.schedule_speed
            if int(self._epochs * speed) == int((self._epochs - 1) * speed):
                control.should_save = control.should_evaluate = False

    def on_log(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        self._logged_loss = float(kwargs["logs"].get("loss", self._logged_loss))
        if self._logged and self._is_open and not self._collected:
            self._logged.add({name: value for name, value in kwargs["logs"].items() if not name.startswith("eval")})

    def on_train_end(
        self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any
    ) -> None:
        self._finish(args, control)
        args.load_best_model_at_end = self._loads_best
        if self._final:
            self._final.check()
        missing, self._missing = self._missing, None
        if missing:
            # The error skips the script's own save, which follows train().
            if trainer := _calling_trainer():
                trainer.save_model()
            raise saved_in(missing, args.output_dir) if trainer else missing

    def _finish(self, args: TrainingArguments, control: TrainerControl) -> None:
        """Takes the final mean before Trainer evaluates and saves for the last time."""
        if not (self.swarm and self._is_open):
            return
        self._is_open = False
        self._recording.close()
        if self._logged:
            self._logged.tell()
        self._missing = close_for_now(self._resources)
        self._final = FinalWeights(self.swarm)
        control.should_save |= args.save_strategy in ("steps", "epoch")
        self._loads_best, args.load_best_model_at_end = args.load_best_model_at_end, False

    def _take_place(
        self, swarm: Swarm, state: TrainerState, trainer: Trainer | None, scheduler: Any, loader: object
    ) -> None:
        """Moves the trainer to the run's step, and to its length."""
        scheduler = getattr(scheduler, "scheduler", scheduler)  # accelerate may wrap it
        self._schedule = Schedule(scheduler) if isinstance(scheduler, LRScheduler) else None
        agreement, own = swarm._agreement, state.max_steps
        agreement.argument = "max_steps"
        self._follows_plan = trainer is not None and agreement.total == own
        swarm._lead_loop(loader, can_repeat=self._follows_plan, has_schedule=self._schedule is not None)
        if self._follows_plan:
            state.max_steps = int(agreement.total)
        if own <= state.global_step < state.max_steps:
            raise MurmurError(
                f"This run makes the largest site's {state.max_steps} steps, and Trainer does not resume beyond its "
                f"own {own}: call train() without resume_from_checkpoint, and the run resumes from its directory"
            )
        if (skipped := min(swarm.steps, state.max_steps) - state.global_step) > 0:
            advance(scheduler, int(skipped * agreement.schedule_speed))
            state.global_step += skipped

    def _add_epochs(self, trainer: Trainer) -> None:
        """Trainer lays out its epochs before it calls any callback, so the last one is repeated for a longer run."""
        run_epoch: Callable[..., None] = trainer._run_epoch
        state = trainer.state

        def repeated(*, epoch: int, **kwargs: Any) -> None:
            run_epoch(epoch=epoch, **kwargs)
            while epoch + 1 >= state.num_train_epochs and self._is_lengthened(trainer):
                epoch += 1
                trainer.control = trainer.callback_handler.on_epoch_begin(trainer.args, state, trainer.control)
                run_epoch(epoch=epoch, **kwargs)

        vars(trainer)["_run_epoch"] = repeated
        self._recording.callback(setattr, trainer, "_run_epoch", run_epoch)

    def _is_lengthened(self, trainer: Trainer) -> bool:
        goes_on = self._is_open and not trainer.control.should_training_stop
        return goes_on and self.swarm is not None and self.swarm._agreement.schedule_speed < 1

    def _record_losses(self, trainer: Trainer) -> None:
        """Callbacks see the loss only when it is logged, and the model's own is not the one that DPO minimizes."""
        self._recording.close()
        self._losses, training_step = [], trainer.training_step
        collected = getattr(trainer, "_metrics", None)
        self._collected = collected if isinstance(collected, Mapping) and "train" in collected else {}

        def recorded(*args: Any, **kwargs: Any) -> torch.Tensor:
            self._losses.append(training_step(*args, **kwargs))  # this batch's share of the step's loss
            return self._losses[-1]

        vars(trainer)["training_step"] = recorded
        self._recording.callback(setattr, trainer, "training_step", training_step)

    def _read_collected(self) -> None:
        """A trainer logs only every few steps, and for the last time when the run is over."""
        if not (self._logged and self._collected):
            return
        new = {}
        for name, values in self._collected["train"].items():
            earlier, length = self._read.get(name, (None, 0))
            if fresh := values[length if earlier is values else 0 :]:
                new[name] = sum(fresh) / len(fresh)
            self._read[name] = values, len(values)
        self._logged.add(new)

    def _record_validations(self, swarm: Swarm, trainer: Trainer, validation: TrainerValidation) -> None:
        """Only those of `eval_strategy` count. A callback may call `trainer.evaluate` with other data."""
        evaluate = trainer._evaluate

        def recorded(*args: Any, **kwargs: Any) -> dict[str, float]:
            metrics = evaluate(*args, **kwargs)
            validation.tell(swarm, metrics)
            return metrics

        vars(trainer)["_evaluate"] = recorded
        self._recording.callback(setattr, trainer, "_evaluate", evaluate)

    def _shift_batches(self, swarm: Swarm, trainer: Trainer | None, loader: Any) -> None:
        if trainer is None or not hasattr(trainer, "get_batch_samples"):
            raise MurmurError("This trainer would repeat its batches, which a secure run forbids: use swarm.batches")
        batches = other_batches(swarm, loader, trainer.args.gradient_accumulation_steps).read(repeats=True)
        take = trainer.get_batch_samples
        vars(trainer)["get_batch_samples"] = lambda _, *args, **kwargs: take(batches, *args, **kwargs)
        self._recording.callback(setattr, trainer, "get_batch_samples", take)

    def _clip_through(self, swarm: Swarm, trainer: Trainer) -> None:
        accelerator = trainer.accelerator

        def clip(*args: Any, **kwargs: Any) -> torch.Tensor:
            accelerator.unscale_gradients()
            return swarm.clip_grad_norm_(*args, **kwargs)

        self._recording.callback(setattr, accelerator, "clip_grad_norm_", accelerator.clip_grad_norm_)
        accelerator.clip_grad_norm_ = clip

    def _on_forward(self, model: nn.Module, _: object, inputs: dict[str, Any], output: object) -> None:
        if not (model.training and torch.is_grad_enabled()):
            return
        if (ids := inputs.get("input_ids")) is not None:
            self._tokens += ids.numel()
        elif (labels := inputs.get("labels")) is not None:
            self._tokens += len(labels)


class _Vote(TrainerCallback):
    """Turns a stop after an evaluation into a vote. It must come last, to see what the other callbacks have decided."""

    def __init__(self, swarm: Swarm) -> None:
        self._swarm = swarm
        self._must_stop = False

    def on_step_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        self._must_stop = control.should_training_stop  # the last step, or a limit on time

    on_epoch_end = on_step_end

    def on_evaluate(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        if control.should_training_stop and not (self._must_stop or self._swarm.result):
            # After an epoch, Trainer would save nothing more, so the next step ends the run instead.
            control.should_training_stop = vote_to_stop(self._swarm) and args.eval_strategy == "steps"


def _calling_trainer() -> Trainer | None:
    """Trainer gives a callback no other way to itself."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if isinstance(trainer := frame.f_locals.get("self"), Trainer):
            return trainer
    return None


def _abandon(resources: ExitStack, process: int) -> None:
    """Leaves without the final mean, after a `train()` that failed or was interrupted."""
    if os.getpid() != process:  # a forked worker has collected its copy
        return
    if threading.current_thread().name == "murmur":  # the collector runs in any thread, and leaving needs this one
        threading.Thread(target=_abandon, args=(resources, process), daemon=False).start()
    else:
        resources.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
