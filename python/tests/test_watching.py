"""What the client notices about a loop, without a peer."""

import copy
import json
import pickle
import re
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import nullcontext

import numpy as np
import pytest
import torch
from support import HANG_SECONDS, network, shift, vector
from torch import nn

from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._loop.reloads import Reloads
from murmur_mesh._model.frozen import Frozen, keep_all_ranks
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles
from murmur_mesh._tensors.parameters import Parameters
from murmur_mesh._tensors.ranks import Site
from murmur_mesh._tensors.streams import ReadOrder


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


def watched():
    reloads = Reloads(model := network(), list(model.parameters()), ReadOrder([]))
    reloads.guards_reads = True
    reloads.note("swarm")
    return model, reloads


def load(model, *seeds):
    for seed in seeds:
        model.load_state_dict(network(seed).state_dict())


@pytest.mark.parametrize(
    ("edit", "is_reload"),
    [
        pytest.param(lambda model: load(model, 1), True, id="other weights"),
        pytest.param(lambda model: load(model, 1, 0), False, id="a swap"),
        pytest.param(lambda model: (load(model, 1, 0), shift(model, 1)), False, id="a swap, and a step without hooks"),
        pytest.param(lambda model: (shift(model, 1), load(model, 0)), False, id="a swap that begins in place"),
        pytest.param(lambda model: [value.data.mul_(value > 0) for value in model.parameters()], False, id="pruning"),
        pytest.param(lambda model: load(copy.deepcopy(model), 1), False, id="a copy"),
    ],
)
def test_what_counts_as_a_reload(edit, is_reload):
    model, reloads = watched()
    edit(model)
    assert reloads.is_found() == is_reload


@pytest.mark.parametrize("for_good", [False, True])
def test_a_reload_can_be_declared(for_good):
    model, reloads = watched()
    with reloads.swapped(for_good=for_good):
        shift(model, 1e-7)
    assert reloads.is_found() == for_good


def test_a_pickled_model_does_not_need_the_client():
    content = pickle.dumps(watched()[0])
    assert b"murmur" not in content
    load(pickle.loads(content), 1)


@pytest.mark.parametrize("is_declared", [False, True])
def test_a_read_waits_until_a_swap_is_undone(is_declared):
    model, reloads = watched()
    with ThreadPoolExecutor() as pool:
        with reloads.swapped(for_good=False) if is_declared else nullcontext():
            (shift if is_declared else load)(model, 1)
            wait([read := pool.submit(reloads.when_restored, lambda: vector(model))], 0.1)
            load(model, 0)
        assert torch.equal(read.result(HANG_SECONDS), vector(network()))


@pytest.mark.filterwarnings("ignore::FutureWarning")
def test_a_scripted_model_is_watched_too():
    watch(model := torch.jit.script(network())).check()
    reloads = Reloads(model, list(model.parameters()), ReadOrder([]))
    load(model, 1)
    assert reloads.is_found()
