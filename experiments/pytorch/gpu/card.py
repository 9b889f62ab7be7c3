"""Tries murmur on a GPU, with real commands on loopback, and prints a line of figures for each case.

    python experiments/pytorch/gpu/card.py [doctor feature:stages lora:8b:100:long:plain ...]

A case is a function below, followed by its arguments. Without any, all of `CASES` run. Bases have random weights.
MURMUR may name the command, WORK a folder for bases, runs and logs, and TOKENIZER a copy of SmolLM2's tokenizer. With
TINY=1, the cases run on a CPU with a tiny base.
"""

import json
import os
import socket
import sys
import time
import traceback
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from statistics import mean, median

from inputs import TINY, base, examples
from jobs import LOGS, Figures, Job, murmur, python, say, started

LOCAL = ["--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"]
BACKEND = ["--backend", "pytorch"] if TINY else []

LONG_RUN = 100_000
"""A plan of so many steps pays for compiling."""

WARM_STEPS = 100
"""The steps of a long run that are not timed, as it records and compiles in them."""

PAUSE_MS = 400
"""A step that takes so much longer than the median one has paused, to record or to compile."""

CASES = [
    *("tests", "doctor", "evaluate", "serve", "private:64", "lora:135m:100:short:plain:graph"),
    *("lora:8b:60:short:long:plain:graph", "first_hour"),
    *(f"feature:{each}" for each in ("stages", "expert", "privacy", "nf4", "all-reduce")),
    *(f"loop:small:{each}:60:swarm" for each in ("fused", "float16", "bfloat16", "8bit", "compile", "fsdp", "sparse")),
]


def step_times(job: Job, first: int) -> Figures:
    """`step_ms` is the mean from one step's end to the next, so it includes validations and whatever Node does."""
    made = job.events("step")
    if len(made) < first + 2:
        return {"failed": job.text[-400:]}
    timed = made[first:]
    gaps = {after["step"]: after["time"] - before["time"] for before, after in pairwise(made)}
    usual = median(gaps.values())
    return {
        "steps": made[-1]["step"],
        "first_step_after": round(made[0]["time"] / 1e3 - job.began, 1),
        "whole_run_step_ms": round((made[-1]["time"] - made[0]["time"]) / (made[-1]["step"] - made[0]["step"]), 1),
        "step_ms": round((made[-1]["time"] - timed[0]["time"]) / (made[-1]["step"] - timed[0]["step"]), 1),
        "median_computing_ms": round(median(event["stepMs"] for event in timed), 1),
        "pauses": {step: round(ms / 1e3, 1) for step, ms in gaps.items() if ms > usual + PAUSE_MS},
        "losses": [round(mean(event["loss"] for event in part), 2) for part in (made[:3], made[-3:])],
    }


def swarm(name: str, founder: list[object], joiner: list[object]) -> Figures:
    jobs = [murmur(f"{name}-0", "start", *founder, *LOCAL, *BACKEND, "-d", f"{name}-0", "--wait-for", 2)]
    jobs.append(murmur(f"{name}-1", "join", jobs[0].invitation(), *joiner, *LOCAL, *BACKEND, "-d", f"{name}-1"))
    exits = [job.wait() for job in jobs]
    models = [line[6:14] for job in jobs for line in job.text.splitlines() if line.startswith("model ")]
    return {"exits": exits, "models": models, "seconds": jobs[0].seconds} | step_times(jobs[0], 5)


def tests() -> None:
    """The tests that need a card."""
    files = sorted((Path(__file__).parents[3] / "python/tests").glob("test_cuda*.py"))
    os.environ["USE_HUB_KERNELS"] = "0"  # as in the worker, so that the tests need no network
    job = Job("tests", sys.executable, "-m", "pytest", "-q", "--tb=short", "--numprocesses", 1 if TINY else 6, *files)
    say("tests", exit=job.wait(), seconds=job.seconds, summary=job.text.splitlines()[-1])


def doctor() -> None:
    job = murmur("doctor", "doctor", "--verify")
    say("doctor", exit=job.wait(), seconds=job.seconds)


def first_hour() -> None:
    """The commands of the guide to backends, and then what users do with the result."""
    a, b = examples("hour", 300)
    cap = ["--memory", "3GB"]
    say("first-hour", **swarm("hour", ["--base", base("135m"), "--data", a, *cap, "--steps", 60], ["--data", b, *cap]))
    commands: dict[str, list[object]] = {
        "generate": ["--chat", "--prompt", "I lost my card.", "--tokens", 16, *BACKEND],
        "evaluate": ["--data", b, *BACKEND],
        "export": ["--huggingface", "hour-out"],
        "report": [],
    }
    jobs = {command: murmur(f"hour-{command}", command, "hour-0", *flags) for command, flags in commands.items()}
    say("first-hour-after", **{command: job.wait() for command, job in jobs.items()})


