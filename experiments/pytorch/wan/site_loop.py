"""One site of compare.py: the same model, data and loop under each system."""

import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from itertools import islice
from pathlib import Path
from typing import Any

import torch
import torch.distributed as dist
from tasks import SITES, Digits, Text
from torch import nn

STEP_SECONDS, WARM_UP_STEPS, SCORE_EVERY = 0.2, 20, 40
PATIENCE = timedelta(minutes=15)
os.environ |= {"FLWR_TELEMETRY_ENABLED": "0", "FLWR_DISABLE_UPDATE_CHECK": "1", "GLOO_SOCKET_IFNAME": "eth0"}


@dataclass
class Site:
    """Rank `SITES` is the server, for the systems that have one."""

    model: Digits | Text
    rank: int
    addresses: list[str]
    folder: Path
    rate: float
    steps: int
    split: str
    is_padded: bool
    barrier: Any
    report: Callable[[dict[str, float]], None]
    began: float = 0
    sent_before: int = 0

    def adamw(self) -> torch.optim.Optimizer:
        return torch.optim.AdamW(self.model.parameters(), self.rate, fused=True)

    def begin(self) -> None:
        self.barrier.wait()
        self.began, self.sent_before = time.monotonic(), sent_bytes()

    def train(
        self,
        module: nn.Module,
        optimizer: torch.optim.Optimizer,
        sites: list[int] | None = None,
        *,
        scores: bool = True,
    ) -> Iterator[float]:
        """A sleep pads the forward pass to a GPU's time. The backward pass and a system's hooks come on top."""
        for step in range(self.steps):
            began = time.monotonic()
            if scores and self.rank == 0 and step % SCORE_EVERY == 0:
                self.score(step)
            optimizer.param_groups[0]["lr"] = self.rate * min((step + 1) / WARM_UP_STEPS, 1 - step / self.steps)
            loss = module(sites or [self.rank])
            if self.is_padded:
                time.sleep(max(0, began + STEP_SECONDS - time.monotonic()))
            loss.backward()
            optimizer.step()
            optimizer.zero_grad()
            yield loss.item()

    def score(self, step: int) -> None:
        seconds, sent = time.monotonic() - self.began, sent_bytes() - self.sent_before
        with torch.no_grad():
            self.report({"step": step, "seconds": seconds, "MB": sent / 1e6, "score": self.model.score(self.split)})

    def finish(self) -> None:
        if self.rank == 0:
            self.score(self.steps)


def alone(site: Site, *, pooled: bool = False) -> None:
    site.begin()
    for _ in site.train(site.model, site.adamw(), list(range(SITES)) if pooled else None):
        pass
    site.finish()


def murmur(site: Site, *, algorithm: str) -> None:
    import murmur_mesh

    optimizer, invitation = site.adamw(), site.folder / "invitation"
    options: murmur_mesh.Options = {"wait_for": SITES, "wait_timeout": "10m", "total_steps": site.steps, "mdns": False}
    options |= {"directory": site.folder / f"peer-{site.rank}", "listen": f"/ip4/{site.addresses[site.rank]}/tcp/4001"}
    if site.rank == 0:
        swarm = murmur_mesh.start(site.model, optimizer, settings={"averaging.algorithm": algorithm}, **options)
        invitation.write_text(swarm.invitation)
    site.barrier.wait()
    if site.rank > 0:
        swarm = murmur_mesh.join(site.model, optimizer, invitation.read_text(), **options)
    with swarm:
        site.begin()
        for loss in site.train(site.model, optimizer):
            swarm.step(loss)
    site.finish()


def power_sgd(site: Site, *, rank: int) -> None:
    """Compression begins as early as the hook allows. One bucket, as gloo mixes up the hook's calls for several."""
    from torch.distributed.algorithms.ddp_comm_hooks import powerSGD_hook

    store = (site.folder / "store").as_uri()
    dist.init_process_group("gloo", store, PATIENCE, rank=site.rank, world_size=SITES)
    module = nn.parallel.DistributedDataParallel(site.model, init_sync=False, bucket_cap_mb=25)
    state = powerSGD_hook.PowerSGDState(None, matrix_approximation_rank=rank, start_powerSGD_iter=2)
    module.register_comm_hook(state, powerSGD_hook.powerSGD_hook)
    site.begin()
    for _ in site.train(module, site.adamw()):
        pass
    site.finish()


