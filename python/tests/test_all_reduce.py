"""`all-reduce` beside PyTorch's own DDP. Every site is a forked process."""

import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest
import torch
import torch.distributed as dist
from support import LOCAL, PATIENT
from test_sharding import invitation, invite, run_ranks, weights
from torch import nn
from torch.distributed.fsdp import fully_shard
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.nn.parallel import DistributedDataParallel

import murmur_mesh

STEPS = 25
SETTINGS = PATIENT | {"averaging.algorithm": "all-reduce", "averaging.every": 10}


class Network(nn.Module):
    """Only site 0 uses `extra`, and no site `spare`, which weight decay must therefore leave alone."""

    def __init__(self, sparse=False):
        super().__init__()
        torch.manual_seed(0)
        self.table = nn.Embedding(12, 15, sparse=sparse)
        self.head, self.extra, self.spare = nn.Linear(15, 1), nn.Linear(15, 1), nn.Linear(15, 1)

    def forward(self, site, step, extra=False):
        rows = torch.randint(4, (6,), generator=torch.Generator().manual_seed(100 * site + step)) + 3 * site
        hidden = self.table(rows).tanh()
        return (self.head(hidden) + (self.extra(hidden) if extra else 0) - site).square().mean()


def connect(site, sites, model, optimizer):
    options = {**LOCAL, "wait_for": sites, "wait_timeout": "120s", "total_steps": STEPS, "directory": f"site-{site}"}
    options |= {"evaluate": lambda: model(0, 0)}
    if site > 0:
        return murmur_mesh.join(model, optimizer, invitation(), **options)
    swarm = murmur_mesh.start(model, optimizer, settings=SETTINGS, **options)
    invite(swarm)
    return swarm


def plain_step(model, optimizer, site, step):
    loss = model(site, step, extra=site == 0)
    loss.backward()
    optimizer.step()
    return loss


def closure_step(model, optimizer, site, step):
    def closure():
        loss = model(site, step, extra=site == 0)
        loss.backward()
        return loss

    return optimizer.step(closure=closure)


def scaled_step(model, optimizer, site, step):
    """Each site has its own scale."""
    scaler = torch.amp.GradScaler("cpu", init_scale=2.0 ** (4 + 6 * site))
    loss = model(site, step, extra=site == 0)
    scaler.scale(loss).backward()
    scaler.step(optimizer)
    return loss


def assert_close(*names):
    expected, *others = (torch.load(f"{name}.pt") for name in names)
    assert (expected - weights(Network())).abs().max() > 0.1
    for other in others:
        torch.testing.assert_close(other, expected, rtol=0, atol=2e-6)


@pytest.mark.parametrize(
    ("make", "sparse", "take_step"),
    [
        (torch.optim.AdamW, False, plain_step),
        (torch.optim.AdamW, False, closure_step),
        (partial(torch.optim.AdamW, fused=True), False, scaled_step),
        (torch.optim.Adagrad, True, plain_step),
    ],
)
def test_every_step_equals_that_of_ddp(make, sparse, take_step):
    def rank():
        model = DistributedDataParallel(Network(sparse), find_unused_parameters=True)
        optimizer = make(model.parameters(), 0.03)
        for step in range(STEPS):
            plain_step(model, optimizer, dist.get_rank(), step)
            optimizer.zero_grad()
        torch.save(weights(model), f"ddp-{dist.get_rank()}.pt")

    def site(index):
        model = Network(sparse)
        optimizer = make(model.parameters(), 0.03)
        with connect(index, 2, model, optimizer) as swarm:
            for step in range(STEPS):
                swarm.step(take_step(model, optimizer, index, step))
                assert model.table.weight.grad.is_sparse == sparse
                optimizer.zero_grad()
            torch.save(weights(model), f"{index}.pt")  # before the final mean

    run_ranks(rank, partial(site, 0), partial(site, 1))
    assert_close("ddp-0", 0, 1)


