"""Fine-tunes a model in stages for a few steps, generates through its hosts, and repeats both with PEFT alone.

    PYTHONPATH=python/src python experiments/pytorch/large_stages.py <base folder> <RNNLG> <output> pytorch cpu cpu

Each backend that is named computes one stage, in float32, as a process on loopback with a model cache of its own.
Every step trains on the same two examples with SGD, and LoRA's A stays frozen, so that PEFT can repeat the run exactly.
"""

import argparse
import asyncio
import json
import os
import resource
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil

Json = dict[str, Any]
MURMUR = ["node", str(Path(__file__).resolve().parents[2] / "bin/murmur.js")]
NETWORK = ["--listen", "/ip4/127.0.0.1/tcp/0", "--no-mdns"]
STEPS, BATCH, TOKENS = 4, 2, 16
SYSTEM = {"role": "system", "content": "Say it."}


class Command:
    """Runs on a stage's machine. `peak` is the resident memory of its processes, sampled five times a second."""

    def __init__(self, stage: int, *arguments: str) -> None:
        self.peak = 0
        self.events: list[Json] = []
        env = os.environ | {"MURMUR_PYTHON": sys.executable, "XDG_CACHE_HOME": str(Path(f"cache-{stage}").resolve())}
        self._process = psutil.Popen([*MURMUR, *arguments, "--json"], stdout=subprocess.PIPE, env=env)
        self._reading = asyncio.create_task(asyncio.to_thread(self._read))
        self._sampling = asyncio.create_task(self._sample())

    def _read(self) -> None:
        for line in self._process.stdout:
            self.events.append(json.loads(line))

    async def _sample(self) -> None:
        while not self._reading.done():
            with suppress(psutil.NoSuchProcess):
                family = [self._process, *self._process.children(recursive=True)]
                for _ in range(10):
                    await asyncio.sleep(0.2)
                    self.peak = max(self.peak, sum(each.memory_info().rss for each in family))
            await asyncio.sleep(0)

    def all(self, kind: str) -> list[Json]:
        return [event for event in self.events if event.get("type") == kind]

    async def invitation(self, kind: str) -> str:
        while not self.all(kind):
            if self._reading.done():
                raise SystemExit(f"A command ended early: {self.events[-1:]}")
            await asyncio.sleep(0.2)
        return str(self.all(kind)[0]["invitations"][0])

    async def result(self) -> Json:
        await self._reading
        if code := self._process.wait():
            raise SystemExit(f"A command exited with {code}: {self.events[-1:]}")
        return self.events[-1]

    def stop(self) -> None:
        with suppress(psutil.NoSuchProcess):
            self._process.terminate()


async def in_stages(base: str, backends: list[str], prompt: str, rate: float) -> Json:
    commands: list[Command] = []

    def on(stage: int, *arguments: str) -> Command:
        commands.append(Command(stage, *arguments, "--backend", backends[stage], "--threads", "1"))
        return commands[-1]

    run = {
        "base": base,
        "stages": len(backends),
        "activations": "float32",
        "adapter": {"frozenA": 0.03, "context": 96},
        "steps": STEPS,
        "batch": BATCH,
        "optimizer": {"kind": "sgd", "learningRate": rate, "momentum": 0},
        "schedule": {"kind": "constant", "warmup": 0},
        "gradientClip": 0,
        "evaluation": {"every": 1000, "batches": 1},
        "heartbeat": {"timeout": 300},  # All stages share the cores of one machine.
    }
    Path("run.yaml").write_text(json.dumps(run))
    data, later = ["--data", "train.jsonl", "--validation", "validation.jsonl"], range(1, len(backends))
    try:
        site = on(0, "start", "run.yaml", *data, "--no-redact", "-d", "runs/0", *NETWORK)
        join = ["join", await site.invitation("listening"), "--wait-timeout", "10m", *NETWORK]
        peers = [site, *(on(i, *join, "--host", f"stage-{i}", "-d", f"runs/{i}") for i in later)]
        await asyncio.gather(*(peer.result() for peer in peers))
        hosts = [on(i, "lend", f"runs/{i}", "--weights", "float32", *NETWORK) for i in later]
        borrow = [f"--borrow={await host.invitation('lending')}" for host in hosts]
        greedy = ["--chat", "--prompt", prompt, "--tokens", str(TOKENS), "--temperature", "0", "--weights", "float32"]
        writer = on(0, "generate", "runs/0", *greedy, *borrow)
        text = (await writer.result())["text"]
    finally:
        for command in commands:
            command.stop()
    await Command(0, "export", "runs/0", "--peft", "runs/peft").result()
    return {
        "layers": [host.all("lending")[0]["layers"] for host in hosts],
        "losses": [event["loss"] for event in site.all("step")],
        "text": text,
        "trainingPeaks": [peer.peak for peer in peers],
        "generatingPeaks": [each.peak for each in (writer, *hosts)],
    }


