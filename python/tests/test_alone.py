import json
from contextlib import suppress
from pathlib import Path

import pytest
import torch
from safetensors.torch import load_file
from support import LOCAL, events, murmur, network, train_step, until, vector

import murmur_mesh
from murmur_mesh import MurmurError


def with_adam(seed=0):
    model = network(seed)
    return model, torch.optim.Adam(model.parameters(), lr=0.01)


@pytest.mark.parametrize("algorithm", ["pairwise", "diloco"])
def test_losses_equal_those_of_the_plain_loop_to_the_bit(algorithm):
    plain, optimizer = with_adam()
    expected = [train_step(plain, optimizer) for _ in range(120)]

    model, optimizer = with_adam()
    settings = {"averaging.every": 7, "averaging.algorithm": algorithm, "evaluation.every": 10, "checkpoint.every": 30}
    losses = []
    with murmur_mesh.start(
        model, optimizer, settings=settings, evaluate=lambda: model(torch.randn(4, 8)).square().mean(), **LOCAL
    ) as swarm:
        for _ in expected:
            losses.append(train_step(model, optimizer))
            swarm.step(loss=losses[-1], tokens=4)

    assert losses == expected
    assert torch.equal(vector(model), vector(plain))
    assert [event["loss"] for event in events(swarm.directory, "step")] == expected
    assert events(swarm.directory, "evaluation")[-1]["step"] == 120


def test_an_interrupted_run_resumes_exactly_under_the_same_invitation():
    plain, optimizer = with_adam()
    for step in range(10):
        torch.manual_seed(step)
        train_step(plain, optimizer)

    invitations = []

    def session(seed, last):
        model, optimizer = with_adam(seed)
        with murmur_mesh.start(model, optimizer, directory="my run", **LOCAL) as swarm:
            invitations.append(swarm.invitation)
            for step in range(swarm.steps, 10):
                if step == last:
                    raise KeyboardInterrupt
                torch.manual_seed(step)
                swarm.step(train_step(model, optimizer), 4)
        return model

    with pytest.raises(KeyboardInterrupt):
        session(seed=0, last=6)
    assert torch.equal(vector(session(seed=1, last=None)), vector(plain))
    assert invitations[0].split("#")[0] == invitations[1].split("#")[0]

    loaded = network(2)
    loaded.load_state_dict(load_file("my run/checkpoints/checkpoint-0000000010.safetensors"), strict=False)
    assert torch.equal(vector(loaded), vector(plain))
    (peer,) = json.loads(murmur("status", "my run", "--json").stdout)["peers"]
    assert (peer["step"], peer["tokens"], peer["backend"]) == (10, 40, "pytorch cpu")
    assert "load a checkpoint with safetensors" in murmur("generate", "my run").stderr
    for flag in ("--peft", "--huggingface"):
        assert "murmur_mesh.load" in murmur("export", "my run", flag, "out").stderr


def outlast(swarm, model, optimizer):
    swarm.step(train_step(model, optimizer))
    assert murmur("stop", "run").returncode == 0
    until(lambda: swarm.step(train_step(model, optimizer)))


def test_a_loop_without_a_block_gets_run_ended_and_holds_the_stopped_run_s_model():
    model, optimizer = with_adam()
    swarm = murmur_mesh.start(model, optimizer, directory="run", **LOCAL)
    with pytest.warns(murmur_mesh.MurmurWarning, match="The model is saved in"), pytest.raises(murmur_mesh.RunEnded):
        outlast(swarm, model, optimizer)
    murmur_mesh.load(final := network(), "run")
    assert torch.equal(vector(model), vector(final))


@pytest.mark.filterwarnings("ignore:The organizer has ended the run")
def test_run_ended_skips_the_rest_of_the_block_and_a_save_after_it_gets_the_stopped_run_s_model():
    model, optimizer = with_adam()
    with murmur_mesh.start(model, optimizer, directory="run", **LOCAL) as swarm:
        outlast(swarm, model, optimizer)
        torch.save(vector(model), "inside.pt")
    torch.save(vector(model), "after.pt")
    murmur_mesh.load(final := network(), "run")
    assert torch.equal(torch.load("after.pt"), vector(final))
    assert swarm.result
    assert not Path("inside.pt").exists()


