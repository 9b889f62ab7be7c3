"""Lightning's validation loop, as the `evaluate` of a swarm."""

from collections.abc import Mapping
from typing import Any

import torch

from .._base.errors import MurmurError
from .borrowing import replaced
from .joining import examples_of
from .metrics import Criterion, short_name


class LightningValidation:
    """Imports nothing of Lightning, whose two distributions have classes of their own."""

    def __init__(self, trainer: Any, callback_class: type[Any]) -> None:
        self._trainer, self._callback_class = trainer, callback_class
        own = trainer.fit_loop.epoch_loop.val_loop
        # A loop of its own leaves the progress of the trainer's alone, which checkpoints hold. Under inference_mode,
        # a cache that this loop is the first to make could not be used in training.
        self._loop = type(own)(trainer, own._trainer_fn, own._stage, verbose=False, inference_mode=False)
        self._loop._data_source = own._data_source
        self._criterion: Criterion | None = None
        self._names: list[str] = []

    def __call__(self) -> dict[str, float]:
        """The weights may be another site's candidate, so no logger, checkpoint or early stopping hears of this."""
        trainer, losses = self._trainer, []
        connector = type(trainer._logger_connector)(trainer)
        connector.log_metrics = lambda *_, **__: None
        collector = self._callback_class()
        collector.on_validation_batch_end = lambda _, __, outputs, *___, **____: losses.extend(_loss_in(outputs))
        apart = {"callbacks": [collector], "_logger_connector": connector, "_last_val_time": None}
        with (
            replaced(trainer, **apart),
            replaced(trainer.state, stage=self._loop._stage),
            replaced(trainer.fit_loop.epoch_loop, val_loop=self._loop),
        ):
            try:
                self._loop.run()
                metrics = dict(connector.callback_metrics)
            finally:
                # The results include the module's own metrics, which the teardown would move to the host.
                self._loop._results.clear()
                self._loop.teardown()
        if losses and not any("loss" in name for name in metrics):
            metrics["loss"] = torch.stack(losses).mean()
        self._names, self._criterion = list(metrics), self._criterion or self._choose(metrics)
        return self._criterion.evaluation(metrics) | self._count()

    def of_own(self) -> dict[str, float] | None:
        """The result of the trainer's own validation, when that has just ended. It lies among training's metrics."""
        metrics = self._trainer.callback_metrics
        own = {name: metrics[name] for name in self._names if name in metrics}
        return self._criterion.evaluation(own) if self._criterion else None

    def _choose(self, metrics: Mapping[str, object]) -> Criterion:
        """What a checkpoint or early stopping monitors, else the loss, else the accuracy."""
        watchers = (*self._trainer.checkpoint_callbacks, *self._trainer.early_stopping_callbacks)
        choices = [
            *(Criterion(each.monitor, each.mode == "max") for each in watchers if getattr(each, "monitor", None)),
            *(Criterion(name) for name in metrics if short_name(name) == "loss"),
            *(Criterion(name) for name in metrics if "loss" in name),
            *(Criterion(name, is_greater_better=True) for name in metrics if short_name(name) == "accuracy"),
        ]
        if found := next((each for each in choices if each.name in metrics), None):
            return found
        raise MurmurError("it has no loss: log val_loss, or name a metric in ModelCheckpoint's monitor")

    def _count(self) -> dict[str, float]:
        """Known only if all batches are used. The swarm weighs the ranks by their counts, and adds those up."""
        trainer = self._trainer
        counts = [examples_of(each) or 0 for each in self._loop._combined_loader.flattened]
        is_whole = isinstance(trainer.limit_val_batches, float) and trainer.limit_val_batches == 1 and all(counts)
        return {"count": len(range(trainer.global_rank, sum(counts), trainer.world_size))} if is_whole else {}


def _loss_in(outputs: object) -> list[torch.Tensor]:
    """What a `validation_step` returns under the name `loss`. A bare tensor may as well be an accuracy."""
    loss = outputs.get("loss") if isinstance(outputs, Mapping) else None
    return [loss.detach().float().mean()] if isinstance(loss, torch.Tensor) else []