def streaming_diloco(site: Site, *, every: int, delay: int, local_share: float = 0) -> None:
    """torchft, with four fragments. Its quantization needs a GPU.

    In runs this short, an outer rate of 1 with momentum 0.5 beats the usual 0.4 and 0.7 with 0.9 on validation data.
    """
    from torchft import Manager, ProcessGroupGloo
    from torchft._torchft import LighthouseServer
    from torchft.local_sgd import DiLoCo

    own, lighthouse = site.addresses[site.rank], f"{site.addresses[SITES]}:29510"
    if site.rank == SITES:
        _server = LighthouseServer(bind=lighthouse, min_replicas=SITES, heartbeat_timeout_ms=60_000)
        time.sleep(2 * PATIENCE.total_seconds())
    store = dist.TCPStore(own, 0, is_master=True, wait_for_workers=False)
    manager = Manager(
        ProcessGroupGloo(PATIENCE),
        None,
        None,
        min_replica_size=SITES,
        use_async_quorum=False,
        timeout=PATIENCE,
        quorum_timeout=PATIENCE,
        rank=0,
        world_size=1,
        store_addr=own,
        store_port=store.port,
        lighthouse_addr=f"http://{lighthouse}",
        replica_id=f"site-{site.rank}",
        hostname=own,
        heartbeat_interval=timedelta(seconds=1),
        init_sync=False,
    )
    optimizer, fragments = site.adamw(), list(site.model.parts)
    outer = [torch.optim.SGD(each.parameters(), 1.0, momentum=0.5, nesterov=True) for each in fragments]
    overlap = {"fragment_sync_delay": delay, "fragment_update_alpha": local_share}
    with DiLoCo(manager, fragments, optimizer, outer, every, pin_memory=False, use_bucketization=True, **overlap):
        site.begin()
        for _ in site.train(site.model, optimizer):
            pass
    site.finish()


def fedavg(site: Site, *, rounds: int) -> None:
    """Flower, with plain SGD, equal local steps and an unweighted mean. The first download is not timed."""
    import flwr

    address, weights = f"{site.addresses[SITES]}:8080", list(site.model.parameters())
    losses = site.train(site.model, torch.optim.SGD(weights), scores=False)

    def arrays() -> list[Any]:
        return [each.detach().numpy().copy() for each in weights]

    def load(values: list[Any]) -> None:
        for each, value in zip(weights, values, strict=True):
            each.data.copy_(torch.tensor(value))

    class Client(flwr.client.NumPyClient):
        def fit(self, parameters: list[Any], config: dict[str, int]) -> tuple[list[Any], int, dict[str, Any]]:
            load(parameters)
            first, last = (site.steps * each // rounds for each in (config["round"] - 1, config["round"]))
            if first == 0:
                site.begin()
            if site.rank == 0 and (first == 0 or first % SCORE_EVERY < last - first):
                site.score(first)
            list(islice(losses, last - first))
            return arrays(), 1, {}

        def evaluate(self, parameters: list[Any], _: object) -> tuple[float, int, dict[str, Any]]:
            load(parameters)
            site.finish()
            return 0.0, 1, {}

    class Strategy(flwr.server.strategy.FedAvg):
        """Sites get the model outside training only once, at the end."""

        def configure_evaluate(self, server_round: int, parameters: object, client_manager: object) -> Any:
            is_last = server_round == rounds
            return super().configure_evaluate(server_round, parameters, client_manager) if is_last else []

    listening = site.folder / "listening"
    if site.rank == SITES:
        strategy = Strategy(
            min_fit_clients=SITES,
            min_available_clients=SITES,
            initial_parameters=flwr.common.ndarrays_to_parameters(arrays()),
            on_fit_config_fn=lambda number: {"round": number},
            evaluate_fn=lambda *_: listening.touch(),
        )
        flwr.server.start_server(server_address=address, config=flwr.server.ServerConfig(rounds), strategy=strategy)
    else:
        while not listening.exists():
            time.sleep(0.1)
        flwr.client.start_client(server_address=address, client=Client().to_client(), insecure=True)


def sent_bytes() -> int:
    return next(int(line.split()[9]) for line in Path("/proc/net/dev").read_text().splitlines() if "eth0" in line)
