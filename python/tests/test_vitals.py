import threading
from contextlib import closing

import pytest
import torch
from support import LOCAL, PATIENT, network, together, train_step, vector
from torch import nn

import murmur_mesh
from murmur_mesh._loop.vitals import Vitals
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles


class Loop:
    def __init__(self, momentum=0.1, local=(), private=False):
        torch.manual_seed(0)
        self.model = nn.Sequential(nn.BatchNorm1d(4, momentum=momentum), nn.Linear(4, 2))
        self.optimizer = torch.optim.SGD(self.model.parameters(), 0.5)
        self.inputs = 7 * torch.randn(32, 4)
        self.vitals = Vitals(model_entries(self.model, Roles(local, None)), lambda: [self.optimizer], private=private)
        self.steps = 0

    def step(self, batches=1, partner=0.0):
        with self.vitals.ignoring():
            self.optimizer.zero_grad()
        for _ in range(batches):
            self.model(self.inputs).square().mean().backward()
        self.optimizer.step()
        with self.vitals.ignoring(), torch.no_grad():
            self.model[0].running_var += partner
            self.model[1].weight += partner
        self.steps += 1
        return {f"{each['measure']} {each['of']}".strip(): each["value"] for each in self.vitals.take(self.steps)()}


@pytest.fixture
def loop(request):
    made = Loop(**getattr(request, "param", {}))
    yield made
    made.vitals.close()


@pytest.mark.parametrize("loop", [{}, {"momentum": 0.01}, {"momentum": None}], indirect=True)
def test_readings_are_of_the_own_step_whatever_partners_add(loop):
    assert "update" not in loop.step()
    for batches in 1, 3:
        readings = loop.step(batches, partner=5)
        gradient = loop.model[1].weight.grad.square().mean().sqrt().item()
        variance = loop.inputs.var(0).mean().item()
        expected = {"rate SGD": 0.5, "gradient": gradient, "update": gradient / 2, "statistic 0.running_var": variance}
        expected["statistic 0.running_mean"] = loop.inputs.mean(0).square().mean().item()
        assert readings == pytest.approx(expected, rel=1e-3)


def test_a_scheduler_changes_neither_rate_nor_update(loop):
    torch.optim.lr_scheduler.LinearLR(loop.optimizer, 0.2)
    loop.step()
    readings = loop.step()
    assert (readings["rate SGD"], readings["update"]) == pytest.approx((0.5, readings["gradient"] / 2), rel=1e-3)


def test_a_hand_written_warm_up_gives_its_slope_and_then_its_rate(loop):
    rates = []
    for rate in 0.125, 0.25, 0.25:
        loop.optimizer.param_groups[0]["lr"] = rate
        rates += [each for each in loop.step().items() if "rate" in each[0]]
    assert rates == [("rate SGD, in warm-up", 0.125), ("rate SGD, in warm-up", 0.125), ("rate SGD", 0.25)]


def test_a_loop_that_resumes_after_a_plateau_still_names_its_full_rate(loop):
    loop.optimizer.param_groups[0]["lr"] = 0.005
    with closing(Vitals([], lambda: [loop.optimizer], private=False)) as resumed:
        assert resumed.take(111)() == [{"measure": "rate", "of": "SGD", "value": 0.005, "ceiling": 0.5}]


@pytest.mark.parametrize(
    ("loop", "names"),
    [({"private": True}, {"rate SGD"}), ({"local": "0.*"}, {"rate SGD", "gradient", "update"})],
    indirect=["loop"],
)
def test_what_must_stay_at_the_site_is_not_measured(loop, names):
    loop.step()
    assert set(loop.step()) == names


@pytest.mark.filterwarnings("ignore::murmur_mesh.MurmurWarning")
def test_a_site_with_unscaled_inputs_is_left_out_and_gets_the_model():
    models = [network() for _ in range(3)]
    models[2].register_forward_pre_hook(lambda _, inputs: 255 * inputs[0])
    optimizers = [torch.optim.Adam(model.parameters()) for model in models]
    options = {**LOCAL, "wait_for": 3, "total_steps": 20}
    swarms = [murmur_mesh.start(models[0], optimizers[0], settings=PATIENT, **options)]
    for i in 1, 2:
        swarms.append(murmur_mesh.join(models[i], optimizers[i], swarms[0].invitation, name=f"site-{i}", **options))
    # A closing swarm removes its global optimizer hooks, which no other thread may be running then.
    trained = threading.Barrier(3, timeout=120)

    def train(i):
        with swarms[i]:
            for _ in range(20):
                swarms[i].step(train_step(models[i], optimizers[i]))
            trained.wait()

    together(train, range(3))
    for swarm, model in zip(swarms, models, strict=True):
        assert swarm.result.remedy.startswith("At site-2, the variance in 1.running_var is")
        assert torch.equal(vector(model), vector(models[0]))
        assert model[1].running_var.max() < 2
