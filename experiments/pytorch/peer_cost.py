"""CPU time of `sparse` at two PyTorch sites on loopback, for joining, a step and ending. Needs Linux and psutil.

The sites begin with equal weights, apply one fixed gradient, and sleep in place of a device.
"""

import argparse
import multiprocessing
import resource
import tempfile
import time
from multiprocessing.queues import Queue
from typing import Any

import psutil
import torch

import murmur_mesh


def site(index: int, flags: argparse.Namespace, folder: str, invitations: "Queue[Any]") -> None:
    torch.set_num_threads(1)
    torch.manual_seed(0)
    layer = (torch.randn(1000, 4000) / 50).to(getattr(torch, flags.dtype))
    model = torch.nn.ParameterList(layer.roll(shift) for shift in range(flags.millions // 4))
    optimizer = (
        torch.optim.SGD(model.parameters(), 1e-3)
        if flags.sgd
        else torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
    )
    torch.manual_seed(1 + index)
    gradient = torch.randn_like(layer)
    for value in model:
        value.grad = gradient
    process, updating = psutil.Process(), 0.0
    resident = process.memory_info().rss

    def spent() -> tuple[float, float]:
        """By the peer, and by the client without the optimizer."""
        ended = sum(process.cpu_times()[2:4])
        return ended + sum(sum(each.cpu_times()[:2]) for each in process.children()), time.process_time() - updating

    marks = [spent()]
    options: dict[str, Any] = {"listen": "/ip4/127.0.0.1/tcp/0", "mdns": False, "quiet": True}
    options |= {"directory": f"{folder}/{index}", "total_steps": flags.steps}
    if index == 0:
        swarm = murmur_mesh.start(model, optimizer, settings={"averaging.algorithm": "sparse"}, **options)
        invitations.put(swarm.invitation)
    else:
        swarm = murmur_mesh.join(model, optimizer, invitations.get(timeout=900), **options)
    with swarm:
        for step in range(flags.steps):
            if step in (1, flags.steps - 1):
                marks.append(spent())
            updating -= time.thread_time()
            optimizer.step()
            updating += time.thread_time()
            swarm.step(1.0)
            time.sleep(flags.sleep)
    marks.append(spent())
    for at, (phase, count) in enumerate({"joining": 1, "a step": flags.steps - 2, "ending": 1}.items()):
        peer, client = ((after - before) / count for before, after in zip(marks[at], marks[at + 1], strict=True))
        print(f"site {index}, {phase}: {peer:.3f} s in the peer, {client:.3f} s in the client")
    peaks = sum(1024 * resource.getrusage(who).ru_maxrss for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    print(f"site {index}: {(peaks - resident) / 1e9:.1f} GB beyond the model, with the optimizer; {swarm.result}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--millions", type=int, default=44)
    parser.add_argument("--steps", type=int, default=40)
    parser.add_argument("--sleep", type=float, default=1)
    parser.add_argument("--dtype", choices=["float32", "bfloat16"], default="float32")
    parser.add_argument("--sgd", action="store_true", help="instead of AdamW")
    fork = multiprocessing.get_context("fork")
    with tempfile.TemporaryDirectory() as root:
        shared = parser.parse_args(), root, fork.Queue()
        sites = [fork.Process(target=site, args=(index, *shared)) for index in range(2)]
        for each in sites:
            each.start()
        for each in sites:
            each.join()
    raise SystemExit(any(each.exitcode for each in sites))
