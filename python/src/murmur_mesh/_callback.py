"""Connects transformers' `Trainer`, and so TRL's trainers, to a swarm."""

import atexit
import math
from collections.abc import Mapping
from contextlib import ExitStack
from typing import Any

import torch
from torch import nn
from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments
from typing_extensions import Unpack

from ._errors import MurmurError
from ._model import unsupported
from ._swarm import Options, Swarm, join, start


class MurmurCallback(TrainerCallback):
    """Joins the run of an invitation, or starts one. When `train()` returns, the model holds the final mean."""

    def __init__(
        self, invitation: str | None = None, *, settings: Mapping[str, object] | None = None, **options: Unpack[Options]
    ) -> None:
        if invitation is not None and settings:
            raise MurmurError("Only the peer that starts a run chooses its settings")
        self.swarm: Swarm | None = None
        """Set when training begins."""
        self._invitation, self._settings, self._options = invitation, settings, options
        self._resources = ExitStack()
        self._losses: list[torch.Tensor] = []
        self._are_shares = False
        self._logged_loss = math.nan
        self._tokens = 0

    def on_train_begin(
        self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any
    ) -> None:
        if args.fsdp or args.deepspeed:
            raise unsupported("FSDP" if args.fsdp else "DeepSpeed")
        if args.load_best_model_at_end:
            raise MurmurError("load_best_model_at_end is not supported: it would undo what partners have sent since")
        self._abandon()
        model, optimizer = kwargs["model"], kwargs["optimizer"]
        options: Options = {"step": state.global_step, **self._options}
        self.swarm = self._resources.enter_context(
            start(model, optimizer, settings=self._settings, **options)
            if self._invitation is None
            else join(model, optimizer, self._invitation, **options)
        )
        # Callbacks see the loss only when it is logged, and hear nothing of an exception.
        self._resources.enter_context(
            model.register_forward_hook(torch.compiler.disable(self._on_forward), with_kwargs=True)
        )
        self._resources.callback(atexit.unregister, atexit.register(self._abandon))

    def on_step_end(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        assert self.swarm
        loss = sum(map(float, self._losses))
        if not self._losses:
            loss = self._logged_loss
        elif not self._are_shares:
            loss /= len(self._losses)
        elif args.average_tokens_across_devices:
            loss *= args.world_size
        self.swarm.step(loss, self._tokens)
        self._losses, self._tokens = [], 0

    def on_log(self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any) -> None:
        self._logged_loss = float(kwargs["logs"].get("loss", self._logged_loss))

    def on_train_end(
        self, args: TrainingArguments, state: TrainerState, control: TrainerControl, **kwargs: Any
    ) -> None:
        self._resources.close()

    def _abandon(self) -> None:
        """Leaves without the final mean, after a `train()` that failed or was interrupted."""
        self._resources.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)

    def _on_forward(self, model: nn.Module, _: object, inputs: dict[str, Any], output: object) -> None:
        if not (model.training and torch.is_grad_enabled()):
            return
        if isinstance(output, Mapping) and isinstance(loss := output.get("loss"), torch.Tensor):
            self._losses.append(loss.detach().mean())
            # Then each micro-batch's loss is already divided by the tokens of the whole step.
            self._are_shares = inputs.get("num_items_in_batch") is not None
        if (ids := inputs.get("input_ids")) is not None:
            self._tokens += ids.numel()
        elif (labels := inputs.get("labels")) is not None:
            self._tokens += len(labels)
