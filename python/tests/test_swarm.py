import hashlib
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psutil
import pytest
import torch
from support import (
    LOCAL,
    NETWORK,
    PATIENT,
    PYTHON,
    close_all,
    events,
    first_checkpoint,
    murmur,
    network,
    outputs,
    printed,
    shift,
    together,
    train_step,
    until,
    vector,
)

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._bridge import peer_process as _peer
from murmur_mesh._tensors import parameters as _parameters

EAGER = {"averaging.every": 2}


@contextmanager
def mesh(models, settings=EAGER, optimizers=None, **options):
    optimizers = optimizers or [None] * len(models)
    options = {**LOCAL, "wait_for": len(models), **options}
    with ExitStack() as stack:
        founder = murmur_mesh.start(models[0], optimizers[0], settings=PATIENT | settings, **options)
        swarms = [stack.enter_context(founder)]
        for model, optimizer in zip(models[1:], optimizers[1:], strict=True):
            swarms.append(stack.enter_context(murmur_mesh.join(model, optimizer, founder.invitation, **options)))
        yield swarms
        close_all(*swarms)


def spread(*models):
    return torch.stack([vector(model) for model in models]).std(0).max()


def test_three_peers_with_learning_rate_0_converge_to_their_mean():
    models = [network(seed) for seed in range(3)]
    optimizers = [torch.optim.SGD(model.parameters(), lr=0) for model in models]
    with mesh(models, {"shards": 2}, optimizers) as swarms:
        assert spread(*models) == 0
        for seed, model in enumerate(models):
            model.load_state_dict(network(seed).state_dict())
        mean = torch.stack([vector(model) for model in models]).mean(0)

        def have_converged():
            for optimizer in optimizers:
                optimizer.step()
            return all((vector(model) - mean).abs().max() < 0.02 for model in models)  # the resolution of int8

        assert not have_converged()
        until(have_converged, *swarms)
    assert spread(*models) == 0
    torch.testing.assert_close(vector(models[0]), mean)


@pytest.mark.parametrize(("algorithm", "factor"), [("local-sgd", 1), ("diloco", 0.7 * 1.9), ("noloco", 0.7)])
def test_a_synchronous_algorithm_takes_its_outer_step_at_the_barrier(algorithm, factor):
    models = [network(), network()]
    first = models[0][0].weight.detach().clone()
    with mesh(models, {"averaging.algorithm": algorithm, "averaging.every": 3}) as swarms:

        def train(index):
            for _ in range(3):
                shift(models[index], (0.002, 0.004)[index])
                swarms[index].step(1.0)

        together(train, [0, 1])
        for model in models:
            torch.testing.assert_close(model[0].weight, first + factor * 0.009)


def test_a_paused_loop_serves_a_late_joiner_and_its_exchanges():
    paused, late = network(0), network(1).bfloat16()
    optimizer = torch.optim.SGD(paused.parameters(), lr=0.01)
    compiled = torch.compile(paused, backend="aot_eager")
    with murmur_mesh.start(compiled, None, settings=PATIENT | EAGER, **LOCAL) as founder:
        for _ in range(5):
            founder.step(train_step(compiled, optimizer))
        before, output = vector(paused), compiled.eval()(torch.ones(1, 8))
        with murmur_mesh.join(late, None, founder.invitation, **LOCAL) as joiner:
            assert joiner.steps == 5
            assert torch.equal(vector(late), before.bfloat16().float())
            shift(late, 0.125)
            until(lambda: joiner.exchanges >= 10, joiner)
            assert torch.equal(vector(paused), before)
            founder.step(1.0)
            assert spread(paused, late) < 0.02
            assert compiled(torch.ones(1, 8)) == paused(torch.ones(1, 8)) != output
            close_all(founder, joiner)


def test_a_founder_awaits_its_quorum_before_its_first_update():
    founder, joiner = network(), network(1)
    first = founder[3].weight.detach().clone()
    optimizer = torch.optim.SGD(founder.parameters(), 0.1)
    options = {**LOCAL, "wait_for": 2, "wait_timeout": "120s"}
    with murmur_mesh.start(founder, optimizer, settings=PATIENT, **options) as a, ThreadPoolExecutor() as pool:
        step = pool.submit(train_step, founder, optimizer)
        with murmur_mesh.join(joiner, None, a.invitation, **options) as b:
            step.result()
            assert torch.equal(joiner[3].weight, first)
            assert not torch.equal(founder[3].weight, first)
            close_all(a, b)


