"""Tokens a second of two stages behind a link that is their limit, for this checkout and another one.

    python experiments/pytorch/wan/stage_speed.py <SmolLM2 folder> <RNNLG> <other checkout>

Each checkout runs a site and a host as real processes, with its default settings, in network namespaces. Both train at
the same time. SmolLM2 is cut to two thin blocks and 4,096 tokens, so that a CPU outruns the link.
Needs root and iproute2.
"""

import argparse
import asyncio
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import slow_network
from safetensors import deserialize
from slow_network import Host

Json = dict[str, Any]
BLOCKS, UNITS, VOCABULARY, ROUND_TRIP_MS = 2, 128, 4096, 50
UNMEASURED_STEPS = 4
slow_network.QUEUE_SECONDS = 1  # the usual queue would hold only a few packets at this rate


def cut_model(source: Path, folder: Path) -> None:
    shutil.copytree(source, folder, ignore=shutil.ignore_patterns("*.safetensors", ".*", "vocab.json", "merges.txt"))
    config = json.loads((source / "config.json").read_text())
    sizes = {config["vocab_size"]: VOCABULARY, config["intermediate_size"]: UNITS}
    config |= {"num_hidden_layers": BLOCKS, "vocab_size": VOCABULARY, "intermediate_size": UNITS}
    (folder / "config.json").write_text(json.dumps(config))
    tokenizer = json.loads((source / "tokenizer.json").read_text())
    pieces = tokenizer["model"]
    pieces["vocab"] = {piece: number for piece, number in pieces["vocab"].items() if number < VOCABULARY}
    pieces["merges"] = [each for each in pieces["merges"] if "".join(each).replace(" ", "") in pieces["vocab"]]
    (folder / "tokenizer.json").write_text(json.dumps(tokenizer))
    header, data = {}, b""
    for name, tensor in deserialize((source / "model.safetensors").read_bytes()):
        if ".layers." in name and int(name.split(".")[2]) >= BLOCKS:
            continue
        shape = [sizes.get(size, size) for size in tensor["shape"]]
        values = np.frombuffer(tensor["data"], np.uint16).reshape(tensor["shape"])[tuple(map(slice, shape))].tobytes()
        header[name] = {"dtype": tensor["dtype"], "shape": shape, "data_offsets": [len(data), len(data) + len(values)]}
        data += values
    text = json.dumps(header).encode()
    (folder / "model.safetensors").write_bytes(len(text).to_bytes(8, "little") + text + data)


async def measure(name: str, checkout: Path, hosts: list[Host], args: argparse.Namespace) -> Json:
    async def peer(index: int, *command: str) -> asyncio.subprocess.Process:
        network = ["--listen", f"/ip4/{hosts[index].address}/tcp/4001", "--no-mdns", "--no-relay"]
        flags = ["-d", f"{name}-{index}", "--backend", "cpu", "--threads", "1", "--json", *network]
        murmur = [*hosts[index].prefix, "node", str(checkout / "bin/murmur.js")]
        # Both share a cache, so that the blocks need not cross the link.
        env = os.environ | {"XDG_CACHE_HOME": str(Path(f"{name}-cache").resolve())}
        output = subprocess.DEVNULL if index else subprocess.PIPE
        options: Json = {"stdout": output, "env": env, "limit": 2**24, "start_new_session": True}
        return await asyncio.create_subprocess_exec(*murmur, *command, *flags, **options)

    run = ["--base", "./base", "--data", "train.jsonl", "--validation", "validation.jsonl", "--steps", "1000"]
    site = await peer(0, "start", *run, "--no-redact", "--set", "stages=2", "--set", "heartbeat.timeout=120")
    assert site.stdout
    events: dict[str, list[Json]] = {"step": [], "calls": [], "pipeline": [], "warning": []}
    async for line in site.stdout:
        event = json.loads(line)
        events.get(event.get("type"), []).append(event)
        if event.get("type") == "listening":
            await peer(1, "join", event["invitations"][0], "--wait-timeout", "10m")
        if event.get("type") == "step":
            print(f"{name}: step {event['step']}, loss {event['loss']:.3f}", file=sys.stderr)
        if len(events["step"]) == UNMEASURED_STEPS + args.steps:
            break
    else:
        raise SystemExit(f"{name} ended early: {line!r}")
    for host in hosts:
        host.kill()
    first, last = events["step"][UNMEASURED_STEPS - 1], events["step"][-1]
    seconds = (last["time"] - first["time"]) / 1000
    sent = sum(each["bytesSent"] for each in events["calls"] if each["time"] > first["time"])
    return {
        "tokensPerSecond": (last["tokens"] - first["tokens"]) / seconds,
        "shareOfLink": 8 * sent / seconds / (args.megabits * 1e6),
        "computing": sum(each["stepMs"] for each in events["step"][UNMEASURED_STEPS:]) / 1000 / seconds,
        "pipeline": events["pipeline"],
        "warnings": [each["message"] for each in events["warning"]],
    }


async def compare(args: argparse.Namespace) -> Json:
    with slow_network.slow_network([args.megabits] * 4, ROUND_TRIP_MS) as hosts:
        here = Path(__file__).resolve().parents[3]
        own, other = await asyncio.gather(
            measure("this", here, hosts[:2], args), measure("other", args.other, hosts[2:], args)
        )
    return {"this": own, "other": other, "ratio": own["tokensPerSecond"] / other["tokensPerSecond"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "model", "data", "other":
        parser.add_argument(name, type=lambda text: Path(text).resolve())
    parser.add_argument("--megabits", type=float, default=0.6)
    parser.add_argument("--steps", type=int, default=8, help="that are measured")
    args = parser.parse_args()
    lines = (args.data / "restaurant-train.jsonl").read_text().splitlines()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        cut_model(args.model, Path("base"))
        Path("train.jsonl").write_text("\n".join(lines[2:]))
        Path("validation.jsonl").write_text("\n".join(lines[:2]))
        print(json.dumps(asyncio.run(compare(args)), indent=2))


if __name__ == "__main__":
    main()
