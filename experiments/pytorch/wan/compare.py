"""Trains one PyTorch model to a target validation loss at three sites, which are network namespaces behind slow links.

Prints one JSON line: seconds, steps and megabytes sent until a site's own model reached the target, as means over the
surviving sites. The clock starts when all sites have joined. Needs root, iproute2 and the system under test:
`pip install ./python hivemind==1.1.12 'numpy<2.4'`.
"""

import argparse
import asyncio
import json
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import mean
from typing import Any

from slow_network import Host, slow_network

SITES = 3
LOOP = str(Path(__file__).with_name("site_loop.py"))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    add = parser.add_argument
    add("system", choices=["murmur", "ddp", "hivemind", "alone"], help="alone: the sites do not communicate")
    add("--target", type=float, default=2.2, help="validation loss, in nats per byte")
    add("--seed", type=int, default=1, help="of the initial parameters and the batches")
    add("--kill-after", type=float, help="seconds after which the third site gets SIGKILL")
    add("--megabits", type=int, default=100, help="of each site's link, in each direction")
    add("--round-trip", type=float, default=50, help="milliseconds between two sites")
    add("--batch", type=int, default=16, help="windows per site and step")
    add("--learning-rate", type=float, default=3e-3, help="of AdamW, constant after the warm-up")
    add("--bucket-mb", type=float, default=2, help="ddp: bucket_cap_mb")
    add("--round-steps", type=int, default=40, help="hivemind: steps per site between averaging rounds")
    add("--matchmaking", type=float, default=1.5, help="hivemind: matchmaking_time")
    add("--timeout", type=float, default=300, help="seconds after which the run is abandoned")
    return parser.parse_args()


class Site:
    """A process of site_loop.py."""

    def __init__(self, host: Host, logs: Path) -> None:
        self.host = host
        self.log = logs / f"{host.address}.log"

    async def start(self, settings: dict[str, object]) -> None:
        command = [*self.host.prefix, sys.executable, LOOP, json.dumps(settings)]
        with self.log.open("a") as log:
            self.process = await asyncio.create_subprocess_exec(
                *command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log
            )

    def send(self, line: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n".encode())

    async def receive(self) -> dict[str, Any]:
        assert self.process.stdout
        while line := await self.process.stdout.readline():
            with self.log.open("ab") as log:
                log.write(line)
            if line.startswith(b"{"):
                return dict(json.loads(line))
        raise ChildProcessError(f"A site ended before the target: see {self.log}")

    async def reach(self, target: float) -> dict[str, float]:
        """Interpolates between the evaluations before and after the target."""
        before = await self.receive()
        while (after := await self.receive())["loss"] > target:
            before = after
        share = (before["loss"] - target) / (before["loss"] - after["loss"])
        return {key: before[key] + share * (after[key] - before[key]) for key in ("seconds", "steps", "megabytes")}


async def train(args: argparse.Namespace, hosts: list[Host], logs: Path) -> dict[str, float]:
    sites = [Site(host, logs) for host in hosts]
    for rank, site in enumerate(sites):
        place = {"rank": rank, "sites": len(sites), "address": site.host.address, "logs": str(logs)}
        await site.start(vars(args) | place)
    try:
        for site in sites:
            while contact := (await site.receive()).get("contact"):
                for other in sites[1:]:
                    other.send(contact)
        for site in sites:
            site.send("go")
        survivors = sites
        if args.kill_after is not None:
            *survivors, victim = sites
            asyncio.get_running_loop().call_later(args.kill_after, victim.host.kill)
        results = await asyncio.gather(*(site.reach(args.target) for site in survivors))
        return {key: round(mean(result[key] for result in results), 1) for key in results[0]}
    finally:
        for site in sites:
            site.host.kill()
            await site.process.wait()


async def main() -> None:
    args = parse_arguments()
    logs = Path(tempfile.mkdtemp(prefix=f"pytorch-wan-{args.system}-"))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with slow_network(SITES, args.megabits, args.round_trip) as hosts:
        try:
            result = await asyncio.wait_for(train(args, hosts, logs), args.timeout)
        except ChildProcessError as error:
            sys.exit(str(error))
        except asyncio.TimeoutError:
            sys.exit(f"The target was not reached in {args.timeout:g} s: see {logs}")
    print(json.dumps({"run": " ".join(sys.argv[1:]), **result, "logs": str(logs)}))


if __name__ == "__main__":
    asyncio.run(main())