def with_peft(base: str, examples: list[list[Json]], prompt: str, rate: float) -> Json:
    import peft
    import torch
    import transformers

    torch.set_num_threads(1)
    tokenizer: Any = transformers.AutoTokenizer.from_pretrained(base)
    whole = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)
    model = peft.PeftModel.from_pretrained(whole, "runs/peft")

    def asking(turns: list[Json]) -> list[int]:
        return list(tokenizer.apply_chat_template(turns, add_generation_prompt=True, return_dict=False))

    asked = torch.tensor([asking([SYSTEM, {"role": "user", "content": prompt}])])
    written = model.generate(input_ids=asked, max_new_tokens=TOKENS, do_sample=False)[0, asked.shape[1] :]
    trained = [tensor.zero_().requires_grad_() for name, tensor in model.named_parameters() if "lora_B" in name]
    optimizer, losses = torch.optim.SGD(trained, rate), []
    for _ in range(STEPS):
        each = []
        for *turns, last in examples:
            answer = [*tokenizer.encode(last["content"], add_special_tokens=False), tokenizer.eos_token_id]
            logits = model(torch.tensor([asking(turns) + answer[:-1]]), logits_to_keep=len(answer)).logits[0]
            each.append(torch.nn.functional.cross_entropy(logits, torch.tensor(answer), reduction="none"))
        loss = torch.cat(each).mean()
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        losses.append(loss.item())
    peak = 1024 * resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return {"losses": losses, "text": tokenizer.decode(written, skip_special_tokens=True), "peak": peak}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "base", "data", "output":
        parser.add_argument(name, type=lambda path: Path(path).resolve())
    parser.add_argument("backends", nargs="+", choices=["cpu", "pytorch"])
    parser.add_argument("--rate", type=float, default=0.02, help="the learning rate; default: %(default)s")
    args = parser.parse_args()
    records = sorted(map(json.loads, (args.data / "restaurant-train.jsonl").open()), key=lambda each: len(str(each)))
    shortest = list({record["prompt"]: record for record in records}.values())[: BATCH + 1]
    examples = [
        [SYSTEM, {"role": "user", "content": each["prompt"]}, {"role": "assistant", "content": each["completion"]}]
        for each in shortest
    ]
    args.output.mkdir(parents=True, exist_ok=True)
    os.chdir(args.output)
    shutil.rmtree("runs", ignore_errors=True)  # The caches stay, so that the base is converted and fetched only once.
    for name, some in ("train", examples[:BATCH]), ("validation", examples[BATCH:]):
        Path(f"{name}.jsonl").write_text("\n".join(json.dumps({"messages": each}) for each in some))
    prompt = shortest[BATCH]["prompt"]
    staged = asyncio.run(in_stages(str(args.base), args.backends, prompt, args.rate))
    print(json.dumps({"stages": staged}), flush=True)
    whole = with_peft(str(args.base), examples[:BATCH], prompt, args.rate)
    print(json.dumps({"peft": whole}))
    if not whole["text"].strip():
        raise SystemExit("PEFT's answer is empty, so the comparison shows nothing. Lower --rate")
    if staged["text"].strip() != whole["text"].strip():
        raise SystemExit("The answers differ")


if __name__ == "__main__":
    main()