def test_a_founder_that_has_invited_nobody_yet_may_update():
    model = network()
    optimizer = torch.optim.SGD(model.parameters())
    with murmur_mesh.start(model, optimizer, wait_timeout="30s", quiet=True, **NETWORK) as swarm:
        before = vector(model)
        train_step(model, optimizer)
        assert not torch.equal(vector(model), before)
        assert swarm.peers == 1


@pytest.mark.parametrize("dtype", [torch.bfloat16, torch.float16])
def test_a_large_16_bit_model_does_not_publish_its_rounding(monkeypatch, dtype):
    monkeypatch.setattr(_parameters, "RESIDUAL_VALUES", 0)
    moving, idle = (torch.nn.LayerNorm(2000, dtype=each) for each in (torch.float32, dtype))
    with mesh([moving, idle], {"averaging.algorithm": "sparse"}, total_steps=40) as swarms:

        def train(index):
            for _ in range(40):
                if index == 0:
                    shift(moving, 1e-4)
                swarms[index].step(1.0)

        together(train, [0, 1])
    assert moving.weight.mean() > 1.0002
    assert {event["distance"] for event in events(swarms[1].directory, "exchange")} == {0}
    assert torch.equal(idle.weight, moving.weight.to(dtype))


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
def test_one_site_leaves_and_the_organizer_ends_the_others_loops(algorithm):
    models = [network() for _ in range(3)]
    with mesh(models, {"averaging.algorithm": algorithm}, total_steps=10**6) as swarms:

        def train(index):
            with swarms[index] as swarm:
                until(lambda: shift(models[index], 1e-4) or (index == 2 and swarm.exchanges > 0), swarm)
                swarm.leave()
                assert murmur("stop", swarms[0].directory).returncode == 0

        together(train, [0, 1, 2])
    assert spread(*models[:2]) == 0
    assert list(swarms[0].result.missing.values()) == ["left"]
    assert swarms[2].result is None


def test_shared_memory_and_the_socket_carry_the_same_model_into_a_valid_checkpoint(monkeypatch):
    offered, withheld = _peer.SharedMemory(), _peer.SharedMemory()
    withheld.address = None
    monkeypatch.setattr(_peer, "SharedMemory", iter([offered, withheld]).__next__)
    models = [torch.nn.Linear(256, 256) for _ in range(2)]
    optimizers = [torch.optim.Adam(model.parameters(), 1e-3) for model in models]
    start = vector(models[0])

    def train(site):
        for _ in range(12):
            models[site](torch.ones(256)).sum().backward()
            optimizers[site].step()
            optimizers[site].zero_grad()
            swarms[site].step(1.0)

    with mesh(models, {"averaging.algorithm": "sparse", **EAGER}, optimizers, total_steps=12) as swarms:
        assert torch.equal(vector(models[1]), start)
        assert not offered.address or any(offered.view(64))
        together(train, range(2))
    final = vector(models[0])
    assert torch.equal(final, vector(models[1]))
    assert (final - start).mean() < -1e-3
    assert swarms[0].result.model == hashlib.sha256(final.numpy().tobytes()).hexdigest()
    checkpoints = sorted(swarms[1].directory.glob("checkpoints/*.safetensors"))
    assert b"murmuration-checkpoint-3" in checkpoints[-1].read_bytes()
    assert [murmur("inspect", path).returncode for path in checkpoints] == [0, 0]