def evaluate() -> None:
    """600 short examples. The time after loading is the difference to four examples."""
    jobs = {}
    for count in 4, 600:
        data = examples(f"evaluate-{count}", count)[0]
        jobs[count] = murmur(f"evaluate-{count}", "evaluate", base("135m"), "--data", data, "--answers", 0, *BACKEND)
        jobs[count].wait()
    seconds = {count: job.seconds for count, job in jobs.items()}
    say("evaluate", exits=[job.wait() for job in jobs.values()], seconds=seconds)


def private(batch: str) -> None:
    """A step with and without privacy, at the same size of batch."""
    start = ["--base", base("135m"), "--data", examples("private", 3000)[0], "--no-redact", "--batch", batch]
    for name, flags in ("private-off", []), ("private-on", ["--privacy", "epsilon=8,signal=0"]):
        job = murmur(name, "train", *start, "--steps", 30, *flags, *BACKEND, "-d", name)
        say(name, exit=job.wait(), **step_times(job, 10))


def serve() -> None:
    """Tokens are drawn, since a base with random weights may favour the end. Each user has a seed of their own."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    server = murmur("serve", "serve", base("135m"), "--port", port, *BACKEND)

    def ask(seed: int) -> int:
        body = json.dumps(
            {"prompt": "Once upon a time, there was a", "max_tokens": 128, "temperature": 1, "seed": seed}
        ).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v1/completions", body)
        return json.load(urllib.request.urlopen(request, timeout=90))["usage"]["completion_tokens"]

    try:
        server.find("http://")
        for users in 1, 4:
            if not all(ThreadPoolExecutor(users).map(ask, range(users))):  # The first requests record graphs.
                raise RuntimeError("The server has generated no token")
            began, tokens = time.time(), sum(ThreadPoolExecutor(users).map(ask, range(users)))
            say("serve", users=users, tokens=tokens, tokens_a_second=round(tokens / (time.time() - began), 1))
    finally:
        server.process.terminate()


def feature(name: str) -> None:
    """Two sites with `stages`, an `expert`, `privacy`, `all-reduce`, or too little memory for more than `nf4`."""
    a, b = examples(name, 3000 if name == "privacy" else 300)
    start = ["--base", base("1b" if name == "nf4" else "135m"), "--data", a, "--steps", 10 if name == "privacy" else 30]
    settings = {"stages": "stages=2", "expert": "adapter.expert=true", "all-reduce": "averaging.algorithm=all-reduce"}
    both = {"nf4": ["--memory", "3GB"], "privacy": ["--privacy", "epsilon=8,signal=0"]}.get(name, [])
    founder = [*start, *both, *(["--set", settings[name]] if name in settings else [])]
    say(name, **swarm(name, founder, [*both, *([] if name == "stages" else ["--data", b])]))


def lora(size: str, count: str, *arms: str) -> None:
    """The step of LoRA in a `short` run of `count` steps, in a `long` one, at two sites (`swarm`), and under PEFT.

    PEFT's arms are the modes of peft_loop.py. Two sites share the card, so their limit is twice one's time.
    """
    a, b = examples(f"lora-{size}", 2000, "short" if size == "135m" else "long")
    start = ["--base", base(size), "--data", a, "--no-redact", "--steps"]
    for arm in arms:
        name = f"lora-{size}-{arm}"
        if arm == "swarm":
            say(name, **swarm(name, [*start, count], ["--data", b, "--no-redact"]))
        elif arm == "short":
            job = murmur(name, "train", *start, count, *BACKEND, "-d", name)
            say(name, exit=job.wait(), seconds=job.seconds, **step_times(job, 5))
        elif arm == "long":
            job = murmur(name, "train", *start, LONG_RUN, *BACKEND, "-d", name)
            while job.is_running and len(job.events("step")) < WARM_STEPS + int(count):
                time.sleep(0.5)
            job.process.kill()
            say(name, **step_times(job, WARM_STEPS))
        else:
            say(name, **python(name, "peft_loop.py", base(size), a, count, arm).result())


def loop(model: str, variant: str, count: str, *arms: str) -> None:
    """A user's loop of own_loop.py, without murmur (`plain`) and with a partner (`swarm`)."""
    name, loop = f"loop-{model}-{variant}", ("own_loop.py", model, variant, count)
    if "plain" in arms:
        say(f"{name}-plain", **python(f"{name}-plain", *loop, "plain").result())
    if "swarm" in arms:
        founder = python(f"{name}-0", *loop, "start")
        partner = python(f"{name}-1", *loop, founder.invitation(), *["light"] * (model != "small"))
        say(name, **founder.result(), partner=partner.result().get("model"))


if __name__ == "__main__":
    has_failed = False
    for case in sys.argv[1:] or CASES:
        function, *arguments = case.split(":")
        try:
            globals()[function](*arguments)
        except Exception:
            has_failed = True
            say(case, failed=traceback.format_exc()[-800:])
        finally:
            for process in started:
                process.kill()
    print(f"The logs and figures are in {LOGS}", file=sys.stderr)
    sys.exit(has_failed)