def test_a_loop_that_skipped_steps_has_made_its_plan_and_was_first_measured_untrained():
    model, optimizer = with_adam()
    first = vector(model)
    with murmur_mesh.start(
        model, optimizer, total_steps=10, evaluate=lambda: first.dist(vector(model)), **LOCAL
    ) as swarm:
        for batch in range(10):
            optimizer.zero_grad()
            swarm.step(float("nan") if batch in (0, 4) else train_step(model, optimizer))
    assert events(swarm.directory, "progress")[-1]["done"] == 1
    assert events(swarm.directory, "evaluation")[0]["loss"] == 0


def test_micro_batches_count_as_one_step():
    model, optimizer = with_adam()
    with murmur_mesh.start(model, optimizer, **LOCAL) as swarm:
        for batch in range(6):
            if batch % 3 == 2:
                optimizer.step()
            swarm.step(torch.tensor(float(batch), requires_grad=True), tokens=5)
        optimizer.step()
        swarm.step(float("nan"))
    steps = [(event["step"], event["loss"], event["tokens"]) for event in events(swarm.directory, "step")]
    assert steps == [(1, 1, 15), (2, 4, 30), (3, None, 30)]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"settings": {"averaging.algorithm": "all-reduce"}}, "does not hand out gradients"),
        ({"settings": {"optimizer.learningRate": 1}}, "your own loop decides"),
        ({"waitfor": 2}, "unknown option '--waitfor"),
    ],
)
def test_a_wrong_setting_is_named(options, message):
    with pytest.raises(MurmurError, match=message):
        murmur_mesh.start(network(), None, **options, **LOCAL)


def test_a_run_loads_with_its_integer_buffers_and_local_tensors():
    trained, loaded = network(0), network(1)
    for model in trained, loaded:
        model.register_buffer("order", torch.randperm(50))
        model.scale = torch.nn.Parameter(torch.rand(()))
    optimizer = torch.optim.SGD(trained.parameters())
    settings = {"averaging.algorithm": "diloco", "averaging.every": 2}
    with murmur_mesh.start(trained, optimizer, directory="run", local="3.*", settings=settings, **LOCAL) as swarm:
        for _ in range(4):
            swarm.step(train_step(trained, optimizer))
    murmur_mesh.load(loaded, "run")
    torch.testing.assert_close(loaded.state_dict(), trained.state_dict(), rtol=0, atol=0)
    with pytest.raises(MurmurError, match="of another model"):
        murmur_mesh.load(network(width=5), "run")
    with pytest.raises(MurmurError, match=r"4\.weight is neither"):
        murmur_mesh.load(loaded.append(torch.nn.Linear(1, 1)), "run")
    with pytest.raises(MurmurError, match="cannot be read"):
        murmur_mesh.load(loaded, "run/run.yaml")


def test_an_interrupted_script_is_not_told_to_repeat_its_command(capsys):
    """Without `directory=`, that would begin a new run."""
    model, optimizer = with_adam()
    with suppress(KeyboardInterrupt), murmur_mesh.start(model, optimizer, total_steps=100, **LOCAL) as swarm:
        swarm.step(loss=train_step(model, optimizer), tokens=4)
        raise KeyboardInterrupt
    printed = capsys.readouterr().err
    assert "checkpoint" in printed
    assert "same command" not in printed


@pytest.mark.parametrize(("settings", "algorithm"), [({}, "sparse"), ({"averaging.timeout": 300}, "pairwise")])
def test_the_start_names_its_algorithm(capsys, settings, algorithm):
    model = torch.nn.Sequential(torch.nn.Embedding(10_000, 1000).requires_grad_(False), torch.nn.Linear(1000, 1))
    with murmur_mesh.start(model, None, settings=settings, **LOCAL) as swarm:
        swarm.step(1.0, 1)
    assert f"Averaging algorithm: {algorithm}" in capsys.readouterr().err
