"""The validation of transformers' `Trainer`, as the `evaluate` of a swarm."""

import copy
import weakref
from collections.abc import Mapping
from statistics import fmean
from typing import Any

from transformers import EarlyStoppingCallback, Trainer, TrainerControl

from .borrowing import preserved, replaced
from .metrics import short_name
from .validation import Criterion, Validation

NOT_OF_SCRIPT = "transformers.", "trl.", "murmur_mesh."


class TrainerValidation(Validation):
    """Holds its trainer weakly, since a swarm must not keep a failed one alive."""

    def __init__(self, trainer: Trainer) -> None:
        super().__init__()
        self._reference = weakref.ref(trainer)

    @staticmethod
    def of(trainer: Trainer | None) -> "TrainerValidation | None":
        """sentence-transformers can validate with an evaluator alone."""
        sources = (getattr(trainer, name, None) for name in ("eval_dataset", "evaluator"))
        return TrainerValidation(trainer) if trainer and any(each is not None for each in sources) else None

    @property
    def _trainer(self) -> Any:
        return self._reference()

    def _run(self, *, with_callbacks: bool) -> Mapping[str, object]:
        trainer = self._trainer
        state = copy.copy(trainer.state)
        state.log_history = []
        # Without an optimizer, a schedule-free one cannot put other weights in.
        apart = {"state": state, "control": TrainerControl(), "optimizer": None, "log_completions": False}
        callbacks = list(filter(_is_of_script, trainer.callback_handler.callbacks)) if with_callbacks else []
        data = trainer.train_dataset, trainer.eval_dataset
        try:
            with (
                preserved(trainer, trainer.data_collator, trainer.callback_handler, *callbacks, apart=data),
                replaced(trainer, **apart),
                replaced(trainer.callback_handler, callbacks=callbacks),
            ):
                _outdate_generator(trainer)
                return dict(trainer.evaluate())
        finally:
            _outdate_generator(trainer)

    def _declared(self) -> Criterion | None:
        args = self._trainer.args
        if not args.metric_for_best_model:
            return None
        key = f"eval_{args.metric_for_best_model.removeprefix('eval_')}"
        prefix = max((each for name in self._sets if key.startswith(each := f"eval_{name}_")), key=len, default="")
        name = short_name(key.removeprefix(prefix))
        return Criterion(key, name, bool(args.greater_is_better), bool(args.load_best_model_at_end))

    def _only_loss(self, numbers: Mapping[str, float]) -> Criterion | None:
        keys = self._loss_keys(numbers)
        return Criterion(keys[0], "loss") if len(keys) == 1 else None

    def _loss(self, numbers: Mapping[str, float]) -> float | None:
        keys = self._loss_keys(numbers)
        return fmean(numbers[key] for key in keys) if keys else None

    def _loss_keys(self, numbers: Mapping[str, float]) -> list[str]:
        # The loss of a policy gradient is about zero for any model.
        if hasattr(self._trainer, "reward_funcs"):
            return []
        return [key for key in [f"eval_{name}_loss" for name in self._sets] or ["eval_loss"] if key in numbers]

    @property
    def _sets(self) -> list[str]:
        data = self._trainer.eval_dataset
        return list(data) if isinstance(data, dict) else []

    def _count(self) -> dict[str, float]:
        """Unknown for a stream. Each rank has the results of all, and the swarm adds the ranks' counts up."""
        data = self._trainer.eval_dataset
        try:
            count = sum(map(len, data.values())) if isinstance(data, dict) else len(data)
        except TypeError:
            return {}
        return {"count": count * (self._trainer.args.process_index == 0)} if count else {}


def _is_of_script(callback: object) -> bool:
    """Whether it may add a metric. None that logs, stops or shows progress may hear of the peer's validation."""
    is_watcher = isinstance(callback, EarlyStoppingCallback) or hasattr(callback, "_joining")
    return not (is_watcher or type(callback).__module__.startswith(NOT_OF_SCRIPT))


def _outdate_generator(trainer: Any) -> None:
    """TRL sends weights to vLLM only when the step has changed, and the peer changes them within a step."""
    if hasattr(trainer, "_last_loaded_step"):
        trainer._last_loaded_step = -1
