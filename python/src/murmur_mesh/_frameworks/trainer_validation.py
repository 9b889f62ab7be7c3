"""The validation of transformers' `Trainer`, as the `evaluate` of a swarm."""

import copy
import weakref
from collections.abc import Mapping
from statistics import fmean
from typing import Any

from transformers import Trainer, TrainerControl

from .._base.errors import MurmurError
from .borrowing import replaced
from .metrics import Criterion


class TrainerValidation:
    """Holds its trainer weakly, since a swarm must not keep a failed one alive."""

    def __init__(self, trainer: Trainer) -> None:
        self._trainer = weakref.ref(trainer)

    @staticmethod
    def of(trainer: Trainer | None) -> "TrainerValidation | None":
        """sentence-transformers can validate with an evaluator alone."""
        sources = (getattr(trainer, name, None) for name in ("eval_dataset", "evaluator"))
        return TrainerValidation(trainer) if trainer and any(each is not None for each in sources) else None

    def __call__(self) -> dict[str, float]:
        """The weights may be another site's candidate, so no log, callback or choice of the trainer hears of this."""
        trainer = self._trainer()
        assert trainer
        state = copy.copy(trainer.state)
        state.log_history = []
        # Without an optimizer, a schedule-free one cannot put other weights in.
        apart = {"state": state, "control": TrainerControl(), "optimizer": None, "log_completions": False}
        _outdate_generator(trainer)
        try:
            with replaced(trainer, **apart), replaced(trainer.callback_handler, callbacks=[]):
                metrics = trainer.evaluate()
        finally:
            _outdate_generator(trainer)
        count = _count(trainer.eval_dataset)
        # Each rank has the results of all, and the swarm adds the ranks' counts up.
        return self.evaluation(metrics) | ({"count": count * (trainer.args.process_index == 0)} if count else {})

    def evaluation(self, metrics: Mapping[str, Any]) -> dict[str, float]:
        """Judges by `metric_for_best_model`, else by a policy's reward, an evaluator's main metric or the loss."""
        trainer = self._trainer()
        assert trainer
        metrics, args = dict(metrics), trainer.args
        if isinstance(trainer.eval_dataset, dict):
            losses = [metrics[key] for name in trainer.eval_dataset if (key := f"eval_{name}_loss") in metrics]
            metrics |= {"eval_loss": fmean(losses)} if losses else {}
        # The loss of a policy gradient is about zero for any model.
        if is_policy := hasattr(trainer, "reward_funcs") and "eval_reward" in metrics:
            metrics.pop("eval_loss", None)
        evaluator = getattr(trainer, "evaluator", None)
        choices = [
            (args.metric_for_best_model, args.greater_is_better),
            ("reward" if is_policy else None, True),
            (getattr(evaluator, "primary_metric", None), getattr(evaluator, "greater_is_better", True)),
            ("loss", False),
        ]
        for name, is_greater_better in choices:
            if name and (key := f"eval_{name.removeprefix('eval_')}") in metrics:
                return Criterion(key, bool(is_greater_better)).evaluation(metrics)
        raise MurmurError("it has no loss: name a metric in metric_for_best_model")


def _outdate_generator(trainer: Any) -> None:
    """TRL sends weights to vLLM only when the step has changed, and the peer changes them within a step."""
    if hasattr(trainer, "_last_loaded_step"):
        trainer._last_loaded_step = -1


def _count(data: Any) -> int:
    """0 for a stream."""
    try:
        return sum(map(len, data.values())) if isinstance(data, dict) else len(data)
    except TypeError:
        return 0
