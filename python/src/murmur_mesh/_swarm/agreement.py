"""What a loop must have in common with the other sites' loops: the number of steps, and the classes of its data."""

import math
from typing import Any

from .._base.errors import ANSWER_NEEDED, AnswerNeeded
from .._bridge.membership import Session
from .._model.classes import classes_of, require_classes
from .run_connection import Connection
from .training import Training
from .turns import Turns

# A plan is refused only in the first steps. Later that would cost work, and the peer lowers the site's weight instead.
OPENING_STEPS = 4
FAR_SHORTER = (
    "This site plans {own} steps and another {needed}, so their model would be worse than that site's alone. "
    "Train as long here: pass {argument}={needed}, and build any schedule for that number. To go on regardless, "
    "pass own_steps=True"
)


class Agreement:
    """All ranks make the same calls."""

    def __init__(
        self, training: Training, turns: Turns, connection: Connection, plan: dict[str, Any], *, own_steps: bool
    ) -> None:
        self._training, self._turns, self._connection = training, turns, connection
        self._own: int | None = plan.get("steps")
        self._keeps_steps = own_steps or self._own is None
        self.argument = "total_steps"
        """What the user passes to make the loop longer."""
        self._lengthens: bool | None = None
        self._has_schedule = False
        self._rate = math.nan
        self._classes: list[str] = []
        self._steps_made = 0
        self._told = self.total

    @property
    def total(self) -> float:
        """The step after which the loop ends."""
        own = self._own or math.inf
        return max(own, self._news.get("steps", 0)) if self._lengthens else own

    @property
    def schedule_speed(self) -> float:
        """The factor that spreads a schedule for the loop's own steps over the longer run."""
        return self._own / self.total if self._own else 1.0

    @property
    def _news(self) -> dict[str, Any]:
        return self._turns.known.get("news", {})

    def renew(self, steps: int) -> None:
        """For a loop whose steps were an estimate, and that now expects more. The next step tells the peer."""
        self._own = self._own and max(self._own, steps)

    def offer_more_steps(self, *, can_repeat: bool, has_schedule: bool = False) -> None:
        """Tells the peer whether the loop can go on to the largest site's last step.

        `has_schedule` says that the loop has learning-rate schedulers which it can slow down.
        """
        if self._keeps_steps:
            return
        optimizers = self._training.optimizer.optimizers if self._training.optimizer else []
        is_scheduled = any("initial_lr" in group for each in optimizers for group in each.param_groups)
        # Sites that sum their gradients need the very same rate in every step.
        keeps_rate = not is_scheduled or (has_schedule and "gradients" not in self._turns.known["ready"])
        self._has_schedule = has_schedule
        # More steps would spend more privacy than the script has planned for.
        self._lengthens = can_repeat and keeps_rate and not self._training.privacy.is_private
        self._connection.tell({"type": "lengthens", "lengthens": self._lengthens})

    def declare_classes(self, loader: object) -> None:
        training = self._training
        self._classes = [] if training.has_labels else training.site.share(classes_of(loader, training.entries))
        if not self._connection.is_joiner:
            self._show_classes()
        elif self._classes and self._connection.steps < self.total:
            self._connection.wait(Session.may_begin)  # by then, the peer has heard from the others
            self._check_classes()

    def await_longer_plan(self) -> None:
        """A small site that returns to a finished run goes on if the largest has returned with more steps."""
        if self._own and self._own < self.total <= self._connection.steps and not self._connection.has_trained:
            self._connection.wait(Session.may_begin)

    def after_step(self) -> None:
        self._steps_made += 1
        if self._lengthens and self._told != self.total:  # for a peer process that replaces this one
            self._told = self.total
            self._connection.tell({"type": "lengthens", "lengthens": True, "steps": self.total})
        self._check_classes()
        if self._steps_made == 1 and self._connection.is_joiner:  # the names of a refused site stay at home
            self._show_classes()
        is_opening = self._steps_made <= OPENING_STEPS and (
            self._connection.is_new or self._connection.steps <= OPENING_STEPS
        )
        if self._keeps_steps or not is_opening:
            return
        if self._lengthens is None or (self._lengthens and self._sets_rate_by_hand()):
            self.offer_more_steps(can_repeat=False)
        if needed := self._news.get("neededSteps"):
            raise AnswerNeeded(FAR_SHORTER.format(own=self._own, needed=needed, argument=self.argument), ANSWER_NEEDED)

    def _sets_rate_by_hand(self) -> bool:
        """A formula for the planned steps may give any rate beyond them, even a negative one."""
        before, optimizer = self._rate, self._training.optimizer
        self._rate = float(optimizer.learning_rate) if optimizer else math.nan
        return abs(self._rate - before) > 0 and not self._has_schedule and self._connection.steps <= (self._own or 0)

    def _show_classes(self) -> None:
        if self._classes:
            self._connection.tell({"type": "classes", "classes": self._classes})

    def _check_classes(self) -> None:
        if self._classes and (expected := self._news.get("classes")):
            require_classes(self._classes, expected["names"], expected["site"])
