"""What the client notices about a loop, without a peer."""

import copy
import gc
import json
import re
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing

import numpy as np
import pytest
import torch
from support import HANG_SECONDS, network, shift, train_step, vector
from torch import nn

from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._averages import SHARED_AVERAGE, OutsideAverages
from murmur_mesh._conflict import Conflict
from murmur_mesh._frozen import Frozen, keep_all_ranks
from murmur_mesh._model import model_entries
from murmur_mesh._parameters import Parameters
from murmur_mesh._reloads import Reloads
from murmur_mesh._roles import Roles
from murmur_mesh._site import Site


def with_average():
    return nn.ModuleDict({"net": network(), "ema": network().requires_grad_(False)})


def watch(model, **roles):
    return Frozen(model, model_entries(model, Roles(**roles)), Roles(**roles), Site(torch.device("cpu")))


def test_a_frozen_tensor_that_changes_stops_the_loop_with_a_line_that_mends_it():
    model = with_average()
    frozen, kept_at_home = watch(model), watch(model, local="ema")
    model.ema.requires_grad_(True).requires_grad_(False)  # as a GAN does
    shift(model.net, 1)
    frozen.check()
    shift(model.ema[0], 1e-4)
    kept_at_home.check()
    with pytest.raises(MurmurError, match=r"ema\.0\.weight was frozen") as error:
        frozen.check()
    entries = model_entries(model, Roles(roles=json.loads(re.search("roles=({.*})", str(error.value))[1])))
    assert {entry.name for entry in entries if entry.role == "trained"} == dict(model.named_parameters()).keys()


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (lambda model: model.load_state_dict(model.state_dict(), assign=True), "0.weight was replaced"),
        (lambda model: model.append(nn.Linear(1, 1)), "4.weight was added"),
        (lambda model: setattr(model[1], "running_mean", torch.zeros(3)), "changed its shape"),
    ],
)
def test_other_tensors_than_those_that_joined_are_named(change, message):
    frozen = watch(model := network())
    frozen.check()
    change(model)
    assert message in frozen.problem()


@pytest.mark.parametrize("kind", ["copy", "shadows", "AveragedModel", "snapshot", "teacher"])
def test_an_average_outside_the_model_is_named_with_a_line_that_shares_it(kind, recwarn):
    gc.collect()
    model = network(width=17)
    ema = torch.optim.swa_utils.AveragedModel(model) if kind == "AveragedModel" else copy.deepcopy(model)
    shadow = next(ema.requires_grad_(False).parameters()).clone()
    optimizer, averages = torch.optim.Adam(model.parameters()), OutsideAverages(model, model.parameters)
    for step in range(16):
        train_step(model, optimizer)
        averages.step()
        if kind == "copy":
            ema[0].weight.lerp_(model[0].weight.data, 0.001)
        if kind == "shadows":
            shadow = 0.9 * shadow + 0.1 * model[0].weight.data
        if kind == "snapshot" and step % 5 == 0:
            ema.load_state_dict(model.state_dict())
    assert any(SHARED_AVERAGE in str(each.message) for each in recwarn) == (kind not in ("snapshot", "teacher"))
    both, roles = eval(f"(lambda both, _, roles: (both, roles))({SHARED_AVERAGE})", {"nn": nn, **locals()})
    assert sum(entry.role == "trained" for entry in model_entries(both, Roles(roles=roles))) == 12


def test_a_fingerprint_sees_one_value_and_allows_for_rounding():
    changed = with_average()
    changed.ema[0].weight[5, 3] += 0.05
    first, other, narrow = (
        watch(model).fingerprint(is_final=True) for model in (with_average(), changed, with_average().bfloat16())
    )
    assert other["values"] != pytest.approx(first["values"], abs=1e-3)
    assert narrow["values"] == pytest.approx(first["values"], abs=narrow["rounding"])
    assert (narrow["of"], other["types"]) == (first["of"], first["types"])