def test_another_model_is_refused_with_the_first_tensor_that_differs():
    def partly_frozen(seed=0, width=16):
        model = network(seed, width)
        model[0].weight.requires_grad_(False)
        return model

    with murmur_mesh.start(partly_frozen(), None, **LOCAL) as founder:
        with pytest.raises(MurmurError, match=r"0\.bias has shape \[12\] here and \[16\] in the run"):
            murmur_mesh.join(partly_frozen(width=12), None, founder.invitation, **LOCAL)
        with pytest.raises(MurmurError, match=r"0\.weight is frozen, so it does not travel"):
            murmur_mesh.join(partly_frozen(seed=1), None, founder.invitation, **LOCAL)
        assert "murmur_mesh.join" in murmur("join", founder.invitation, "--listen", LOCAL["listen"], "--no-mdns").stderr


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
@pytest.mark.parametrize("fault", ["nan", "reload"])
def test_spoilt_weights_never_leave_a_site_which_gets_the_common_model_back(algorithm, fault):
    models = [network(), network()]
    optimizers = [torch.optim.Adam(model.parameters()) for model in models]
    before = models[0][0].weight.detach().clone()
    with mesh(models, EAGER | {"averaging.algorithm": algorithm}, optimizers, total_steps=20) as swarms:

        def train(index):
            for step in range(20):
                if (index, step) == (1, 10):
                    shift(models[1], torch.nan) if fault == "nan" else models[1].load_state_dict(
                        network(1).state_dict()
                    )
                swarms[index].step(train_step(models[index], optimizers[index]))
                assert (models[index][0].weight - before).abs().max() < 0.1

        together(train, [0, 1])
    assert spread(*models) == 0
    assert optimizers[1].state[models[1][0].weight]["step"] == 9
    heard = [event["reason"] for event in events(swarms[0].directory, "warning")]
    assert ("site-diverged" if fault == "nan" else "reload-refused") in heard


@pytest.mark.filterwarnings("ignore:The loop has skipped")
def test_a_site_whose_batches_all_overflow_is_named_to_its_partner():
    models = [torch.nn.Linear(8, 1), torch.nn.Linear(8, 1)]
    optimizers = [torch.optim.Adam(model.parameters()) for model in models]
    with mesh(models, EAGER, optimizers, total_steps=24) as swarms:

        def train(index):
            scaler = torch.amp.GradScaler("cpu", init_scale=8)
            for inputs in swarms[index].batches(torch.ones(3, 4, 8) * (torch.nan if index else 1)):
                scaler.scale(loss := models[index](inputs).square().mean()).backward()
                scaler.step(optimizers[index])
                scaler.update()
                optimizers[index].zero_grad()
                swarms[index].step(loss)

        together(train, [0, 1])
    assert spread(*models) == 0
    assert "updates-skipped" in [event["reason"] for event in events(swarms[0].directory, "warning")]
    assert "keeps skipping its updates" in swarms[0].result.remedy