@pytest.mark.parametrize(("fused", "clips"), [(False, False), (True, False), (False, True)])
def test_an_overflow_skips_the_rest_of_that_step_at_all_sites(fused, clips):
    overflows = {3: (1, "table"), 6: (0, "head"), STEPS - 1: (1, "head")}

    def build():
        model = Network()
        return model, [torch.optim.AdamW(each.parameters(), 0.03, fused=fused) for each in (model.table, model.head)]

    def site(index):
        (model, optimizers), scaler = build(), torch.amp.GradScaler("cpu")
        with connect(index, 2, model, optimizers) as swarm:
            for step in range(STEPS):
                model.zero_grad()
                scaler.scale(loss := model(index, step)).backward()
                if step in overflows and overflows[step][0] == index:
                    getattr(model, overflows[step][1]).weight.grad[0, 0] = torch.inf
                if clips:
                    for optimizer in optimizers:
                        scaler.unscale_(optimizer)
                    swarm.clip_grad_norm_(model.parameters(), 1000)
                for optimizer in optimizers:
                    scaler.step(optimizer)
                scaler.update()
                swarm.step(loss)
                assert swarm.steps == step + 1
            torch.save(weights(model), f"{index}.pt")
        assert not swarm.result.missing
        assert [each["steps"] for each in swarm.report["sites"]] == [STEPS - (3 if clips else 1)] * 2

    run_ranks(lambda: None, partial(site, 0), partial(site, 1))
    model, optimizers = build()
    for step in range(STEPS):
        model.zero_grad()
        ((model(0, step) + model(1, step)) / 2).backward()
        for optimizer in optimizers[: 2 if step not in overflows else int(overflows[step][1] == "head" and not clips)]:
            optimizer.step()
    torch.save(weights(model), "pooled.pt")
    assert_close("pooled", 0, 1)


def test_a_site_that_returns_without_its_optimizer_gets_the_other_s():
    def session(index, last):
        model = Network()
        optimizer = torch.optim.AdamW(model.parameters(), 0.03)
        with suppress(KeyboardInterrupt), connect(index, 2, model, optimizer) as swarm:
            while swarm.steps < last:
                swarm.step(plain_step(model, optimizer, index, swarm.steps))
                optimizer.zero_grad()
            if last < STEPS:
                time.sleep(1)  # the other site is then in its next step, which it ends alone
                raise KeyboardInterrupt
            torch.save(weights(model), f"{index}.pt")

    def returning():
        session(1, 13)
        Path("site-1/optimizer.pt").unlink()
        session(1, STEPS)

    run_ranks(lambda: None, partial(session, 0, STEPS), returning)
    assert_close(0, 1)


@pytest.mark.parametrize("kind", ["fsdp", "zero"])
def test_a_site_of_two_ranks_counts_as_one(kind):
    def train(model, optimizer, loss_at, after=lambda _: None):
        for step in range(STEPS):
            (loss := loss_at(step)).backward()
            optimizer.step()
            optimizer.zero_grad()
            after(loss)

    def plain():
        model = Network()
        optimizer = torch.optim.AdamW(model.parameters(), 0.03)
        with connect(0, 2, model, optimizer) as swarm:
            train(model, optimizer, lambda step: model(0, step, extra=True), swarm.step)
            torch.save(weights(model), "plain.pt")
        model = Network()
        mean = lambda step: model(0, step, extra=True) / 2 + (model(1, step) + model(2, step)) / 4  # noqa: E731
        train(model, torch.optim.AdamW(model.parameters(), 0.03), mean)
        torch.save(weights(model), "pooled.pt")

    def rank():
        if kind == "fsdp":
            model = fully_shard(Network())
            optimizer = torch.optim.AdamW(model.parameters(), 0.03)
        else:
            model = DistributedDataParallel(Network(), find_unused_parameters=True)
            optimizer = ZeroRedundancyOptimizer(model.parameters(), torch.optim.AdamW, lr=0.03)
        with connect(1, 2, model, optimizer) as swarm:
            train(model, optimizer, lambda step: model(1 + dist.get_rank(), step), swarm.step)
            torch.save(weights(model), f"{dist.get_rank()}.pt")

    run_ranks(rank, plain)
    assert_close("pooled", "plain", 0, 1)
