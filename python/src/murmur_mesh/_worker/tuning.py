"""Runs training passes in the fastest way that has proven itself on this device: packed, replayed or compiled."""

import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice
from statistics import median

from . import Json
from .batch_layout import Pass, micro_batches, padding_share, trained_tokens
from .blocks import Blocks
from .device import Plan, is_out_of_memory
from .passes import Passes
from .rehearsal import Outcome, Rehearsal, log_failure
from .replay import Replays

PACKING_PASSES = 5
"""Packing is rehearsed if the rest of the run would compute the padding of so many passes."""

COMPILING_SECONDS, COMPILING_GAIN = 60, 0.1
"""What compiling is expected to cost, and the share of a step that it saves. They decide only whether it is tried."""

TIMED_STEPS = 20
"""The steps whose median says how long the rest of the run takes."""


class Tuning:
    """Whatever fails or differs in a rehearsal is logged and dropped, and the other ways go on."""

    def __init__(self, passes: Passes, blocks: Blocks, plan: Plan) -> None:
        self._passes, self._blocks, self._plan, self._device = passes, blocks, plan, plan.device
        self._packing_step = 1
        self._may_replay = self._may_compile = plan.device.has_graphs
        self._unrecordable: set[tuple[bool, bool]] = set()
        """The values of `_settings` under which a capture has failed."""
        self._replays = self._new_replays()
        self._steps, self._steps_left = 0, 0.0
        self._step_seconds = deque[float](maxlen=TIMED_STEPS)
        self.rehearsed_seconds = 0.0
        """The time of the latest step that went into rehearsals."""

    @property
    def way(self) -> str:
        ways = {"packed": self._passes.attention, "compiled": self._blocks.are_compiled, "replayed": self._replays}
        return ", ".join(name for name, is_on in ways.items() if is_on) or "eager"

    @contextmanager
    def step(self, examples: list[Json], steps_left: float) -> Iterator[None]:
        """Surrounds all passes of a step, the first of which takes some of these `examples`."""
        self._steps, self._steps_left, self.rehearsed_seconds = self._steps + 1, steps_left, 0
        began = time.perf_counter()
        for first in islice(micro_batches(examples, self._plan.rows, is_packed=True), 1):
            self._rehearse_what_pays(first)
        yield
        self._step_seconds.append(time.perf_counter() - began - self.rehearsed_seconds)

    def train(self, own: Pass) -> None:
        try:
            self._train(own)
        except Exception as error:
            # Compiled code may fail only at a length that its rehearsal did not have.
            if not self._blocks.are_compiled or is_out_of_memory(error):
                raise
            log_failure("compiled", error)
        else:
            return
        self._blocks.are_compiled = False
        self._forget_graphs()
        self._train(own)

    def give_up_graphs(self) -> bool:
        """Frees the memory that graphs hold beside that of eager passes. Returns whether there were any."""
        had_any = bool(self._replays)
        self._may_replay, self._may_compile, self._replays = False, False, None
        return had_any

    def rehearse_replay(self, examples: list[Json]) -> Rehearsal:
        assert self._replays is not None
        return self._replays.rehearse(*self._time_eager(examples))

    def rehearse_packed(self, examples: list[Json]) -> Rehearsal:
        return self._rehearse("packed", examples, lambda is_on: setattr(self._passes, "packs", is_on))

    def rehearse_compiled(self, examples: list[Json]) -> Rehearsal:
        return self._rehearse("compiled", examples, lambda is_on: setattr(self._blocks, "are_compiled", is_on))

    def _rehearse(self, way: str, examples: list[Json], turn: Callable[[bool], None]) -> Rehearsal:
        """Compares the fastest pass without something and the fastest with it, and goes on with the better."""
        usual, passes = self._fastest(examples), False
        turn(True)
        self._forget_graphs()
        try:
            rehearsal = Rehearsal(usual, self._fastest(examples))
            passes = rehearsal.passes
        finally:
            if not passes:
                turn(False)
                self._forget_graphs()
        if not passes:
            log_failure(way, rehearsal)
        return rehearsal

    def _rehearse_what_pays(self, examples: list[Json]) -> None:
        passes = self._passes
        gain = self._steps_left * padding_share(examples)
        if not passes.packs and self._steps >= self._packing_step and gain > PACKING_PASSES:
            # One batch's times can mislead, so a run tries again whenever it has become ten times as long.
            self._packing_step = 10 * self._steps
            with self._rehearsing("packed"):
                if passes.can_pack(examples):
                    self.rehearse_packed(examples)
        if self._compiling_pays():
            self._may_compile = False
            with self._rehearsing("compiled"):
                self.rehearse_compiled(examples)

    def _train(self, own: Pass) -> None:
        replays, rest = self._replays, self._steps_left / max(1, self._steps)
        if replays is not None and replays.replay(own, rest):
            return
        if replays is None or not replays.is_candidate(own):
            self._eager(own)
            return
        eager = self._passes.observe(partial(self._eager, own))
        # In float16, a pass may overflow, and is then repeated with a lower loss scale.
        if replays.pays(own, eager, rest) and eager.gradient.isfinite().all():
            with self._rehearsing("replayed"):
                self._rehearse_replay(own, eager)
            self._passes.restore(eager)

    def _eager(self, own: Pass) -> None:
        self._passes.train(own.upload(self._device.kind))

    def _rehearse_replay(self, own: Pass, eager: Outcome) -> Outcome:
        """Returns the outcome of the faster way."""
        if self._replays is None:
            return eager
        try:
            rehearsal = self._replays.rehearse(own, eager)
        except Exception as error:  # The model cannot be recorded in this way, or its graphs have no room.
            log_failure("replayed", error)
            self._unrecordable.add(self._settings)
            self._replays = None
            return eager
        if not rehearsal.passes:
            log_failure("replayed", rehearsal)
        return rehearsal.found if rehearsal.passes else eager

    def _time_eager(self, examples: list[Json]) -> tuple[Pass, Outcome]:
        """The first pass of a shape allocates memory, or compiles, so the second is timed."""
        [own] = self._passes.of(examples, len(examples))
        self._passes.weight.fill_(1 / trained_tokens(examples))
        self._eager(own)
        return own, self._passes.observe(partial(self._eager, own))

    def _fastest(self, examples: list[Json]) -> Outcome:
        own, eager = self._time_eager(examples)
        return self._rehearse_replay(own, eager) if eager.host_limits else eager

    def _compiling_pays(self) -> bool:
        if not self._may_compile or len(self._step_seconds) < TIMED_STEPS:
            return False
        return COMPILING_GAIN * self._steps_left * median(self._step_seconds) > COMPILING_SECONDS

    def _forget_graphs(self) -> None:
        self._replays = self._new_replays()
        self._device.release_memory()

    @property
    def _settings(self) -> tuple[bool, bool]:
        return self._passes.packs, self._blocks.are_compiled

    def _new_replays(self) -> Replays | None:
        if not self._may_replay or self._settings in self._unrecordable:
            return None
        return Replays(self._passes.train, self._passes.observe, self._device.kind)

    @contextmanager
    def _rehearsing(self, way: str) -> Iterator[None]:
        began = time.perf_counter()
        try:
            yield
        except Exception as error:  # A machine may lack a compiler, for example. The pass is then computed as before.
            log_failure(way, error)
        self.rehearsed_seconds += time.perf_counter() - began
