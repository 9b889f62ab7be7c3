import pytest
import torch
from support import LOCAL, NETWORK, PATIENT, close_all, events, network, together, until
from torch import nn

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles


def hospital(site):
    torch.manual_seed(site)
    loss = nn.BCEWithLogitsLoss(pos_weight=torch.tensor([1.0 + 19 * site]))
    model = nn.ModuleDict(
        {"norm": nn.BatchNorm1d(8), "trunk": nn.Linear(8, 3), "head": nn.Linear(3, 2 + site), "loss": loss}
    )
    model.register_buffer("penalty", torch.tensor([0, -1e9]))
    model.register_buffer("order", torch.randperm(20))
    return model


def test_default_roles():
    model = hospital(0)
    model.norm.requires_grad_(False)
    model.register_buffer("causal", torch.ones(1, 1, 4, 4).tril())
    model.register_buffer("covariance", torch.eye(4))
    model.awq = nn.Module()
    model.awq.register_buffer("qweight", torch.ones(4, 4, dtype=torch.int32))
    model.awq.register_buffer("scales", torch.ones(4).half())
    roles = {entry.name: entry.role for entry in model_entries(model, Roles("head", {"penalty": "constant"}))}
    assert roles == {
        **dict.fromkeys(["trunk.weight", "trunk.bias"], "trained"),
        **dict.fromkeys(["norm.running_mean", "norm.running_var", "covariance", "loss.pos_weight"], "statistic"),
        **dict.fromkeys(["order", "causal", "penalty", "awq.qweight", "awq.scales"], "constant"),
        **dict.fromkeys(["head.weight", "head.bias", "norm.num_batches_tracked"], "local"),
    }


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"local": ["haed.*"]}, "matches no tensor"),
        ({"local": "*"}, "no trainable parameters to share"),
        ({"roles": {"order": "statistic"}}, "order cannot be averaged"),
        ({"roles": {"order": "frozen"}}, "to be one of"),
        ({"labels": {"a", "b"}}, "in the model's order, got set"),
    ],
)
def test_a_wrong_declaration_is_named(options, message):
    with pytest.raises(MurmurError, match=message):
        murmur_mesh.start(hospital(0), None, **options, **LOCAL)


def test_each_role_through_joining_gossip_and_resuming():
    a, b = hospital(0), hospital(1)
    options = {"local": ["head.*"], **LOCAL}
    founding = {"settings": PATIENT | {"averaging.every": 2}, "directory": "a", **options}
    with murmur_mesh.start(a, None, **founding) as founder:
        with pytest.warns(MurmurWarning, match="replaced this site's order, loss.pos_weight"):
            joiner = murmur_mesh.join(b, None, founder.invitation, **options)
        assert torch.equal(b.order, a.order)
        expected = a.trunk.bias.detach() + 0.025
        b.trunk.bias.data += 0.05
        a.head.bias.data += 1
        a.norm.running_var[0], b.norm.running_var[0] = 1e8, 9e10  # a column in dollars
        until(lambda: founder.exchanges >= 10, founder, joiner)
        torch.testing.assert_close(a.trunk.bias, expected, atol=0.003, rtol=0)
        assert a.norm.running_var[0] == pytest.approx(4.505e10, rel=0.01)
        close_all(founder, joiner)
    assert not [event for event in events("a", "exchange") if event["outcome"] == "too-far"]
    assert torch.equal(b.head.weight, hospital(1).head.weight)

    again = hospital(0)
    again.order = again.order.flip(0)
    with murmur_mesh.start(again, None, **founding):
        torch.testing.assert_close(again.state_dict(), a.state_dict())
    own = hospital(0)
    with murmur_mesh.start(own, None, step=0, **founding):
        torch.testing.assert_close(own.state_dict(), hospital(0).state_dict())


def test_diloco_gives_statistics_the_plain_mean():
    models = [network(), network()]
    settings = PATIENT | {"averaging.algorithm": "diloco", "averaging.every": 1}
    with (
        murmur_mesh.start(models[0], None, settings=settings, **NETWORK) as a,
        murmur_mesh.join(models[1], None, a.invitation, **NETWORK) as b,
    ):
        for model, variance in zip(models, [0.02, 0.06], strict=True):
            model[1].running_var.fill_(variance)
        together(lambda swarm: swarm.step(1.0), [a, b])
        assert models[0][1].running_var.tolist() == pytest.approx([0.04] * 16)
        close_all(a, b)


def test_labels_in_another_order_are_refused():
    model = network()
    model.config = type("Config", (), {"id2label": {1: "refund", 0: "billing"}})
    with (
        murmur_mesh.start(model, None, **LOCAL) as founder,
        pytest.raises(MurmurError, match=r'labels\[0\] is "refund" here and "billing" in the run'),
    ):
        murmur_mesh.join(network(), None, founder.invitation, labels=["refund", "billing"], **LOCAL)
