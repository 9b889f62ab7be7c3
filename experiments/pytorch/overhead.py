"""What the mesh costs a PyTorch loop: two sites on loopback, one thread each. Needs `pip install ./python psutil`.

Each site prints the share of its time in `swarm.step`, and its peak resident memory, peer process included, beyond
that of the model alone, in float32 copies of the model.
"""

import argparse
import json
import multiprocessing
import tempfile
import threading
import time
from contextlib import suppress
from multiprocessing.queues import Queue

import psutil
import torch
from torch import nn

import murmur_mesh

WIDTH = 1000


class PeakMemory:
    def __init__(self) -> None:
        self._before = self._peak = psutil.Process().memory_info().rss
        threading.Thread(target=self._sample, daemon=True).start()

    def take(self) -> int:
        """The most additional bytes since the last call."""
        peak, self._peak = self._peak, 0
        return int(peak - self._before)

    def _sample(self) -> None:
        own = psutil.Process()
        while True:
            with suppress(psutil.NoSuchProcess):
                resident = sum(process.memory_info().rss for process in (own, *own.children()))
                self._peak = max(self._peak, resident)
            time.sleep(0.2)


def site(args: argparse.Namespace, invitations: "Queue[str]", directory: str, is_founder: bool) -> None:
    torch.set_num_threads(1)
    model = nn.Sequential(*(nn.Linear(WIDTH, WIDTH) for _ in range(args.millions)))
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-4, fused=True)

    def step() -> float:
        if args.idle:
            time.sleep(0.05)
            optimizer.step()
            return 0.0
        inputs = torch.randn(args.batch, WIDTH)
        loss = (model(inputs) - inputs).square().mean()
        loss.backward()
        optimizer.step()
        optimizer.zero_grad(set_to_none=False)
        return float(loss.item())

    step()
    memory, in_mesh = PeakMemory(), 0.0
    options: murmur_mesh.Options = {"listen": "/ip4/127.0.0.1/tcp/0", "mdns": False, "quiet": True}
    options["directory"] = directory
    options["allow_missing"] = True  # each site goes by its own clock, so one may end first
    with (
        murmur_mesh.start(model, optimizer, settings={"averaging.algorithm": "pairwise"}, **options)
        if is_founder
        else murmur_mesh.join(model, optimizer, invitations.get(), **options)
    ) as swarm:
        invitations.put(swarm.invitation)
        swarm.step(step())  # waits for the other site
        peaks = {"joining": memory.take()}
        begun = time.perf_counter()
        while (seconds := time.perf_counter() - begun) < args.seconds:
            loss = step()
            before = time.perf_counter()
            swarm.step(loss)
            in_mesh += time.perf_counter() - before
        peaks["training"] = memory.take()
        report = {"founder": is_founder, "steps": swarm.steps, "exchanges": swarm.exchanges}
    peaks["leaving"] = memory.take()
    copies = {phase: round(peak / (4e6 * args.millions), 2) for phase, peak in peaks.items()}
    print(json.dumps({**report, "share": round(in_mesh / seconds, 4), "copies": copies}))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--millions", type=int, default=10, help="of parameters")
    parser.add_argument("--batch", type=int, default=64, help="rows per step")
    parser.add_argument("--seconds", type=float, default=30, help="of training")
    parser.add_argument("--idle", action="store_true", help="sleep 50 ms instead of computing a step")
    args = parser.parse_args()
    context = multiprocessing.get_context("spawn")
    invitations = context.Queue()
    with tempfile.TemporaryDirectory() as folder:
        sites = [context.Process(target=site, args=(args, invitations, f"{folder}/{i}", i == 0)) for i in range(2)]
        for process in sites:
            process.start()
        for process in sites:
            process.join()
    raise SystemExit(any(process.exitcode for process in sites))


if __name__ == "__main__":
    main()