def test_pruning_and_steps_without_hooks_are_training():
    models = [network(), network()]
    optimizers = [torch.optim.Adam(model.parameters()) for model in models]
    with mesh(models, {"averaging.algorithm": "sparse"}, optimizers, total_steps=20) as swarms:
        optimizers[1].step = lambda: torch.optim.Adam.step.__wrapped__(optimizers[1])  # as a CUDA graph

        def train(index):
            for step in swarms[index].batches(range(20)):
                loss = train_step(models[index], optimizers[index])
                for value in models[index].parameters() if step >= 10 else ():
                    value.data[: len(value) // 2] = 0
                swarms[index].step(loss)

        together(train, [0, 1])
    assert [each.state[model[0].weight]["step"] for model, each in zip(models, optimizers, strict=True)] == [20, 20]
    assert "reload-refused" not in [event["reason"] for event in events(swarms[0].directory, "warning")]


def test_after_a_rollback_step_and_optimizer_follow_the_model():
    models = [network(), network()]
    optimizers = [torch.optim.Adam(model.parameters()) for model in models]
    settings = {"averaging.algorithm": "sparse", "checkpoint.keep": 100}
    with mesh(models, settings, optimizers, total_steps=10**5, skip_steps=True) as swarms:
        first = models[0][0].weight.detach().clone()

        def train(index):
            if index == 2:
                until(lambda: min(swarm.steps for swarm in swarms) > 20)
                kept = first_checkpoint(swarms[0])
                assert murmur("rollback", swarms[0].directory, "--to", kept).returncode == 0
                return
            model, optimizer, swarm = models[index], optimizers[index], swarms[index]
            until(lambda: swarm.step(train_step(model, optimizer)) or optimizer.state[model[0].weight]["step"] == 0)
            assert swarm.steps < 10
            assert (model[0].weight - first).abs().max() < 0.01

        together(train, range(3))
    assert spread(*models) == 0


def test_a_lone_site_raises_on_nan():
    with murmur_mesh.start(model := network(), None, **LOCAL) as swarm:
        swarm.step(1.0)
        shift(model, torch.nan)
        with pytest.raises(MurmurError, match="NaN"), swarm:
            swarm.step(torch.nan)


def test_sites_whose_frozen_weights_differ_in_one_value_do_not_share_a_model():
    models = [network(), network()]
    for index, model in enumerate(models):
        model[0].weight.requires_grad_(False)[5, 3] = index
    with mesh(models) as swarms:
        together(lambda swarm: swarm.step(1.0), swarms)
    for swarm in swarms:
        assert (swarm.result.model, swarm.result.shared_with) == (swarms[0].result.model, [])
        assert "Tensors that are not averaged differ" in swarm.result.remedy


def test_a_byzantine_peer_is_clipped_then_refused():
    honest, byzantine = network(), network()
    before = vector(honest)
    settings = PATIENT | EAGER
    with (
        murmur_mesh.start(honest, None, settings=settings, evaluate=lambda: vector(honest).dist(before), **LOCAL) as a,
        murmur_mesh.join(byzantine, None, a.invitation, **LOCAL) as b,
    ):
        shift(byzantine, 0.6)
        until(lambda: a.exchanges > 0, a, b)
        shift(byzantine, 10)
        until(lambda: any(event["reason"] == "partner-refused" for event in events(a.directory, "warning")), a, b)
        close_all(a, b)
    first = next(event for event in events(a.directory, "exchange") if event["outcome"] == "ok")
    assert 0 < first["weight"] < 0.1
    murmur_mesh.load(honest, a.directory / "checkpoints")  # the loop may have ended with the best model instead
    assert 0 < (vector(honest) - before).abs().max() < 0.5  # the mean is 5.3 away


@pytest.mark.parametrize("victim", [0, 1], ids=["founder", "joiner"])
def test_training_outlives_the_peer_process_and_rejoins(victim):
    models = [network(), network()]
    first = models[0][0].weight.detach().clone()
    with mesh(models, {"averaging.every": 2, "averaging.codec": "float32"}) as swarms:
        swarm = swarms[victim]
        until(lambda: swarm.exchanges > 0, *swarms)
        swarm._connection.session.peer.process.kill()
        with pytest.warns(MurmurWarning, match="killed by signal 9.*training goes on"):
            until(lambda: swarm.exchanges == 0, swarm)
        shift(models[victim], 0.02)
        # The other loop waits: a peer that has fallen behind takes the swarm's parameters instead of averaging.
        until(lambda: swarm.exchanges > 0, swarm)
        until(lambda: swarms[0].peers == swarms[1].peers == 2, *swarms)
    for model in models:
        torch.testing.assert_close(model[0].weight, first + 0.01)


def test_a_peer_process_that_hangs_is_replaced(monkeypatch):
    with murmur_mesh.start(network(), None, **LOCAL) as swarm:
        swarm.step(1.0)
        process = swarm._connection.session.peer.process
        process.send_signal(signal.SIGSTOP)
        with monkeypatch.context() as patch:
            patch.setattr(_peer, "SILENCE_SECONDS", 0.5)
            with pytest.warns(MurmurWarning, match="stopped answering"):
                until(lambda: process.returncode is not None, swarm)
        steps = swarm.steps
        until(lambda: any(event["step"] > steps for event in events(swarm.directory, "step")), swarm)


def test_no_child_is_left_when_python_dies_beside_forked_workers(spawn):
    program = spawn(sys.executable, Path(__file__).with_name("forking_loop.py"))
    peer, worker = (psutil.Process(int(pid)) for pid in printed(program, r"^pids (.*)").split())
    worker.suspend()  # so that it keeps the inherited socket open
    program.kill()
    until(lambda: has_ended(peer))
    assert not has_ended(worker)


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.parametrize("algorithm", ["pairwise", "sparse"])
def test_a_ddp_site_is_one_peer(spawn, monkeypatch, algorithm):
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    model = network(7)
    before = vector(model)
    with murmur_mesh.start(
        model, None, settings=PATIENT | EAGER | {"averaging.algorithm": algorithm}, **LOCAL
    ) as swarm:
        script = Path(__file__).with_name("ddp_site.py")
        ranks = [spawn(PYTHON, script, swarm.invitation, str(rank)) for rank in range(2)]
        until(lambda: swarm.exchanges > 0 or any(rank.poll() is not None for rank in ranks), swarm)
    outputs(*ranks)
    assert not torch.equal(vector(model), before)
    for rank in range(2):
        assert torch.equal(torch.load(f"rank-{rank}.pt"), vector(model))
    assert algorithm == "sparse" or events(swarm.directory, "final-mean")[0]["peers"] == 2
    step = events("site", "step")[0]
    assert (step["tokens"], step["loss"]) == (8, 0.5)
