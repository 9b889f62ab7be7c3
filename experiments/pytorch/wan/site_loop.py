"""One site of compare.py: the same model, data and loop under each system. Reports as JSON lines on stdout."""

import argparse
import itertools
import json
import math
import os
import sys
import time
from collections.abc import Callable
from pathlib import Path

import torch
from torch import Tensor, nn

CONTEXT, WIDTH, LAYERS, HEADS = 64, 128, 4, 4
WARMUP_STEPS = 20
VALIDATION_WINDOWS = 64
WINDOWS_BETWEEN_EVALUATIONS = 320
TEXT = Path(__file__).parents[3] / "texts/moby-dick"

Joined = tuple[nn.Module, Callable[[float], object]]
"""The module to call, and what follows the backward pass, given the loss."""


class Gpt(nn.Module):
    """Maps windows of bytes to the next-byte loss. 0.87 M parameters."""

    def __init__(self) -> None:
        super().__init__()
        self.tokens = nn.Embedding(256, WIDTH)
        self.positions = nn.Parameter(torch.zeros(CONTEXT, WIDTH))
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(WIDTH, HEADS, 4 * WIDTH, 0.0, "gelu", batch_first=True, norm_first=True)
            for _ in range(LAYERS)
        )
        self.head = nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 256))
        self.mask = nn.Transformer.generate_square_subsequent_mask(CONTEXT)
        for embedding in (self.tokens.weight, self.positions):
            nn.init.normal_(embedding, std=0.1)

    def forward(self, windows: Tensor) -> Tensor:
        hidden = self.tokens(windows[:, :-1]) + self.positions
        for block in self.blocks:
            hidden = block(hidden, self.mask, is_causal=True)
        return nn.functional.cross_entropy(self.head(hidden).flatten(0, 1), windows[:, 1:].flatten())


def join_nobody(model: nn.Module, optimizer: torch.optim.Optimizer, args: argparse.Namespace) -> Joined:
    return model, lambda _: optimizer.step()


def join_murmur(model: nn.Module, optimizer: torch.optim.Optimizer, args: argparse.Namespace) -> Joined:
    """Default settings."""
    import murmur_mesh

    options: murmur_mesh.Options = {
        "directory": f"{args.logs}/peer-{args.rank}",
        "listen": f"/ip4/{args.address}/tcp/4001",
        "wait_for": args.sites,
    }
    if args.rank == 0:
        swarm = murmur_mesh.start(model, optimizer, **options)
        report(contact=swarm.invitation)
    else:
        swarm = murmur_mesh.join(model, optimizer, input(), **options)

    def step(loss: float) -> None:
        optimizer.step()
        swarm.step(loss=loss, tokens=args.batch * CONTEXT)

    return model, step


def join_ddp(model: nn.Module, optimizer: torch.optim.Optimizer, args: argparse.Namespace) -> Joined:
    """Float16 gradients, in buckets small enough to travel during the backward pass."""
    from torch.distributed.algorithms.ddp_comm_hooks.default_hooks import fp16_compress_hook

    os.environ["GLOO_SOCKET_IFNAME"] = "eth0"
    store = f"file://{args.logs}/rendezvous"
    torch.distributed.init_process_group("gloo", init_method=store, rank=args.rank, world_size=args.sites)
    parallel = nn.parallel.DistributedDataParallel(model, bucket_cap_mb=args.bucket_mb)
    parallel.register_comm_hook(None, fp16_compress_hook)
    return parallel, lambda _: optimizer.step()


def join_hivemind(model: nn.Module, optimizer: torch.optim.Optimizer, args: argparse.Namespace) -> Joined:
    """Local updates as in hivemind's quickstart, with delayed averaging in float16."""
    if not hasattr(torch.jit, "script"):  # gone from newer PyTorch, but hivemind 1.1.12 calls it on import
        torch.jit.script = lambda function, *_, **__: function
    os.environ["HIVEMIND_MEMORY_SHARING_STRATEGY"] = "file_descriptor"  # its default needs torch_shm_manager
    import hivemind

    known = [input()] if args.rank else []
    dht = hivemind.DHT(initial_peers=known, host_maddrs=[f"/ip4/{args.address}/tcp/4001"], start=True)
    shared = hivemind.Optimizer(
        dht=dht,
        run_id="compare",
        optimizer=optimizer,
        batch_size_per_step=args.batch,
        target_batch_size=args.batch * args.sites * args.round_steps,
        use_local_updates=True,
        delay_state_averaging=True,
        state_averaging_compression=hivemind.compression.Float16Compression(),
        # The defaults, 15 s and 60 s, are meant for runs of hours. A full group starts without waiting.
        matchmaking_time=args.matchmaking,
        averaging_timeout=10,
        averager_opts={"request_timeout": args.matchmaking / 2, "target_group_size": args.sites},
        tracker_opts={"default_refresh_period": 1, "max_refresh_period": 1},
        verbose=True,
    )
    if args.rank == 0:
        report(contact=str(dht.get_visible_maddrs()[0]))
    return model, lambda _: shared.step()


SYSTEMS = {"murmur": join_murmur, "ddp": join_ddp, "hivemind": join_hivemind, "alone": join_nobody}


def load_windows(args: argparse.Namespace) -> tuple[Tensor, Tensor]:
    """This site's chapters, and validation windows spread over every tenth chapter, which no site has."""

    def windows(paths: list[Path]) -> Tensor:
        text = bytearray().join(path.read_bytes() for path in paths)
        return torch.frombuffer(text, dtype=torch.uint8).long().unfold(0, CONTEXT + 1, 1)

    chapters = sorted(TEXT.glob("*.txt"))
    held_out = windows(chapters[::10])
    del chapters[::10]
    return windows(chapters[args.rank :: args.sites]), held_out[:: math.ceil(len(held_out) / VALIDATION_WINDOWS)]


def sent_bytes() -> int:
    return int(Path("/sys/class/net/eth0/statistics/tx_bytes").read_text())


def report(**fields: object) -> None:
    print(json.dumps(fields), flush=True)


def main(args: argparse.Namespace) -> None:
    torch.set_num_threads(1)
    torch.manual_seed(args.seed)
    model = Gpt()
    training, validation = load_windows(args)
    order = torch.Generator().manual_seed(1000 * args.seed + args.rank)
    optimizer = torch.optim.AdamW(model.parameters(), betas=(0.9, 0.95))
    module, finish_step = SYSTEMS[args.system](model, optimizer, args)

    report(ready=True)
    input()
    began, sent_before = time.perf_counter(), sent_bytes()
    for step in itertools.count():
        if step % (WINDOWS_BETWEEN_EVALUATIONS // args.batch) == 0:
            seconds, megabytes = time.perf_counter() - began, (sent_bytes() - sent_before) / 1e6
            with torch.no_grad():
                report(steps=step, seconds=seconds, megabytes=megabytes, loss=model(validation).item())
        optimizer.param_groups[0]["lr"] = args.learning_rate * min(1, (step + 1) / WARMUP_STEPS)
        loss = module(training[torch.randint(len(training), (args.batch,), generator=order)])
        loss.backward()
        nn.utils.clip_grad_norm_(model.parameters(), 1)
        finish_step(loss.item())
        optimizer.zero_grad()


if __name__ == "__main__":
    main(argparse.Namespace(**json.loads(sys.argv[1])))
