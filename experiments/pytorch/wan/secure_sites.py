"""Four sites fine-tune with `--secure` behind links of 20 Mb/s, each on one domain of RNNLG. Needs root and iproute2.

Prints the test loss over all domains, beside the first site alone and pooled data with four times the batch.
"""

import argparse
import asyncio
import json
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from slow_network import slow_network

MURMUR = ["node", str(Path(__file__).parents[3] / "bin" / "murmur.js")]
DOMAINS = ["hotel", "laptop", "restaurant", "tv"]
MEGABITS, ROUND_TRIP_MS = 20, 50
VALIDATION, TEST = 2, 15


async def murmur(
    *arguments: object, prefix: Sequence[str] = (), invitation: asyncio.Future[str] | None = None
) -> list[dict[str, Any]]:
    command = [*prefix, *MURMUR, *map(str, arguments), "--json", "--quiet", "--threads=1"]
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE, limit=2**24)
    assert process.stdout
    lines = []
    async for line in process.stdout:
        lines.append(json.loads(line))
        if invitation and not invitation.done() and lines[-1].get("invitations"):
            invitation.set_result(lines[-1]["invitations"][0])
    if await process.wait():
        raise ChildProcessError(f"murmur {arguments[0]} failed: {lines[-1:]}")
    return lines


def write_files(data: Path, output: Path) -> None:
    def rows(domains: list[str], split: str, part: slice) -> str:
        files = [(data / f"{domain}-{split}.jsonl").read_text().splitlines(keepends=True) for domain in domains]
        return "".join(row for file in files for row in file[part])

    output.mkdir(parents=True, exist_ok=True)
    for name, domains in ({domain: [domain] for domain in DOMAINS} | {"pooled": DOMAINS}).items():
        (output / f"{name}.jsonl").write_text(rows(domains, "train", slice(VALIDATION, None)))
        (output / f"{name}-validation.jsonl").write_text(rows(domains[:1], "train", slice(VALIDATION)))
    (output / "test.jsonl").write_text(rows(DOMAINS, "test", slice(TEST)))


async def main(output: Path, base: str, steps: int, batch: int) -> None:
    def site(name: str, directory: str) -> list[object]:
        files = ["--data", output / f"{name}.jsonl", "--validation", output / f"{name}-validation.jsonl"]
        return [*files, "-d", output / directory]

    async def score(name: str) -> None:
        result = (await murmur("evaluate", output / name, "--data", output / "test.jsonl", "--answers=0"))[-1]
        print(f"{name}: test loss {result['validationLoss']:.3f}", flush=True)

    run = ["--base", base, "--steps", steps, "--set=model.context=256"]
    # This also caches the base, which the namespaces could not download.
    await murmur("train", *run, "--batch", batch, *site(DOMAINS[0], "alone"))
    await score("alone")
    invitation: asyncio.Future[str] = asyncio.get_running_loop().create_future()
    with slow_network([MEGABITS] * len(DOMAINS), ROUND_TRIP_MS) as hosts:

        async def take_part(i: int) -> dict[str, Any]:
            role = ["join", await invitation] if i else ["start", *run, "--batch", batch]
            flags = ["--secure", "--no-mdns", f"--listen={hosts[i].address}:4001", *site(DOMAINS[i], f"secure-{i}")]
            prefix = [*hosts[i].prefix, "env", "HF_HUB_OFFLINE=1"]
            return (await murmur(*role, *flags, prefix=prefix, invitation=invitation))[-1]

        began = time.monotonic()
        summaries = await asyncio.gather(*map(take_part, range(len(hosts))))
    print(f"secure: {time.monotonic() - began:.0f} s", json.dumps(summaries[0]), flush=True)
    await score("secure-0")
    await murmur("train", *run, "--batch", len(DOMAINS) * batch, *site("pooled", "pooled"))
    await score("pooled")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path)
    parser.add_argument("output", type=Path)
    parser.add_argument("--base", default="HuggingFaceTB/SmolLM2-135M-Instruct")
    parser.add_argument("--steps", type=int, default=30)
    parser.add_argument("--batch", type=int, default=1)
    options = parser.parse_args()
    write_files(options.data, options.output)
    asyncio.run(main(options.output, options.base, options.steps, options.batch))
