"""Recipes under secure all-reduce, beside a site alone and pooled data. Needs what table.py needs."""

import argparse
import asyncio
import copy
import json
import os
import signal
import tempfile
import threading
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import torch
import transformers
from forked import Forked
from recipe import Training
from rows import ROWS
from swarm_arm import Host, SwarmArm, sent_bytes

import murmur_mesh

SETTINGS: dict[str, object] = {"averaging.algorithm": "all-reduce", "averaging.secure": True}
MID_SUM_BYTES = 10_000


@dataclass(frozen=True)
class Case:
    row: str
    ratio: float
    sites: int = 4
    steps: int | None = None
    round_trip_ms: float = 0
    killed_at: int | None = None


CASES = {
    "encoder-lora": Case("encoder-lora", 0.02),
    "digits-ten": Case("digits-ten", 5, sites=10),
    "causal-lora": Case("causal-lora", 1),
    "causal-lora-distant": Case("causal-lora", 1, round_trip_ms=80),
    "encoder-ten": Case("encoder-full", 2, sites=10, steps=100),
    "digits-four": Case("two-rates", 5),
    "digits-killed": Case("two-rates", 5, killed_at=40),
}


class SecureArm(SwarmArm):
    killed_at: int | None = None
    skips_steps = True
    most_slowdown = 20

    def _site(self, site: int, host: Host) -> dict[str, Any]:
        if site == 1 and self.killed_at:
            try:
                Forked(super()._site, site, host).result()
            except ChildProcessError:
                self.killed_at = None
        return super()._site(site, host)

    def _loop(self, site: int, swarm: murmur_mesh.Swarm) -> dict[str, float]:
        """A step waits for its sum inside the optimizer, so only its processor time may count as device time."""
        ends, began = [], time.thread_time()
        for loss in self._training.steps([site], first=swarm.steps):
            computed = time.thread_time() - began
            ends.append(time.monotonic())
            swarm.step(loss)
            self._steps[site] = swarm.steps
            time.sleep(max(0, self._swarm.step_seconds - computed))
            if site == 1 and swarm.steps == self.killed_at:
                self._invitations.put(swarm.invitation)
                threading.Thread(target=die_in_mid_sum).start()
            began = time.thread_time()
        return {"loop": (ends[-1] - ends[0]) / ((len(ends) - 1) * self._swarm.step_seconds), "device": 1}


def die_in_mid_sum() -> None:
    before, own = sent_bytes(), os.getpid()
    peers = [int(pid) for path in Path("/proc/self/task").glob("*/children") for pid in path.read_text().split()]
    while sent_bytes() < before + MID_SUM_BYTES:
        time.sleep(0.002)
    for pid in *peers, own:
        os.kill(pid, signal.SIGKILL)


def run(case: Case, data: Path, seed: int) -> dict[str, Any]:
    row = ROWS[case.row]
    recipe = replace(row.recipe, sites=case.sites, steps=case.steps or row.recipe.steps)
    problem = recipe.load(data, seed)
    swarm, alone, pooled = (
        Training(recipe, copy.deepcopy(problem), row.rates[len(row.rates) // 2], seed) for _ in "123"
    )
    with tempfile.TemporaryDirectory() as folder:
        arm = SecureArm(swarm, replace(row.swarm, ratio=case.ratio, settings=SETTINGS), Path(folder))
        arm.killed_at, arm.round_trip_ms = case.killed_at, case.round_trip_ms
        found = asyncio.run(arm.run())
    list(alone.steps([0]))
    list(pooled.steps(range(case.sites)))
    scores = {"alone": alone.outcome(), "secure": found, "pooled": pooled.outcome()}
    costs = {key: found[key] for key in ("loop", "MB", "megabits", "one_hash", "warnings")}
    return {name: round(each[row.metric], 3) for name, each in scores.items()} | costs


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--seed", type=int, default=0)
    arguments = parser.parse_args()
    torch.set_num_threads(1)
    transformers.logging.set_verbosity_error()
    torch.set_flush_denormal(True)
    for name in arguments.cases:
        print(name, json.dumps(run(CASES[name], arguments.data, arguments.seed)), flush=True)
