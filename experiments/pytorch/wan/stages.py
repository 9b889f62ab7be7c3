"""Fine-tunes a model on RNNLG's restaurants, unsplit and in three stages behind slow links, in float32.

    PYTHONPATH=python/src python experiments/pytorch/wan/stages.py <RNNLG> <output>

Midway, the built-in host of the last stage is killed, and a new peer takes over under PyTorch. Joiners fetch their
blocks from the swarm. PEFT then scores both exported adapters on test data. A finished arm is not run again.
Needs root, iproute2 and 12 GB of memory.
"""

import argparse
import asyncio
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
from huggingface_hub import snapshot_download
from slow_network import Host, slow_network

Json = dict[str, Any]
MURMUR = ["node", str(Path(__file__).resolve().parents[3] / "bin/murmur.js")]
MEGABITS, ROUND_TRIP_MS = 100, 50
BATCH, VALIDATION_EXAMPLES = 6, 2


def environment(machine: str) -> dict[str, str]:
    return {**os.environ, "MURMUR_PYTHON": sys.executable, "XDG_CACHE_HOME": str(Path("caches", machine).resolve())}


class Peer:
    """`peak` is the resident memory of its processes together, sampled ten times a second."""

    def __init__(self, name: str, host: Host, backend: str, *command: str) -> None:
        self.name, self.peak = name, 0
        self.events: list[Json] = []
        network = ["--listen", f"/ip4/{host.address}/tcp/4001", "--no-mdns", "--no-relay"]
        flags = ["-d", name, "--name", name, "--backend", backend, "--threads", "1", "--json", *network]
        machine = "founder" if command[0] == "start" else name
        self.ended = asyncio.create_task(self._run([*host.prefix, *MURMUR, *command, *flags], environment(machine)))

    async def _run(self, command: list[str], env: dict[str, str]) -> int:
        process = await asyncio.create_subprocess_exec(*command, stdout=subprocess.PIPE, env=env, limit=2**24)
        sampling = asyncio.create_task(self._sample(psutil.Process(process.pid)))
        assert process.stdout
        async for line in process.stdout:
            self.events.append(event := json.loads(line))
            if event.get("type") == "step":
                print(f"{self.name}: step {event['step']}, loss {event['loss']:.3f}", file=sys.stderr)
        sampling.cancel()
        return await process.wait()

    async def _sample(self, process: psutil.Process) -> None:
        while True:
            with suppress(psutil.NoSuchProcess):
                family = [process, *process.children(recursive=True)]
                for _ in range(10):
                    await asyncio.sleep(0.1)
                    self.peak = max(self.peak, sum(each.memory_info().rss for each in family))
            await asyncio.sleep(0)

    def all(self, kind: str) -> list[Json]:
        return [event for event in self.events if event.get("type") == kind]

    async def succeeded(self) -> None:
        if code := await self.ended:
            raise SystemExit(f"{self.name} exited with {code}: {self.events[-1:]}")


async def until(holds: Callable[[], object], *peers: Peer) -> None:
    while not holds():
        for peer in peers:
            if peer.ended.done():
                raise SystemExit(f"{peer.name} ended early: {peer.events[-1:]}")
        await asyncio.sleep(0.1)


async def unsplit(run: list[str]) -> Json:
    with slow_network([MEGABITS], ROUND_TRIP_MS) as hosts:
        # Under a limit, it loads no second base to generate answers for its report, which would flatter the stages.
        peer = Peer("unsplit", hosts[0], "pytorch", "start", *run, "--memory", "12GB")
        await peer.succeeded()
    return {"peak": peer.peak, "plan": peer.all("trainer")}


