"""murmur beside Flower, DDP with PowerSGD and torchft, at three sites in network namespaces.

Prints one table and draws slow-link.svg in the output folder. Each arm searches its learning rate on validation data
with seed 0, and then runs seeds 1 to 3 on test data. Finished runs are kept, so the same command resumes. Needs root,
iproute2, Python 3.12 and `pip install ./python flwr==1.42.0 torchft==0.2.0 opentelemetry-sdk==1.39.0 matplotlib`.
"""

import argparse
import asyncio
import json
import math
import multiprocessing
import os
import shutil
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import torch
from arms import ARMS, Arm, yardstick
from site_loop import STEP_SECONDS, Site
from slow_network import Host, slow_network
from summary import Curve, Result, draw, table
from tasks import SITES, TASKS

SEEDS, R = (1, 2, 3), 50
FAST_MEGABITS, ROUND_TRIP_MS = 1000, {"fast": 2, "slow": 50, "none": 0}
MOST_TIMES_MURMUR, TUNING_SECONDS = 5, 1200
RATE_FACTOR, MOST_TRIALS = 3, 5

fork = multiprocessing.get_context("fork")


async def train(arm: Arm, rate: float, seed: int, limit: float, data: Path, folder: Path) -> Curve:
    """What the first site measured within the limit. A server's link is always fast."""
    torch.manual_seed(seed)
    model = TASKS[arm.task](data)
    is_real = seed > 0 or not arm.is_synchronous
    if not is_real and not arm.is_murmur:
        os.nice(19)  # leaves the cores to timed runs; a starved murmur peer would count as lost
    link = arm.link if is_real else "fast"
    slow = 8e-6 * sum(each.numel() for each in model.parameters()) / (R * STEP_SECONDS)
    megabits = ([slow if link == "slow" else FAST_MEGABITS] * SITES + [FAST_MEGABITS])[: arm.hosts]
    barrier, points = fork.Barrier(min(SITES, arm.hosts)), fork.SimpleQueue()

    def site(rank: int, hosts: list[Host]) -> None:
        os.setns(os.open(f"/run/netns/{hosts[rank].name}", os.O_RDONLY))
        for output in 1, 2:
            os.dup2(os.open(folder / f"{rank}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND), output)
        torch.manual_seed(1000 * seed + rank)
        addresses, split = [host.address for host in hosts], "test" if seed else "validation"
        arm.train(Site(model, rank, addresses, folder, rate, arm.steps, split, is_real, barrier, points.put))
        signal.pause()  # the others may still need it

    curve: Curve = []
    with slow_network(megabits, ROUND_TRIP_MS[link]) as hosts:
        processes = [fork.Process(target=site, args=(rank, hosts)) for rank in range(arm.hosts)]
        for process in processes:
            process.start()
        deadline = time.monotonic() + TUNING_SECONDS
        while time.monotonic() < deadline and not (curve and curve[-1]["step"] == arm.steps):
            if any(process.exitcode for process in processes):
                raise ChildProcessError(f"A site has failed: see {folder}")
            await asyncio.sleep(0.2)
            while not points.empty():
                deadline = deadline if curve else time.monotonic() + limit
                curve.append(points.get())
    return curve


def run(args: argparse.Namespace, arm: Arm, rate: float, seed: int, limit: float = TUNING_SECONDS) -> Curve:
    folder = args.output / f"{arm.task} {arm.link} {arm.name} {rate:.2g} {seed}".replace(",", "").replace(" ", "-")
    result = folder / "curve.json"

    def measure() -> None:
        result.write_text(json.dumps(asyncio.run(train(arm, rate, seed, limit, args.data, folder))))

    if not result.exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (process := fork.Process(target=measure)).start()
        process.join()
    curve: Curve = json.loads(result.read_text())
    print(folder.name, {key: round(value, 3) for key, value in curve[-1].items()}, file=sys.stderr)
    return curve


def tune(arm: Arm, score: Callable[[float], float]) -> float:
    """Moves by a constant factor until the best rate has a worse one on each side."""
    scores: dict[int, float] = {}
    untried, best = [0, 1], 0
    while untried and len(scores) < MOST_TRIALS:
        scores[untried[0]] = score(arm.first_rate * RATE_FACTOR ** untried[0])
        finite = [power for power in scores if math.isfinite(scores[power])]
        best = TASKS[arm.task].better(finite, key=scores.__getitem__, default=min(scores))
        untried = [power for power in (best + 1, best - 1) if power not in scores]
    if untried:
        print(f"{arm.task} {arm.link} {arm.name}: the best rate is at the edge of those tried", file=sys.stderr)
    return float(arm.first_rate * RATE_FACTOR**best)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="folder with MNIST's two gzipped t10k files")
    parser.add_argument("output", type=lambda text: Path(text).absolute())
    parser.add_argument("--jobs", type=int, default=1, help="runs of murmur at a time, beside thrice as many others")
    parser.add_argument("--only", default="", help="part of 'task link name', such as 'text slow'")
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.optim.AdamW([torch.zeros(1)]).step()  # loads torch's lazy imports once, before the forks
    chosen = [arm for arm in ARMS if args.only in f"{arm.task} {arm.link} {arm.name}"]
    arms = list(dict.fromkeys([*map(yardstick, chosen), *chosen]))
    # A run of murmur keeps about one core busy. The others mostly sleep.
    murmur_slots, other_slots = threading.Semaphore(args.jobs), threading.Semaphore(3 * args.jobs)
    jobs: dict[Arm, Future[Result]] = {}

    def measure(arm: Arm) -> Result:
        slots = murmur_slots if arm.is_murmur else other_slots
        with slots:
            rate = tune(arm, lambda rate: run(args, arm, rate, 0)[-1]["score"])
            if arm == yardstick(arm):
                return Result(rate, [run(args, arm, rate, seed) for seed in SEEDS])
        limits = [MOST_TIMES_MURMUR * curve[-1]["seconds"] for curve in jobs[yardstick(arm)].result().curves]
        with slots:
            return Result(rate, [run(args, arm, rate, *each) for each in zip(SEEDS, limits, strict=True)])

    with ThreadPoolExecutor(len(arms)) as pool:
        for arm in sorted(arms, key=lambda arm: (arm != yardstick(arm), arm.link != "slow")):
            jobs[arm] = pool.submit(measure, arm)
    results = {arm: jobs[arm].result() for arm in ARMS if arm in jobs}
    print(table(results))
    draw(results, args.output / "slow-link.svg")


if __name__ == "__main__":
    main()
