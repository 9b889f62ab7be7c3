"""Lightning's validation loop, as the `evaluate` of a swarm."""

import re
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from statistics import fmean
from typing import Any

import torch

from .._base.generators import generators_of
from .borrowing import preserved, replaced
from .joining import examples_of
from .metrics import WELL_KNOWN, short_name
from .validation import Criterion, Validation

LOADER = re.compile(r"/dataloader_idx_\d+$")
NOT_OF_SCRIPT = "lightning.", "pytorch_lightning."


class LightningValidation(Validation):
    """Imports nothing of Lightning, whose two distributions have classes of their own."""

    def __init__(self, trainer: Any, callback_class: type[Any]) -> None:
        super().__init__()
        self._trainer, self._callback_class = trainer, callback_class
        own = trainer.fit_loop.epoch_loop.val_loop
        # A loop of its own leaves the progress of the trainer's alone, which checkpoints hold. Under inference_mode,
        # a cache that this loop is the first to make could not be used in training.
        self._loop = type(own)(trainer, own._trainer_fn, own._stage, verbose=False, inference_mode=False)
        self._loop._data_source = own._data_source

    def _run(self, *, with_callbacks: bool) -> Mapping[str, object]:
        trainer, losses = self._trainer, []
        connector = type(trainer._logger_connector)(trainer)
        connector.log_metrics = lambda *_, **__: None
        collector = self._callback_class()
        collector.on_validation_batch_end = lambda _, __, outputs, *___, **____: losses.extend(_loss_in(outputs))
        callbacks = self._callbacks_of_script() if with_callbacks else []
        schedulers = [config.scheduler for config in trainer.lr_scheduler_configs]
        apart = {"callbacks": [*callbacks, collector], "_logger_connector": connector, "_last_val_time": None}
        # Scripts know that a sanity check does not count, and write no files for it. Some compute no metric either.
        stage = self._loop._stage if with_callbacks else self._loop._stage.SANITY_CHECKING
        with (
            preserved(trainer.lightning_module, [trainer.datamodule, trainer.optimizers], *schedulers, *callbacks),
            replaced(trainer, **apart, num_sanity_val_steps=sys.maxsize, should_stop=False),
            replaced(trainer.state, stage=stage),
            replaced(trainer.fit_loop.epoch_loop, val_loop=self._loop),
            ExitStack() as lent,
        ):
            self._loop.setup_data()
            for loader in self._loop._combined_loader.flattened:
                # Training may draw from the same generator, and starting persistent workers again would draw a seed.
                lent.enter_context(preserved(generators_of([loader, getattr(loader, "sampler", None)])))
                lent.enter_context(replaced(loader, _iterator=None))
            try:
                self._loop.run()
                metrics = dict(connector.callback_metrics)
            finally:
                # The results include the module's own metrics, which the teardown would move to the host.
                self._loop._results.clear()
                self._loop.teardown()
        if losses and not any("loss" in name.lower() for name in metrics):
            metrics["loss"] = torch.stack(losses).mean()
        return metrics

    def _callbacks_of_script(self) -> list[Any]:
        """Those that may log a metric. None that saves, stops or shows progress may hear of the peer's validation."""
        trainer = self._trainer
        watchers = (*trainer.checkpoint_callbacks, *trainer.early_stopping_callbacks, trainer.progress_bar_callback)
        return [
            each
            for each in trainer.callbacks
            if not (hasattr(each, "_joining") or any(each is watcher for watcher in watchers))
            and (type(each).__name__ == "LambdaCallback" or not type(each).__module__.startswith(NOT_OF_SCRIPT))
        ]

    def _declared(self) -> Criterion | None:
        for each in (*self._trainer.checkpoint_callbacks, *self._trainer.early_stopping_callbacks):
            if monitor := getattr(each, "monitor", None):
                return Criterion(monitor, _name_of(monitor), each.mode == "max")
        return None

    def _only_loss(self, numbers: Mapping[str, float]) -> Criterion | None:
        """A name such as `val_kl_loss` may be a part of the loss, unless all else is a well-known metric."""
        losses = [key for key in numbers if "loss" in key.lower()]
        if len(losses) != 1:
            return None
        is_alone = all(key in losses or _name_of(key) in WELL_KNOWN for key in numbers)
        return Criterion(losses[0], "loss") if is_alone or _name_of(losses[0]) == "loss" else None

    def _loss(self, numbers: Mapping[str, float]) -> float | None:
        losses = [value for key, value in numbers.items() if _name_of(key) == "loss"]
        return fmean(losses) if losses else None

    def _count(self) -> dict[str, float]:
        """Known only if all batches are used. The swarm weighs the ranks by their counts, and adds those up."""
        trainer = self._trainer
        counts = [examples_of(each) or 0 for each in self._loop._combined_loader.flattened]
        is_whole = isinstance(trainer.limit_val_batches, float) and trainer.limit_val_batches == 1 and all(counts)
        return {"count": len(range(trainer.global_rank, sum(counts), trainer.world_size))} if is_whole else {}


def _name_of(key: str) -> str:
    return short_name(LOADER.sub("", key))


def _loss_in(outputs: object) -> list[torch.Tensor]:
    """What a `validation_step` returns under the name `loss`. A bare tensor may as well be an accuracy."""
    loss = outputs.get("loss") if isinstance(outputs, Mapping) else None
    return [loss.detach().float().mean()] if isinstance(loss, torch.Tensor) else []