async def split(run: list[str], steps: int) -> Json:
    Path("split").mkdir()
    shutil.copy("unsplit/identity.key", "split")  # it determines the order of examples
    with slow_network([MEGABITS] * 4, ROUND_TRIP_MS) as hosts:
        first = Peer("split", hosts[0], "pytorch", "start", *run, "--set", "stages=3")
        await until(lambda: first.all("listening"), first)
        join = ["join", first.all("listening")[0]["invitations"][0], "--wait-timeout", "10m"]
        second = Peer("split-1", hosts[1], "cpu", *join, "--host", "stage-1")
        lost = Peer("split-2", hosts[2], "cpu", *join, "--host", "stage-2")
        await until(lambda: len(first.all("step")) >= steps // 2, first, second, lost)
        hosts[2].kill()
        heir = Peer("split-2-new", hosts[3], "pytorch", *join, "--host", "stage-2")
        await asyncio.gather(*(peer.succeeded() for peer in (first, second, heir)))
    peers = [first, second, lost, heir]
    # The killed peer's last records are lost, so each link is counted at an end that survived.
    calls = first.all("calls") + [each for each in second.all("calls") if each["role"] == "initiator"]
    sent = sum(each["bytesSent"] + each["bytesReceived"] for each in calls)
    return {
        "peaks": {peer.name: peer.peak for peer in peers},
        "plans": {peer.name: peer.all("trainer") for peer in peers},
        "bytesPerToken": sent / first.all("step")[-1]["tokens"],
    }


def held_out_losses(base: str, records: list[Json]) -> dict[str, float]:
    """The mean over the answers' tokens, by transformers and PEFT alone."""
    import peft
    import torch
    import transformers

    tokenizer: Any = transformers.AutoTokenizer.from_pretrained(base)

    @torch.no_grad()
    def loss(model: Any) -> float:
        losses = []
        for record in records:
            turn = [{"role": "user", "content": record["prompt"]}]
            prompt = tokenizer.apply_chat_template(turn, add_generation_prompt=True, return_dict=False)
            answer = [*tokenizer.encode(record["completion"], add_special_tokens=False), tokenizer.eos_token_id]
            logits = model(torch.tensor([prompt + answer[:-1]]), logits_to_keep=len(answer)).logits[0]
            losses.append(torch.nn.functional.cross_entropy(logits, torch.tensor(answer), reduction="none"))
        return float(torch.cat(losses).mean())

    model = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)
    found = {"base": loss(model)}
    for arm in ("unsplit", "split"):
        adapted = peft.PeftModel.from_pretrained(model, f"{arm}/peft")
        found[arm] = loss(adapted)
        model = adapted.unload()
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data", type=Path)
    parser.add_argument("output", type=Path)
    parser.add_argument("--base", default="allenai/OLMo-2-0425-1B-Instruct", help="a Hub name or an absolute path")
    parser.add_argument("--steps", type=int, default=12)
    parser.add_argument("--held-out", type=int, default=16, help="test examples, at most 50")
    args = parser.parse_args()
    train, test = ((args.data / f"restaurant-{name}.jsonl").read_text().splitlines() for name in ("train", "test"))
    files = ["*.json", "*.safetensors", "*.txt", "*.jinja"]
    base = args.base if Path(args.base).is_absolute() else snapshot_download(args.base, allow_patterns=files)
    args.output.mkdir(parents=True, exist_ok=True)
    os.chdir(args.output)
    Path("train.jsonl").write_text("\n".join(train[VALIDATION_EXAMPLES:]))
    Path("validation.jsonl").write_text("\n".join(train[:VALIDATION_EXAMPLES]))
    run = ["--base", base, "--data", "train.jsonl", "--validation", "validation.jsonl", "--batch", str(BATCH)]
    run += ["--no-redact"]
    run += ["--steps", str(args.steps), "--set", "adapter.context=96", "--set", "evaluation.every=1000"]
    results = {}
    for name, arm in ("unsplit", lambda: unsplit(run)), ("split", lambda: split(run, args.steps)):
        path = Path(f"{name}.json")
        if not path.exists():
            if Path(name).exists():
                raise SystemExit(f"An earlier attempt was cut short: remove {args.output / name}*")
            path.write_text(json.dumps(asyncio.run(arm())))
        if not Path(name, "peft").exists():
            subprocess.check_call([*MURMUR, "export", name, "--peft", f"{name}/peft"], env=environment("founder"))
        results[name] = json.loads(path.read_text())
    losses = held_out_losses(base, [json.loads(line) for line in test[: args.held_out]])
    shares = {
        "shareOfMemory": max(results["split"]["peaks"].values()) / results["unsplit"]["peak"],
        "shareOfGain": (losses["base"] - losses["split"]) / (losses["base"] - losses["unsplit"]),
    }
    print(json.dumps({**results, "heldOutLoss": losses, **shares}, indent=2))


if __name__ == "__main__":
    main()
