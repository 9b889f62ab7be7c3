"""Sites that share a hash compute the same function."""

from dataclasses import dataclass
from types import SimpleNamespace

import numpy as np
import pytest
import torch
import transformers
from peft import LoraConfig, get_peft_model
from support import LOCAL, NETWORK, PATIENT, close_all, together
from torch import nn
from torch.nn.utils import prune

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning
from murmur_mesh._model.frozen import Frozen
from murmur_mesh._model.model import model_entries
from murmur_mesh._model.roles import Roles
from murmur_mesh._model.unsaved import unsaved_names
from murmur_mesh._tensors.ranks import Site

SIZES = {"vocab_size": 8, "hidden_size": 8, "intermediate_size": 8, "num_attention_heads": 2, "num_hidden_layers": 1}


def watch(model, local=()):
    roles = Roles(local)
    return Frozen(model, model_entries(model, roles, unsaved_names(model)), roles, Site(torch.device("cpu")))


def differing(first, second, local=()):
    """The names under which the two descriptions have other values."""
    one, other = (watch(model, local).unsaved.describe() for model in (first, second))
    return {name for kind in one for name in one[kind].keys() & other[kind] if one[kind][name] != other[kind][name]}


def table(length, base=100.0):
    return torch.outer(torch.arange(length), base ** -torch.linspace(0, 1, 4)).sin()


@dataclass
class Choices:
    temperature: float = 1.0
    rate: float = 0.1


class Features(nn.Module):
    def __init__(self, seed=0, length=8, base=100.0):
        super().__init__()
        projection = torch.randn(4, 4, generator=torch.Generator().manual_seed(seed))
        self.register_buffer("projection", projection, persistent=False)
        self.register_buffer("positions", table(length, base), persistent=False)
        self.mean, self.scales, self.shift, self.choices = torch.ones(4), [np.ones(4)], 0.5, Choices()
        self.folder, self.base, self.attention, self.drawn = "data", base, None, None
        self.norm, self.activation, self.dropout = nn.LayerNorm(4), nn.ReLU(), nn.Dropout(0.0)
        self.head = nn.Linear(4, 1)

    def forward(self, inputs):
        if len(inputs) > len(self.positions):
            self.register_buffer("positions", table(len(inputs), self.base), persistent=False)
        inputs = (inputs - self.mean) * float(self.scales[0][0]) + self.shift + self.positions[: len(inputs)]
        self.attention = (inputs @ self.projection / self.choices.temperature).softmax(1)
        return self.head(self.dropout(self.activation(self.norm(self.attention))))


class Lazy(Features):
    def forward(self, inputs):
        if self.drawn is None:
            self.drawn = torch.randn(4)
        return super().forward(inputs + self.drawn)


class Running(Features):
    def forward(self, inputs):
        self.mean = self.mean.lerp(inputs.mean(0), 0.1)
        return super().forward(inputs)


def edited(path, value):
    owner = model = Features()
    *steps, key = path.split(".")
    for step in steps:
        owner = getattr(owner, step)
    setattr(owner, key, value)
    return model


@pytest.mark.parametrize(
    ("path", "value", "names"),
    [
        ("projection", torch.ones(4, 4), {"projection"}),
        ("mean", torch.full((4,), 5e4), {"mean"}),
        ("scales", [np.full(4, 2.0)], {"scales.0"}),
        ("shift", 0.25, {"shift"}),
        ("choices.temperature", 2.0, {"choices.temperature"}),
        ("norm.eps", 1e-3, {"norm.eps"}),
        ("activation", nn.GELU(), {"activation.kind"}),
        ("activation", nn.ReLU(inplace=True), set()),
        ("dropout.p", 0.5, set()),
        ("choices.rate", 0.5, set()),
        ("folder", "elsewhere", set()),
    ],
)
def test_what_decides_the_output_is_described_and_nothing_else(path, value, names):
    assert differing(Features(), edited(path, value)) == names
    assert differing(Features(), edited(path, value), local=list(names)) == set()


def test_what_a_forward_pass_leaves_behind_is_not_described():
    models = [Features(), Features()]
    for model in models:
        prune.identity(model.head, "weight")
        with torch.no_grad():
            model(torch.randn(3, 4))
    assert differing(*models) == set()


def adapted(alpha=8, **settings):
    base = transformers.LlamaForCausalLM(transformers.LlamaConfig(**SIZES, **settings))
    return get_peft_model(base, LoraConfig(lora_alpha=alpha, target_modules=["q_proj"]))


