"""Trains a healthy recipe with real peers on loopback, and collects what they said and undid."""

import json
import time
import warnings
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any

from forked import FORK, Forked
from swarm_arm import warnings_in

import murmur_mesh

STEP_SECONDS = 0.05
UNDOING = {"reload-refused", "work-given-up", "site-diverged"}


class Member:
    """One site's way into the run."""

    def __init__(self, site: int, sites: int, folder: Path, invitations: Any, algorithm: str) -> None:
        self._site, self._sites, self._invitations, self._algorithm = site, sites, invitations, algorithm
        self._directory = folder / f"site-{site}"

    def options(self) -> dict[str, Any]:
        own = {"name": self._directory.name, "directory": self._directory, "wait_for": self._sites, "linger": 60}
        own |= {"listen": "127.0.0.1:0", "mdns": False, "quiet": True, "wait_timeout": "5m"}
        if self._site:
            return own | {"invitation": self._invitations.get(timeout=300)}
        return own | {"settings": {"averaging.algorithm": self._algorithm, "evaluation.every": 20}}

    def enter(self, model: Any, optimizer: Any, **options: Any) -> murmur_mesh.Swarm:
        swarm = (murmur_mesh.join if self._site else murmur_mesh.start)(model, optimizer, **self.options(), **options)
        self.on_entered(swarm, optimizer[0] if isinstance(optimizer, list) else optimizer)
        return swarm

    def on_entered(self, swarm: murmur_mesh.Swarm, optimizer: Any) -> None:
        self._swarm, self._optimizer = swarm, optimizer
        for _ in range(0 if self._site else self._sites - 1):
            self._invitations.put(swarm.invitation)

    def pause(self) -> None:
        """Stands for a larger model's step."""
        time.sleep(STEP_SECONDS)

    def events(self, kind: str) -> list[dict[str, Any]]:
        lines = (self._directory / "events.jsonl").read_bytes().splitlines()
        return [event for event in map(json.loads, lines) if event["type"] == kind]

    def has_lost_work(self) -> bool:
        """Also by the optimizer's own count of its steps, since a reset might be silent."""
        ages = {int(state["step"]) for state in self._optimizer.state.values()}
        result = self._swarm.result
        return ages != {self._swarm.steps} or not result or bool(result.missing or result.not_shared_with)


class Healthy(ABC):
    sites = 2
    metric: str

    def __init__(self, folder: Path, seed: int) -> None:
        self.folder, self.seed = folder, seed

    @abstractmethod
    def load(self, data: Path) -> None: ...

    @abstractmethod
    def train(self, sites: list[int], member: Member | None) -> float:
        """Trains on these sites' data, and returns the test score."""

    def in_swarm(self, algorithm: str) -> tuple[float, list[str], bool]:
        """The score, all sites' warnings, and whether any work was undone or left out."""
        folder, invitations = self.folder / algorithm, FORK.Queue()

        def train(site: int) -> tuple[float, set[str], bool]:
            member = Member(site, self.sites, folder, invitations, algorithm)
            with warnings.catch_warnings(record=True) as caught:
                score = self.train([site], member)
            said = {str(each.message) for each in caught if each.category is murmur_mesh.MurmurWarning}
            return score, said, member.has_lost_work()

        processes = [Forked(train, site) for site in range(self.sites)]
        scores, said, losses = zip(*(each.result() for each in processes), strict=True)
        reasons = set(warnings_in(folder)).union(*said)
        return scores[0], sorted(reasons), any(losses) or bool(reasons & UNDOING)
