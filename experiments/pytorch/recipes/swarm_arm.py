"""Trains in a swarm: each site is a process with its own peer, in a network namespace behind a shaped link."""

import asyncio
import json
import os
import sys
import time
from pathlib import Path
from typing import Any

from forked import FORK, Forked
from recipe import Training
from rows import Swarm

import murmur_mesh

sys.path.append(str(Path(__file__).parents[1] / "wan"))
from slow_network import Host, slow_network

ROUND_TRIP_MS, PROGRESS_SECONDS = 20, 15


class SwarmArm:
    round_trip_ms: float = ROUND_TRIP_MS
    skips_steps = False
    most_slowdown = 5

    def __init__(self, training: Training, swarm: Swarm, folder: Path) -> None:
        self._training, self._swarm, self._folder = training, swarm, folder
        self._recipe = training.recipe
        self._invitations = FORK.SimpleQueue()
        self._steps = FORK.RawArray("i", self._recipe.sites)

    async def run(self) -> dict[str, Any]:
        """The first site's outcome, and the greatest times and traffic of any site."""
        parameters = sum(value.numel() for value in self._training.problem.trained())
        megabits = round(8e-6 * parameters / (self._swarm.ratio * self._swarm.step_seconds), 2)
        with slow_network([megabits] * self._recipe.sites, self.round_trip_ms) as hosts:
            sites = await self._gather([Forked(self._site, *each) for each in enumerate(hosts)])
        hashes = {site.pop("hash") for site in sites}
        return {
            **sites[0],
            **{key: max(site[key] for site in sites) for key in ("loop", "device", "ending", "MB")},
            "megabits": megabits,
            "one_hash": len(hashes) == 1 and None not in hashes,
            "warnings": warnings_in(self._folder),
        }

    async def _gather(self, sites: list[Forked]) -> list[dict[str, Any]]:
        results: dict[Forked, dict[str, Any]] = {}
        limit = round(300 + self.most_slowdown * self._recipe.steps * self._swarm.step_seconds)
        for second in range(1, limit):
            await asyncio.sleep(1)
            results |= {site: site.result() for site in sites if site not in results and site.done()}
            if len(results) == len(sites):
                return [results[site] for site in sites]
            if second % PROGRESS_SECONDS == 0:
                print(f"  step {min(self._steps)} of {self._recipe.steps}", file=sys.stderr)
        raise TimeoutError(f"at step {min(self._steps)} after {limit} s")

    def _site(self, site: int, host: Host) -> dict[str, Any]:
        with Path("/run/netns", host.name).open() as namespace:
            os.setns(namespace, os.CLONE_NEWNET)
        with self._enter(site, host) as swarm:
            times = self._loop(site, swarm)
            ended = time.monotonic()
        return {
            **times,
            "ending": time.monotonic() - ended,
            "MB": sent_bytes() / 1e6,
            "hash": swarm.result and swarm.result.model,
            **({} if site else self._training.outcome()),
        }

    def _enter(self, site: int, host: Host) -> murmur_mesh.Swarm:
        model, optimizer = self._training.problem.model, self._training.optimizer
        options = {
            "name": f"site-{site}",
            "directory": self._folder / f"site-{site}",
            "listen": f"{host.address}:4001",
            "wait_for": self._recipe.sites,
            "total_steps": self._recipe.steps,
            "mdns": False,
            "quiet": True,
            **({"skip_steps": True} if self.skips_steps else {}),
        }
        if site:
            return murmur_mesh.join(model, optimizer, self._invitations.get(), **options)
        swarm = murmur_mesh.start(model, optimizer, settings=self._swarm.settings, **options)
        for _ in range(self._recipe.sites - 1):
            self._invitations.put(swarm.invitation)
        return swarm

    def _loop(self, site: int, swarm: murmur_mesh.Swarm) -> dict[str, float]:
        """Times over the planned device time. If "device" is well above 1, the machine was too busy."""
        ends, device = [time.monotonic()], []
        for loss in self._training.steps([site]):
            time.sleep(max(0, ends[-1] + self._swarm.step_seconds - time.monotonic()))
            device.append(time.monotonic() - ends[-1])
            swarm.step(loss, tokens=self._recipe.batch)
            ends.append(time.monotonic())
            self._steps[site] += 1
        planned = (self._recipe.steps - 1) * self._swarm.step_seconds  # the first step waits for all to join
        return {"loop": (ends[-1] - ends[1]) / planned, "device": sum(device[1:]) / planned}


def sent_bytes() -> int:
    return int(Path("/proc/net/dev").read_text().split("eth0:")[1].split()[8])


def warnings_in(folder: Path) -> dict[str, str]:
    """One message for each reason."""
    events = (json.loads(line) for log in folder.rglob("events.jsonl") for line in log.read_bytes().splitlines())
    return {event["reason"]: event["message"] for event in events if event.get("type") == "warning"}
