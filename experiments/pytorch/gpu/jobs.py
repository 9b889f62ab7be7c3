"""Runs the murmur command and the scripts of this folder as processes. Logs and figures go to WORK/logs."""

import json
import os
import re
import shlex
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from inputs import WORK

Figures = dict[str, Any]

LOGS = WORK / "logs"
LOGS.mkdir(parents=True, exist_ok=True)

PATIENCE = 300
"""The seconds after which a job is killed, so that one that hangs leaves the card to the other cases."""

os.environ.setdefault("DEBUG", "murmur:discarded")  # The logs then say why a faster way was not used.


started: list[subprocess.Popen[bytes]] = []


class Job:
    def __init__(self, name: str, *command: object) -> None:
        self.name, self.began, self.seconds = name, time.time(), 0.0
        with (LOGS / f"{name}.log").open("w") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.process = subprocess.Popen(list(map(str, command)), cwd=WORK, **streams)  # type: ignore[call-overload]
        started.append(self.process)

    @property
    def text(self) -> str:
        return (LOGS / f"{self.name}.log").read_text()

    @property
    def is_running(self) -> bool:
        return self.process.poll() is None and time.time() < self.began + PATIENCE

    def find(self, pattern: str) -> str:
        while not (found := re.search(pattern, self.text)):
            if not self.is_running:
                raise RuntimeError(f"{self.name} has ended or hangs: {self.text[-600:]}")
            time.sleep(0.2)
        return found[0]

    def invitation(self) -> str:
        return self.find(r"/ip4/127[^'\"\s]+#[^'\"\s]+")

    def wait(self) -> int:
        try:
            self.process.wait(self.began + PATIENCE - time.time())
        except subprocess.TimeoutExpired:
            self.process.kill()
        code: int = self.process.wait()
        self.seconds = self.seconds or round(time.time() - self.began, 1)
        return code

    def result(self) -> Figures:
        """The last line of JSON that it prints."""
        code, lines = self.wait(), [line for line in self.text.splitlines() if line.startswith("{")]
        return json.loads(lines[-1]) if lines and not code else {"failed": self.text[-400:]}

    def events(self, kind: str) -> list[Figures]:
        """The events of a run whose directory has this job's name."""
        lines = [line for path in (WORK / self.name).glob("events.jsonl") for line in path.read_text().split("\n")[:-1]]
        return [json.loads(line) for line in lines if f'"type":"{kind}"' in line]


def murmur(name: str, *arguments: object) -> Job:
    return Job(name, *shlex.split(os.environ.get("MURMUR", "murmur")), *arguments)


def python(name: str, script: str, *arguments: object) -> Job:
    return Job(name, sys.executable, Path(__file__).with_name(script), *arguments)


def say(case: str, **figures: object) -> None:
    line = json.dumps({"case": case, **figures})
    print(line, flush=True)
    with (LOGS / "figures.jsonl").open("a") as file:
        print(line, file=file)
