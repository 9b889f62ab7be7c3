"""Clipping and Adam's second moment beside other sites."""

import warnings
from functools import partial
from pathlib import Path

import lightning
import numpy as np
import pytest
import torch
from support import LOCAL, PATIENT, events, network, vector
from test_all_reduce import STEPS, Network, assert_close, connect
from test_frameworks import DATA, Model
from test_sharding import invitation, invite, run_ranks, weights
from torch.distributed.fsdp import fully_shard
from torch.nn.utils import clip_grad_norm_
from transformers import Trainer, TrainingArguments

import murmur_mesh
import murmur_mesh.lightning
from murmur_mesh._swarm.training import Training
from murmur_mesh._tensors.clipping import OwnClipping
from murmur_mesh._tensors.moments import Floor
from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._tensors.ranks import Site


def test_the_sum_is_clipped_also_across_two_optimizers_and_two_ranks():
    def optimizers_of(model):
        return [torch.optim.SGD(each.parameters(), 0.5) for each in (model.table, model.head)]

    def train(name, model, optimizers, sites, clip, after=lambda _: None):
        for step in range(STEPS):
            (loss := sum(model(site, step) for site in sites) / len(sites)).backward()
            clip(model.parameters(), 0.1)
            for optimizer in optimizers:
                optimizer.step()
                optimizer.zero_grad()
            after(loss)
        torch.save(weights(model), f"{name}.pt")

    def site(index):
        model = fully_shard(Network()) if index else Network()
        with connect(index, 2, model, optimizers := optimizers_of(model)) as swarm:
            name = 1 + torch.distributed.get_rank() if index else 0
            train(name, model, optimizers, [index], swarm.clip_grad_norm_, swarm.step)

    run_ranks(partial(site, 1), partial(site, 0))
    train("pooled", model := Network(), optimizers_of(model), [0, 1], clip_grad_norm_)
    assert_close("pooled", 0, 1, 2)


def test_gossiping_sites_scale_alike_and_cut_off_a_spike():
    def site(index):
        model = torch.nn.Linear(1, 1, bias=False)
        optimizer = torch.optim.SGD(model.parameters(), 1e-4)
        options = {**LOCAL, "wait_for": 2, "total_steps": 30, "directory": f"site-{index}"}
        if index:
            swarm = murmur_mesh.join(model, optimizer, invitation(), **options)
        else:
            settings = PATIENT | {"averaging.secondMoment": "pooled"}
            invite(swarm := murmur_mesh.start(model, optimizer, settings=settings, **options))
        clipped = []
        with swarm:
            for factor in [1.0] * 29 + [1000.0]:
                model.weight.grad = torch.full((1, 1), factor * (4, 12)[index])
                swarm.clip_grad_norm_(model.weight, 1)
                clipped.append(float(model.weight.grad))
                optimizer.step()
                swarm.step(1)
        assert clipped[-2:] == pytest.approx([[0.5, 1], [1.5, 3]][index])
        assert swarm._turns.known["scaling"]["pooledSites"] == pytest.approx(2)

    run_ranks(lambda: None, partial(site, 0), partial(site, 1))


@pytest.mark.parametrize("framework", ["transformers", "lightning"])
def test_a_callback_takes_over_clipping_and_changes_no_bit_of_a_lone_site(framework):
    def train(*callbacks):
        model = Model()
        if framework == "transformers":
            args = TrainingArguments("out", max_steps=24, learning_rate=0.01, use_cpu=True, report_to="none")
            Trainer(model, args, train_dataset=DATA, callbacks=list(callbacks)).train()
        else:
            options = {"logger": False, "enable_checkpointing": False, "callbacks": list(callbacks)}
            trainer = lightning.Trainer(max_steps=8, gradient_clip_val=1, **options)
            trainer.fit(model, torch.utils.data.DataLoader(DATA, 8))
        return vector(model)

    module = murmur_mesh if framework == "transformers" else murmur_mesh.lightning
    assert torch.equal(train(module.MurmurCallback(directory="run", **LOCAL)), train())
    assert events("run", "step")[0]["gradientNorm"] > 1


@pytest.mark.parametrize("dtype", [torch.float32, torch.bfloat16])
@pytest.mark.parametrize(("limit", "told"), [(0.25, 1), (1000, 0)])
def test_a_loop_that_clips_most_steps_by_itself_is_told_once(dtype, limit, told):
    model, own = network().to(dtype), OwnClipping(Site(torch.device("cpu")))
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        for step in range(100):
            model.zero_grad()
            model(torch.randn(4, 8, dtype=dtype)).square().mean().backward()
            clip_grad_norm_(model.parameters(), limit)
            own.watch(model.parameters(), step)
    assert ["swarm.clip_grad_norm_(model.parameters(), 0.25)" in str(each.message) for each in said] == [True] * told


@pytest.mark.parametrize("make", [torch.optim.AdamW, partial(torch.optim.Adam, fused=True, weight_decay=0.01)])
def test_from_step_20_the_second_moment_of_noise_is_that_of_the_pooled_batch(make):
    torch.manual_seed(0)
    shared, local = (torch.nn.Parameter(torch.ones(2000)) for _ in range(2))
    optimizer, pooling, means = make([shared, local]), Pooling({shared}), {}
    for step in range(1, 61):
        shared.grad = local.grad = torch.randn(2000)
        optimizer.step()
        pooling.after_update(optimizer, step, 4, 20)
        means[step] = float(optimizer.state[shared]["exp_avg_sq"].sum() / optimizer.state[local]["exp_avg_sq"].sum())
    assert [means[19], means[20], means[60]] == pytest.approx([1, 0.3, 0.29], abs=0.01)


def test_a_delta_keeps_the_gradient_that_came_meanwhile_and_bounds_the_step():
    model = torch.nn.Linear(2, 1, bias=False)
    optimizer = torch.optim.Adam(model.parameters(), betas=(0.0, 0.0))
    training = Training(model, optimizer, {}, Path.cwd)
    training.unhook()
    moments, model.weight.grad = training.moments, torch.full((1, 2), 2.0)
    moments.add("second", 0, np.float32([-100, -100]), Floor(1 / 4, 1 / 8))
    moments.add("first", 0, np.float32([1, 8]), Floor(1 / 4, 1 / 8))
    optimizer.step()
    assert moments.read("first", 0, 2).tolist() == [3, 10]
    moments.commit()
    assert [moments.read(each, 0, 2).tolist() for each in ("first", "second")] == [[3, 10], [1, 8]]