def test_the_settings_of_a_base_and_an_adapter_are_described():
    def keys(**settings):
        return {name.removeprefix("base_model.model.") for name in differing(adapted(), adapted(**settings))}

    assert "config.rope_parameters.rope_theta" in keys(rope_theta=5e5)
    assert keys(rms_norm_eps=1e-3, hidden_act="gelu") == {"config.rms_norm_eps", "config.hidden_act"}
    assert keys(alpha=16) == {"model.layers.0.self_attn.q_proj.scaling.default"}
    own = {"max_position_embeddings": 64, "use_cache": False, "attention_dropout": 0.1, "pad_token_id": 1}
    assert keys(**own, dtype="bfloat16", name_or_path="copy", transformers_version="5.0.0", rope_theta=10_000) == set()


def final(model, seed, lengths=(3, 3, 3), between=lambda model: None):
    torch.manual_seed(seed)
    frozen = watch(model)
    for length in lengths:
        model(torch.randn(length, 4))
        frozen.check()
        between(model)
    fingerprint = frozen.fingerprint(is_final=True)
    return SimpleNamespace(**fingerprint)


def with_frozen_layer():
    (model := Features()).extra = nn.Linear(1, 1).requires_grad_(False)
    return model


def test_the_final_fingerprint_covers_what_joining_cannot_know():
    plain = final(Features(), 0)
    assert final(Features(length=20), 1) == final(Features(), 2, lengths=(3, 12, 30)) == plain
    pairs = [
        (plain, final(edited("positions", table(20, 7.0)), 0)),
        (plain, final(with_frozen_layer(), 0)),
        (plain, final(Features(), 0, between=lambda model: setattr(model, "shift", 2.0))),
        (final(Lazy(), 0), final(Lazy(), 1)),
        (final(Running(), 0), final(Running(), 1)),
    ]
    for one, other in pairs:
        assert one.of == other.of
        assert one.values != pytest.approx(other.values, abs=1e-3)


def test_a_joiner_or_a_resumed_founder_that_differs_is_refused_by_name():
    with murmur_mesh.start(Features(), None, directory="run", **LOCAL) as founder:
        founder.step(1.0)
        with pytest.raises(MurmurError, match="projection is in no state_dict"):
            murmur_mesh.join(Features(seed=1), None, founder.invitation, **LOCAL)
    with pytest.raises(MurmurError, match=r"shift is 0\.25 here and 0\.5 in the run"):
        murmur_mesh.start(edited("shift", 0.25), None, directory="run", **LOCAL)


def shared(models):
    with (
        murmur_mesh.start(models[0], None, settings=PATIENT, **NETWORK) as founder,
        murmur_mesh.join(models[1], None, founder.invitation, **NETWORK) as joiner,
    ):

        def train(pair):
            for _ in range(3):
                pair[0](torch.randn(3, 4).to(pair[0].head.weight))
                pair[1].step(1.0)

        together(train, list(zip(models, [founder, joiner], strict=True)))
        close_all(founder, joiner)
    return [len(each.result.shared_with) for each in (founder, joiner)]


@pytest.mark.filterwarnings("error::murmur_mesh.MurmurWarning")
def test_a_longer_table_and_another_number_format_share_the_model():
    narrow = Features(length=20).bfloat16()
    narrow.mean = narrow.mean.bfloat16()
    assert shared([Features(), narrow]) == [1, 1]


def test_a_tensor_that_each_site_draws_in_training_is_named_and_the_model_is_not_shared():
    with pytest.warns(MurmurWarning, match="do not hold one model.*drawn"):
        assert shared([Lazy(), Lazy()]) == [0, 0]


def test_masks_are_constants_and_running_statistics_are_not():
    model = prune.identity(nn.Linear(4, 3), "weight")
    buffers = {"keep": torch.ones(3, 4), "chosen": torch.tensor([1.0, 0]), "variance": torch.ones(3), "c": torch.eye(3)}
    for name, value in buffers.items():
        model.register_buffer(name, value)
    constants = [entry.name for entry in model_entries(model, Roles()) if entry.role == "constant"]
    assert constants == ["weight_mask", "keep", "chosen"]
    frozen = watch(model)
    model.variance[0] = 0
    with pytest.warns(MurmurWarning, match="variance has become a mask"):
        frozen.notice_masks()


def test_load_adopts_the_scale_of_a_loops_adapter():
    with murmur_mesh.start(adapted(alpha=32), None, directory="run", **LOCAL) as swarm:
        swarm.step(1.0)
    murmur_mesh.load(model := adapted(), "run")
    assert model.base_model.model.model.layers[0].self_attn.q_proj.scaling == {"default": 4}
    assert (model.peft_config["default"].lora_alpha, model.peft_config["default"].alpha_pattern) == (32, {})
