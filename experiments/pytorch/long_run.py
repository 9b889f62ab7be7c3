"""Twelve sites plan 100,000 steps on MNIST. They are preempted at random, and one loss spike is rolled back.

PYTHONPATH=python/src python experiments/pytorch/long_run.py <folder with MNIST's test files> <new folder>

The control has no faults: --undisturbed STEPS, with the "steps" that this run prints. Needs psutil.
"""

import argparse
import json
import multiprocessing
import random
import signal
import subprocess
import sys
import time
from contextlib import suppress
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Any

import psutil
import torch

import murmur_mesh

sys.path.append(str(Path(__file__).parent / "recipes"))
from image_problems import mlp

SITES, PLANNED, BATCH, RATE = 12, 100_000, 16, 5e-4
SETTINGS = {
    "averaging.algorithm": "sparse",
    "averaging.every": 10,
    "evaluation.every": 50,
    "heartbeat.interval": 3,
    "heartbeat.timeout": 20,
}
SECONDS_BETWEEN_PREEMPTIONS, SECONDS_AWAY = (60, 180), (5, 40)
CLONE = Path(__file__).resolve().parents[2]
FORK = multiprocessing.get_context("fork")


class Run:
    def __init__(self, data: Path, folder: Path, step_seconds: float) -> None:
        self.folder, self.step_seconds = folder, step_seconds
        self.problem = mlp(data, width=64)
        self.has_wrong_rate, self.steps = FORK.RawValue("b"), FORK.RawArray("i", SITES)
        self.sites: dict[int, BaseProcess] = {}
        self.began = time.monotonic()

    def start(self, site: int) -> None:
        self.sites[site] = FORK.Process(target=self._train, args=(site,), daemon=True)
        self.sites[site].start()

    def preempt(self, sites: list[int], number: signal.Signals) -> None:
        """Signals loops and peers, as a scheduler does."""
        self.note(signal=number.name, sites=sites)
        for loop in (psutil.Process(self.sites[site].pid) for site in sites):
            for process in loop, *loop.children():
                with suppress(psutil.NoSuchProcess):
                    process.send_signal(number)
        time.sleep(random.uniform(*SECONDS_AWAY))
        for site in sites:
            self.sites[site].join(120)
            self.start(site)

    def spike_and_roll_back(self) -> None:
        """The last site is away when the order is given."""
        self.await_step(self.steps[0] + 40)
        self.has_wrong_rate.value = True
        self.await_step(self.steps[0] + 20)
        self.has_wrong_rate.value = False
        self.sites[SITES - 1].terminate()
        self.sites[SITES - 1].join(120)
        self.note(alerts=[alert["kind"] for alert in self.murmur("status")["alerts"]])
        self.note(rollback=self.murmur("rollback")["step"])
        time.sleep(SECONDS_AWAY[0])
        self.start(SITES - 1)

    def await_step(self, step: int) -> None:
        while self.steps[0] < step:
            if failed := [site for site, process in self.sites.items() if not process.is_alive()]:
                raise SystemExit(f"Sites {failed} have ended: see their logs in {self.folder}")
            time.sleep(0.1)

    def finish(self) -> None:
        self.murmur("stop")
        for process in self.sites.values():
            process.join(300)
        results = [json.loads(path.read_text()) for path in self.folder.glob("*.json")]
        steps = sum(site["steps"] for site in self.murmur("report")["sites"]) // SITES
        self.note(ended=len(results), models=len({each["model"] for each in results}), steps=steps, **results[0])

    def note(self, **facts: object) -> None:
        """With the memory and disk of the first site, which is never preempted."""
        sizes = {"peerMB": 0.0, "logsMB": 0.0, "modelsMB": 0.0}
        with suppress(psutil.NoSuchProcess, FileNotFoundError):
            for path in (self.folder / "0").rglob("*.*"):
                sizes["logsMB" if path.suffix == ".jsonl" else "modelsMB"] += path.stat().st_size
            sizes["peerMB"] = sum(peer.memory_info().rss for peer in psutil.Process(self.sites[0].pid).children())
        when = {"minute": round((time.monotonic() - self.began) / 60, 1), "step": self.steps[0]}
        print(json.dumps(when | {key: round(size / 1e6, 1) for key, size in sizes.items()} | facts), flush=True)

    def murmur(self, command: str) -> Any:
        words = ["npx", "murmur", command, str(self.folder / "0"), "--json"]
        return json.loads(subprocess.check_output(words, cwd=CLONE).splitlines()[-1])

    def _train(self, site: int) -> None:
        sys.stderr = (self.folder / f"{site}.log").open("a", 1)
        torch.seed()
        problem = self.problem
        # Each site has half of the digits, and no image in common with another.
        training, validation = (
            each[(torch.arange(len(each)) % (SITES // 2) == site // 2) & (each.groups % 2 == site % 2)]
            for each in (problem.training, problem.validation)
        )
        optimizer = torch.optim.AdamW(problem.trained(), RATE, fused=True)
        with self._enter(site, optimizer, evaluate=lambda: problem.scores(validation)) as swarm:
            while swarm.steps < PLANNED:
                optimizer.param_groups[0]["lr"] = 1 if self.has_wrong_rate.value else RATE
                loss = problem.loss(training[torch.randint(len(training), (BATCH,))])
                loss.backward()
                optimizer.step()
                optimizer.zero_grad()
                time.sleep(self.step_seconds)
                swarm.step(loss.item(), tokens=BATCH)
                self.steps[site] = swarm.steps
        assert swarm.result
        result = {"model": swarm.result.model, "missing": swarm.result.missing, "remedy": swarm.result.remedy}
        (self.folder / f"{site}.json").write_text(json.dumps(result | problem.scores(problem.test)))

    def _enter(self, site: int, optimizer: torch.optim.Optimizer, **options: Any) -> murmur_mesh.Swarm:
        options |= {
            "name": f"site-{site}",
            "directory": self.folder / str(site),
            "listen": "127.0.0.1:0",
            "mdns": False,
        }
        options |= {"total_steps": PLANNED, "skip_steps": True, "wait_for": SITES, "wait_timeout": "10m"}
        invitation = self.folder / "invitation"
        if site:
            while not (invitation.exists() and invitation.read_text()):
                time.sleep(0.2)
            return murmur_mesh.join(self.problem.model, optimizer, invitation.read_text(), **options)
        swarm = murmur_mesh.start(self.problem.model, optimizer, settings=SETTINGS, **options)
        invitation.write_text(swarm.invitation or "")
        return swarm


def disturb(run: Run, seconds: float) -> None:
    end, has_spiked = time.monotonic() + seconds, False
    while (pause := random.uniform(*SECONDS_BETWEEN_PREEMPTIONS)) < end - time.monotonic():
        time.sleep(pause)
        if not has_spiked and end - time.monotonic() < seconds / 2:
            has_spiked = True
            run.spike_and_roll_back()
        else:
            sites = random.sample(range(1, SITES), random.choice([1, 1, 2, 3, 7]))
            run.preempt(sites, random.choice([signal.SIGTERM, signal.SIGKILL]))
    time.sleep(max(0, end - time.monotonic()))
    run.await_step(run.steps[0] + 40)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--minutes", type=float, default=45)
    parser.add_argument("--step-seconds", type=float, default=1.5)
    parser.add_argument("--undisturbed", type=int, metavar="STEPS")
    options = parser.parse_args()
    options.folder.mkdir(parents=True)
    random.seed(0)
    torch.manual_seed(0)
    torch.set_num_threads(1)
    run = Run(options.data, options.folder.resolve(), options.step_seconds)
    torch.optim.AdamW(run.problem.trained()).step()  # imports, once, what every restart would
    for site in range(SITES):
        run.start(site)
    run.await_step(options.undisturbed or 1)
    if not options.undisturbed:
        disturb(run, 60 * options.minutes)
    run.note()
    run.finish()


if __name__ == "__main__":
    main()
