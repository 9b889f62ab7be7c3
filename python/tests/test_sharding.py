"""Sites whose ranks each hold a part of the model or of the optimizer. Ranks are forked, which saves their imports."""

import multiprocessing
import os
import signal
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import numpy as np
import pytest
import torch
import torch.distributed as dist
from support import HANG_SECONDS, LOCAL, PATIENT, events, network, train_step, until
from torch.distributed.fsdp import fully_shard
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.distributed.tensor import DTensor, Shard, init_device_mesh
from torch.distributed.tensor.parallel import ColwiseParallel, parallelize_module
from torch.nn.parallel import DistributedDataParallel

import murmur_mesh
from murmur_mesh import MurmurError
from murmur_mesh._bridge.requests import Request
from murmur_mesh._loop import termination as _termination

STEPS = 24
TOGETHER = {**LOCAL, "wait_for": 2, "wait_timeout": "120s"}


def run_ranks(task, *others):
    def rank(index):
        os.environ.update(GLOO_SOCKET_IFNAME="lo", RANK=str(index), LOCAL_RANK=str(index), WORLD_SIZE="2")
        os.environ.update(LOCAL_WORLD_SIZE="2", MASTER_ADDR="127.0.0.1")
        dist.init_process_group("gloo", Path("store").absolute().as_uri(), rank=index, world_size=2)
        task()
        dist.barrier()

    fork = multiprocessing.get_context("fork")
    processes = [fork.Process(target=each) for each in (partial(rank, 0), partial(rank, 1), *others)]
    for process in processes:
        process.start()
    try:
        for _ in range(10 * HANG_SECONDS):
            if any(codes := [process.exitcode for process in processes]) or None not in codes:
                break
            processes[codes.index(None)].join(0.2)
        assert codes == [0] * len(processes)
    finally:
        for process in processes:
            process.kill()


def build(kind, seed=0):
    """Odd sizes give uneven shards, and the last layer an empty one."""
    model = network(seed, width=15)
    model[0].bias.requires_grad_(False).copy_(torch.arange(15) / 15)
    if kind == "fsdp":
        fully_shard(model[0])
        fully_shard(model)
    elif kind != "plain":
        model = DistributedDataParallel(model)
    if kind == "zero":
        return model, ZeroRedundancyOptimizer(model.parameters(), torch.optim.AdamW, lr=0.01)
    return model, torch.optim.AdamW(model.parameters(), 0.01)


def whole(value):
    return value.full_tensor() if isinstance(value, DTensor) else value


def weights(model):
    return torch.cat([whole(value).detach().flatten() for value in model.parameters()])


def invite(swarm):
    Path("draft").write_text(swarm.invitation)
    Path("draft").rename("invitation")


def invitation():
    until(Path("invitation").exists)
    return Path("invitation").read_text()


def assert_one_model():
    first, *others = (torch.load(f"{name}.pt") for name in ("plain", 0, 1))
    assert all(torch.equal(first, other) for other in others)
    assert len(events("site", "result")[-1]["sharedWith"]) == 1


