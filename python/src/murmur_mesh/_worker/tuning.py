"""Runs training passes in the fastest way that has proven itself on this device: eager, replayed or compiled."""

import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from statistics import median

from .batch_layout import Pass
from .blocks import Blocks
from .device import Device, is_out_of_memory
from .passes import Passes
from .rehearsal import Outcome, Rehearsal
from .replay import Replays

COMPILING_SECONDS, COMPILING_GAIN = 60, 0.1
"""What compiling is expected to cost, and the share of a step that it saves. They decide only whether it is tried."""

TIMED_STEPS = 20
"""The steps whose median says how long the rest of the run takes."""


class Tuning:
    """Whatever fails or differs in a rehearsal is dropped, and the eager pass goes on."""

    def __init__(self, passes: Passes, blocks: Blocks, device: Device) -> None:
        self._passes, self._blocks, self._device = passes, blocks, device
        self._may_replay = self._may_compile = device.has_graphs
        self._replays = self._new_replays()
        self._steps, self._steps_left = 0, 0.0
        self._step_seconds = deque[float](maxlen=TIMED_STEPS)
        self.rehearsed_seconds = 0.0
        """The time of the latest step that went into rehearsals."""

    @property
    def way(self) -> str:
        ways = {"compiled": self._blocks.are_compiled, "replayed": self._replays}
        return " and ".join(name for name, is_on in ways.items() if is_on) or "eager"

    @contextmanager
    def step(self, steps_left: float) -> Iterator[None]:
        """Surrounds all passes of a step."""
        self._steps, self._steps_left, self.rehearsed_seconds = self._steps + 1, steps_left, 0
        began = time.perf_counter()
        yield
        self._step_seconds.append(time.perf_counter() - began - self.rehearsed_seconds)

    def train(self, own: Pass) -> None:
        if self._compiling_pays():
            self._may_compile = False
            with self._rehearsing():
                self.rehearse_compiled(own)
        try:
            self._train(own)
        except Exception as error:
            # A new length can make torch compile again, and fail only then.
            if not self._blocks.are_compiled or is_out_of_memory(error):
                raise
            self._switch(compiled=False)
            self._train(own)

    def give_up_graphs(self) -> bool:
        """Frees the memory that graphs hold beside that of eager passes. Returns whether there were any."""
        had_any = bool(self._replays)
        self._may_replay, self._may_compile, self._replays = False, False, None
        return had_any

    def rehearse_replay(self, own: Pass) -> Rehearsal:
        assert self._replays is not None
        self._eager(own)
        return self._replays.rehearse(own, self._passes.observe(partial(self._eager, own)))

    def rehearse_compiled(self, own: Pass) -> Rehearsal:
        """Compares the fastest way without compiling and the fastest with it, and goes on with the better."""
        usual, passes = self._fastest(own), False
        self._switch(compiled=True)
        try:
            rehearsal = Rehearsal(usual, self._fastest(own))
            passes = rehearsal.passes
        finally:
            if not passes:
                self._switch(compiled=False)
        return rehearsal

    def _train(self, own: Pass) -> None:
        replays = self._replays
        if replays is not None and replays.replay(own):
            return
        if replays is None or not replays.is_candidate(own):
            self._eager(own)
            return
        eager = self._passes.observe(partial(self._eager, own))
        # In float16, a pass may overflow, and is then repeated with a lower loss scale.
        if replays.pays(own, eager, self._steps_left / max(1, self._steps)) and eager.gradient.isfinite().all():
            with self._rehearsing():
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
        except Exception:  # The model cannot be recorded, or its graphs have no room.
            self._may_replay, self._replays = False, None
            return eager
        return rehearsal.found if rehearsal.passes else eager

    def _fastest(self, own: Pass) -> Outcome:
        self._eager(own)
        return self._rehearse_replay(own, self._passes.observe(partial(self._eager, own)))

    def _compiling_pays(self) -> bool:
        if not self._may_compile or len(self._step_seconds) < TIMED_STEPS:
            return False
        return COMPILING_GAIN * self._steps_left * median(self._step_seconds) > COMPILING_SECONDS

    def _switch(self, compiled: bool) -> None:
        self._blocks.are_compiled, self._replays = compiled, self._new_replays()
        self._device.release_memory()

    def _new_replays(self) -> Replays | None:
        return Replays(self._passes.train, self._passes.observe, self._device.kind) if self._may_replay else None

    @contextmanager
    def _rehearsing(self) -> Iterator[None]:
        began = time.perf_counter()
        try:
            yield
        except Exception:  # A machine may lack a compiler, for example. The pass is then computed as before.
            self._device.release_memory()
        self.rehearsed_seconds += time.perf_counter() - began