def test_a_buffer_from_inference_mode_can_be_averaged():
    parameters = Parameters(model_entries(model := nn.BatchNorm1d(2), Roles(local="num*"))[:4])
    with torch.inference_mode():
        model.running_mean = torch.ones(2)
    parameters.add(4, np.float32([1, 2]))
    parameters.commit()
    assert model.running_mean.tolist() == [2, 3]


def test_adalora_saves_the_ranks_of_all_sites():
    import peft

    model = peft.get_peft_model(network(), peft.AdaLoraConfig(init_r=2, target_r=1, total_step=9, target_modules=["0"]))
    model.peft_config["default"].rank_pattern = {"0.lora_E.default": [True, False]}
    with pytest.warns(MurmurWarning, match="AdaLoRA"):
        keep_all_ranks(model)
    assert len(peft.get_peft_model_state_dict(model)["base_model.model.0.lora_E"]) == 2


def watched_steps(edit):
    """`edit` gets the model and its earlier states after each step."""
    model, states = network(), []
    optimizer, reloads = torch.optim.Adam(model.parameters(), 0.01), Reloads(list(model.parameters()))
    reloads.note("swarm")
    for _ in range(12):
        reloads.note("script")
        train_step(model, optimizer)
        reloads.note("optimizer")
        states.append(copy.deepcopy(model.state_dict()))
        edit(model, states)
    return model, reloads


@pytest.mark.parametrize(
    ("edit", "is_reload"),
    [
        (lambda model, states: len(states) == 9 and model.load_state_dict(states[3]), True),
        (lambda model, states: len(states) == 9 and shift(model, 1), True),
        (lambda model, states: [model.load_state_dict(states[at]) for at in (0, -1)], False),
        (lambda model, _: [value.data.clamp_(-0.01, 0.01) for value in model.parameters()], False),
    ],
    ids=["earlier weights", "other weights", "a swap", "clipping"],
)
def test_what_counts_as_a_reload(edit, is_reload):
    assert watched_steps(edit)[1].is_found() == is_reload


def test_a_read_waits_until_a_swap_is_undone():
    model, reloads = watched_steps(lambda *_: None)
    reloads.guards_reads, own = True, copy.deepcopy(model)
    shift(model, 1)
    with ThreadPoolExecutor() as pool:
        wait([read := pool.submit(reloads.when_restored, lambda: vector(model))], 0.1)
        model.load_state_dict(own.state_dict())
        assert torch.equal(read.result(HANG_SECONDS), vector(own))


@pytest.mark.parametrize("case", ["alike", "classes", "labels", "columns"])
def test_a_conflict_is_measured_only_where_data_means_something_else(case):
    torch.manual_seed(1)
    centres, first = torch.randn(6, 8), nn.Sequential(nn.Linear(8, 16), nn.ReLU(), nn.Linear(16, 6))
    models, found = [first, copy.deepcopy(first)], []
    optimizer = torch.optim.Adam(nn.ModuleList(models).parameters(), 0.01)
    with closing(Conflict(first, model_entries(first, Roles()))) as conflict:
        for _ in range(70):
            for site, model in enumerate(models):
                labels = torch.randint(3, (32,)) + 3 * site if case == "classes" else torch.randint(6, (32,))
                inputs = (centres[labels] + torch.randn(32, 8)).roll(site * (case == "columns"), 1)
                nn.functional.cross_entropy(model(inputs), (labels + site * (case == "labels")) % 6).backward()
            optimizer.step()
            optimizer.zero_grad()
            found.append(conflict.take(has_partners=True))
            with conflict.following(), torch.no_grad():
                for a, b in zip(*(model.parameters() for model in models), strict=True):
                    b.copy_(a.lerp_(b, 0.5))
    assert [each > 0.35 for each in found if each is not None][1:3] == [case in ("labels", "columns")] * 2