@pytest.mark.parametrize(("kind", "algorithm"), [("fsdp", "pairwise"), ("fsdp", "sparse"), ("zero", "pairwise")])
def test_two_ranks_that_are_interrupted_and_a_plain_site_end_with_one_model(kind, algorithm):
    def plain():
        model, optimizer = build("plain", 5)
        settings = PATIENT | {"averaging.algorithm": algorithm}
        with murmur_mesh.start(model, optimizer, settings=settings, total_steps=STEPS, **TOGETHER) as swarm:
            invite(swarm)
            for _ in range(STEPS):
                swarm.step(train_step(model, optimizer))
        torch.save(weights(model), "plain.pt")

    def session(last):
        model, optimizer = build(kind)
        options = {"directory": "site", "total_steps": STEPS, "evaluate": lambda: model(torch.ones(2, 8)).std()}
        with murmur_mesh.join(model, optimizer, invitation(), **options, **TOGETHER) as swarm:
            for step in range(swarm.steps, STEPS):
                if step == last:
                    raise KeyboardInterrupt
                swarm.step(train_step(model, optimizer))
        torch.save(weights(model), f"{dist.get_rank()}.pt")

    def rank():
        with suppress(KeyboardInterrupt):
            session(STEPS // 2)
        session(None)

    run_ranks(rank, plain)
    assert_one_model()
    assert [event["step"] for event in events("site", "step")] == list(range(1, STEPS + 1))


@pytest.mark.parametrize("kind", ["fsdp", "zero", "ddp"])
def test_ranks_resume_exactly(kind):
    def train(model, optimizer, step):
        torch.manual_seed(2 * step + dist.get_rank())
        return train_step(model, optimizer)

    def rank():
        expected, optimizer = build(kind)
        for step in range(6):
            train(expected, optimizer, step)
        for seed, last in (0, 3), (1, 6):
            model, optimizer = build(kind, seed)
            options = {"directory": "site", "local": "1.weight", **LOCAL}
            with suppress(KeyboardInterrupt), murmur_mesh.start(model, optimizer, **options) as swarm:
                for step in range(swarm.steps, last):
                    swarm.step(train(model, optimizer, step))
                raise KeyboardInterrupt
        assert torch.equal(weights(model), weights(expected))

    run_ranks(rank)


@pytest.mark.parametrize(("kind", "is_stuck"), [("fsdp", True), ("zero", False)])
def test_preempted_ranks_save_one_step(monkeypatch, kind, is_stuck):
    """Rank 0 is in a collective. A stuck rank 1 never gets there, as when the signal has killed its data loader."""
    monkeypatch.setattr(_termination, "GRACE_SECONDS", 0.2 if is_stuck else HANG_SECONDS)

    def rank():
        model, optimizer = build(kind)
        dist.all_gather_object(processes := [0, 0], os.getpid())
        with (
            suppress(SystemExit, RuntimeError),
            murmur_mesh.start(model, optimizer, directory="site", **LOCAL) as swarm,
        ):
            for step in range(STEPS):
                if (step, dist.get_rank()) == (5, 1):
                    time.sleep(0.5)
                    for process in processes:
                        os.kill(process, signal.SIGTERM)
                    time.sleep(HANG_SECONDS * is_stuck)
                swarm.step(train_step(model, optimizer))
        os._exit(0)  # the ranks' collectives no longer match

    run_ranks(rank)
    assert events("site", "checkpoint")[-1]["step"] == 5
    assert [torch.load(file)["step"] for file in Path("site").glob("optimizer-*.pt")] == [5, 5]


@pytest.mark.parametrize("kind", ["fsdp", "zero"])
def test_the_leader_reaches_all_weights_and_moments_without_a_collective(kind):
    def rank():
        plain, adam = build("plain")
        train_step(plain, adam)
        first = adam.state[plain[0].weight]["exp_avg"].flatten(), adam.state[plain[1].weight]["exp_avg"]
        moments, length = 10 * torch.cat(first)[7:].numpy(), 128
        model, optimizer = build(kind)
        with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
            swarm.step(train_step(model, optimizer))
            answer, ones, before = swarm._training.requests.answer, np.ones(length, np.float32), weights(model)
            if dist.get_rank() == 0:  # the other one waits at the barrier
                answer(Request("add", 7, length), ones)
                answer(Request("mix-moment", 7, length, "first", 0.5), ones)
            dist.barrier()
            swarm._connection.wait(lambda _: True)
            assert (weights(model) - before).round().sum() == length
            if dist.get_rank() == 0:
                np.testing.assert_allclose(
                    answer(Request("read-moment", 7, length), ones), (moments + 1) / 2, atol=1e-5
                )

    run_ranks(rank)


def test_trainer_with_fsdp_and_a_plain_trainer_end_with_one_model():
    from accelerate import DistributedType, PartialState
    from transformers import LlamaConfig, LlamaForCausalLM, Trainer, TrainerCallback, TrainingArguments

    class Script(TrainerCallback):
        def __init__(self, on_step):
            self.on_step_begin = lambda _, state, *__, **___: on_step(state.global_step)

    def train(name, callback, on_step, resume=None, **arguments):
        sizes = {"vocab_size": 33, "hidden_size": 16, "intermediate_size": 32, "num_attention_heads": 2}
        model = LlamaForCausalLM(LlamaConfig(**sizes, num_hidden_layers=1, tie_word_embeddings=True))
        data = [{"input_ids": ids, "labels": ids} for ids in torch.randint(33, (128, 6))]
        args = TrainingArguments(max_steps=6, save_steps=3, use_cpu=True, disable_tqdm=True, **arguments)
        if args.fsdp:  # accelerate offers it only on accelerators
            PartialState._shared_state["distributed_type"] = DistributedType.MULTI_GPU
        Trainer(model, args, train_dataset=data, callbacks=[callback, Script(on_step)]).train(resume)
        assert isinstance(model.lm_head.weight, DTensor) == bool(args.fsdp)
        torch.save(weights(model), f"{name}.pt")

    def plain():
        callback = murmur_mesh.MurmurCallback(settings=PATIENT, **TOGETHER)
        train("plain", callback, lambda _: invite(callback.swarm), output_dir="plain")

    def interrupt(step):
        if step == 3:
            raise KeyboardInterrupt

    def rank():
        callback = murmur_mesh.MurmurCallback(invitation(), directory="site", **TOGETHER)
        arguments = {"output_dir": "out", "fsdp": True, "fsdp_config": {"version": 2}}
        with suppress(KeyboardInterrupt):
            train(dist.get_rank(), callback, interrupt, **arguments)
        train(dist.get_rank(), callback, lambda _: None, "out/checkpoint-3", **arguments)

    run_ranks(rank, plain)
    assert_one_model()


def test_other_kinds_of_sharding_are_refused_by_name():
    def rank():
        linear = partial(torch.nn.Linear, 4, 4, bias=False)
        mesh = init_device_mesh("cpu", (2, 1), mesh_dim_names=("copies", "shards"))
        for name, model in {
            "HSDP": fully_shard(linear(), mesh=mesh),
            "FSDP over a subgroup": fully_shard(linear(), mesh=mesh["shards"]),
            "Sharding other than by rows": fully_shard(linear(), shard_placement_fn=lambda _: Shard(1)),
            "Tensor parallelism": parallelize_module(linear(), mesh["copies"], ColwiseParallel()),
        }.items():
            with pytest.raises(MurmurError, match=f"^{name}"):
                murmur_mesh.start(model, None, **LOCAL)

    run_ranks(rank)


def test_news_during_an_update_reaches_all_ranks_together():
    """A leader that alone knew of a second site would watch the clipping, in a collective that no other rank joins."""

    def rank():
        model, optimizer = build("ddp")
        with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
            swarm._turns.poll(lambda session: session.known.update(status={"peers": 2}) is None)
            first, second = swarm._site.gather(swarm.peers)
        assert first == second

    run_ranks(rank)
