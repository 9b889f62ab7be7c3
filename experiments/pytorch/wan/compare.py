"""murmur beside Flower, DDP with PowerSGD and torchft, at three sites in network namespaces. Prints one table.

Each arm tries three learning rates on validation data with seed 0, and then runs seeds 1 to 3 on test data. Finished
runs are kept in the output folder, so the same command resumes. Needs root, iproute2, Python 3.12 and
`pip install ./python flwr==1.42.0 torchft==0.2.0 opentelemetry-sdk==1.39.0`.
"""

import argparse
import asyncio
import json
import math
import multiprocessing
import os
import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Any

import torch
from site_loop import STEP_SECONDS, Site, alone, fedavg, murmur, power_sgd, streaming_diloco
from slow_network import Host, slow_network
from tasks import SITES, TASKS

STEPS, SEEDS, R = 400, (1, 2, 3), 50
FAST_MEGABITS, ROUND_TRIP_MS = 1000, {"fast": 2, "slow": 50}
MOST_TIMES_MURMUR, TUNING_SECONDS = 5, 1200
ADAMW, SGD = (0.001, 0.003, 0.009), (0.1, 0.3, 0.9)

Curve = list[dict[str, float]]
fork = multiprocessing.get_context("fork")


@dataclass(frozen=True)
class Arm:
    task: str
    link: str
    name: str
    train: Callable[[Site], None]
    rates: tuple[float, ...] = ADAMW
    hosts: int = SITES
    steps: int = STEPS
    is_synchronous: bool = True  # then time does not change what it learns, and it is tuned without padding or link


def arms_of(task: str) -> list[Arm]:
    """The first arm of each link is murmur as its manual advises. Rivals communicate as much as the time allows."""
    arms = [
        Arm(task, "slow", "murmur, sparse", partial(murmur, algorithm="sparse"), is_synchronous=False),
        Arm(task, "fast", "murmur, pairwise", partial(murmur, algorithm="pairwise"), is_synchronous=False),
        Arm(task, "fast", "murmur, all-reduce", partial(murmur, algorithm="all-reduce")),
    ]
    if task == "digits":
        return [
            *arms,
            Arm(task, "slow", "Flower FedAvg, 3 rounds", partial(fedavg, rounds=3), SGD, SITES + 1),
            Arm(task, "fast", "Flower FedAvg, 100 rounds", partial(fedavg, rounds=100), SGD, SITES + 1),
            Arm(task, "fast", "pooled data", partial(alone, pooled=True), hosts=1),
        ]
    return [
        *arms,
        Arm(task, "slow", "DDP, PowerSGD rank 1", partial(power_sgd, rank=1)),
        Arm(task, "fast", "DDP, PowerSGD rank 8", partial(power_sgd, rank=8)),
        Arm(task, "slow", "torchft, every 100", partial(streaming_diloco, every=100, delay=5), hosts=SITES + 1),
        Arm(task, "fast", "torchft, every 20", partial(streaming_diloco, every=20, delay=1), hosts=SITES + 1),
        Arm(task, "fast", "alone", alone, hosts=1),
        Arm(task, "fast", "alone, twice the steps", alone, hosts=1, steps=2 * STEPS),
    ]


async def train(arm: Arm, rate: float, seed: int, limit: float, data: Path, folder: Path) -> Curve:
    """What the first site measured within the limit. A server's link is always fast."""
    torch.manual_seed(seed)
    model = TASKS[arm.task](data)
    is_real = seed > 0 or not arm.is_synchronous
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
    folder = args.output / f"{arm.task} {arm.link} {arm.name} {rate} {seed}".replace(",", "").replace(" ", "-")
    result = folder / "curve.json"

    def measure() -> None:
        result.write_text(json.dumps(asyncio.run(train(arm, rate, seed, limit, args.data, folder))))

    if not result.exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        (process := fork.Process(target=measure)).start()
        process.join()
    return list(json.loads(result.read_text()))


def row(arm: Arm, rate: float, curves: list[Curve], own: list[Curve]) -> str:
    """Means over the seeds, with the range of the scores."""
    better = TASKS[arm.task].better
    ends, scores = [curve[-1] for curve in curves], [curve[-1]["score"] for curve in curves]
    reached = [
        next((point["seconds"] for point in curve if better(point["score"], goal) == point["score"]), None)
        for curve, goal in zip(curves, (each[-1]["score"] for each in own), strict=True)
    ]
    cells = [
        *(arm.task, arm.link, arm.name),
        f"{rate}{'' if rate == arm.rates[1] else ' (edge)'}",
        f"{mean(scores):.3f} ({min(scores):.3f} to {max(scores):.3f})",
        *(f"{mean(end[key] for end in ends):.0f}" for key in ("step", "seconds", "MB")),
        ", ".join("never" if each is None else f"{each:.0f}" for each in reached),
    ]
    return f"| {' | '.join(cells)} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="folder with MNIST's two gzipped t10k files")
    parser.add_argument("output", type=lambda text: Path(text).absolute())
    parser.add_argument("--jobs", type=int, default=2, help="runs at a time; they sleep for most of it")
    parser.add_argument("--only", default="", help="part of 'task link name', such as 'text slow'")
    args = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.optim.AdamW([torch.zeros(1)]).step()  # loads torch's lazy imports once, before the forks
    every = [arm for task in TASKS for arm in arms_of(task)]
    firsts = {(arm.task, arm.link): arm for arm in reversed(every)}
    chosen = [arm for arm in every if args.only in f"{arm.task} {arm.link} {arm.name}"]
    own = list(dict.fromkeys(firsts[arm.task, arm.link] for arm in chosen))
    arms = list(dict.fromkeys(own + chosen))

    with ThreadPoolExecutor(args.jobs) as pool:
        trials = {arm: {rate: pool.submit(run, args, arm, rate, 0) for rate in arm.rates} for arm in arms}
        rates = {}
        for arm, tried in trials.items():
            scores = {job.result()[-1]["score"]: rate for rate, job in tried.items()}
            rates[arm] = scores[TASKS[arm.task].better(score for score in scores if math.isfinite(score))]
        runs: dict[Arm, list[Any]] = {}
        for arm in arms:
            limits = [TUNING_SECONDS] * len(SEEDS)
            if arm not in own:
                limits = [MOST_TIMES_MURMUR * each.result()[-1]["seconds"] for each in runs[firsts[arm.task, arm.link]]]
            runs[arm] = [pool.submit(run, args, arm, rates[arm], *each) for each in zip(SEEDS, limits, strict=True)]
    print("| Task | Link | System | Rate | Score | Steps | Seconds | MB sent by a site | Seconds to murmur's score |")
    print("|---" * 9 + "|")
    for arm in sorted(arms, key=lambda arm: (arm.task, arm.link)):
        print(
            row(arm, rates[arm], *([job.result() for job in runs[each]] for each in (arm, firsts[arm.task, arm.link])))
        )


if __name__ == "__main__":
    main()
