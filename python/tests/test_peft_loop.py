"""A PEFT loop with an adapter of its own beside the shared one."""

import json

import numpy as np
import pytest
import torch
from peft import LoraConfig, get_peft_model
from safetensors.torch import save_file
from support import LOCAL
from transformers import GPT2Config, GPT2LMHeadModel, LlamaConfig, LlamaForCausalLM

import murmur_mesh
from murmur_mesh import MurmurError

SIZES = {"vocab_size": 8, "hidden_size": 8, "num_attention_heads": 2, "num_hidden_layers": 1}
# Each family's base, an adapted layer under PEFT's name, and that layer's name in a built-in run.
FAMILIES = {
    "llama": (
        lambda: LlamaForCausalLM(LlamaConfig(intermediate_size=8, **SIZES)),
        "model.layers.0.self_attn.q_proj",
        "model.layers.0.self_attn.q_proj",
    ),
    "gpt2": (lambda: GPT2LMHeadModel(GPT2Config(**SIZES)), "transformer.h.0.attn.c_proj", "h.0.attn.c_proj"),
}


def with_expert(family="llama"):
    build, layer, _ = FAMILIES[family]
    config = {"r": 2, "target_modules": [layer], "fan_in_fan_out": family == "gpt2"}
    model = get_peft_model(build(), LoraConfig(**config))
    model.add_adapter("expert", LoraConfig(**config))
    model.base_model.set_adapter(["default", "expert"])
    return model


def adapter_of(model, name):
    return {key: value for key, value in model.named_parameters() if f".{name}." in key}


def built_in_run(folder, family="llama"):
    """Writes a checkpoint as a built-in run names its tensors. A is all ones, and B all twos."""
    layer = FAMILIES[family][2]
    (folder / "checkpoints").mkdir()
    tensors = {f"{layer}.lora_A.weight": torch.ones(2, 8), f"{layer}.lora_B.weight": torch.full((8, 2), 2.0)}
    metadata = {"specification": json.dumps({"model": {"kind": "adapter", "rank": 2, "alpha": 16}})}
    save_file(tensors, folder / "checkpoints" / "checkpoint-0000000001.safetensors", metadata)


@pytest.mark.parametrize("family", FAMILIES)
def test_load_translates_the_names_of_a_built_in_run(tmp_path, family):
    built_in_run(tmp_path, family)
    model = with_expert(family)
    local = {name: torch.full_like(value, 3) for name, value in adapter_of(model, "expert").items()}
    torch.save(local, tmp_path / "local.pt")
    murmur_mesh.load(model, tmp_path)
    values = [value.unique().tolist() for name in ("default", "expert") for value in adapter_of(model, name).values()]
    assert values == [[1], [2], [3], [3]]
    assert model.base_model.model.get_submodule(FAMILIES[family][1]).scaling == {"default": 8, "expert": 4}


def test_load_does_not_guess_which_adapter_is_shared(tmp_path):
    built_in_run(tmp_path)
    model = with_expert()
    with pytest.raises(MurmurError, match=r"could be .*default.* or .*expert"):
        murmur_mesh.load(model, tmp_path)
    model.set_adapter("default")
    murmur_mesh.load(model, tmp_path)
    assert [value.unique().tolist() for value in adapter_of(model, "default").values()] == [[1], [2]]


def test_load_says_that_it_leaves_a_built_in_expert_out(tmp_path):
    built_in_run(tmp_path)
    (beside := tmp_path / "checkpoints" / "checkpoint-0000000001.local").mkdir()
    (beside / "expert.safetensors").touch()
    model = with_expert()
    model.set_adapter("default")
    with pytest.warns(UserWarning, match="without this site's expert"):
        murmur_mesh.load(model, tmp_path)


@pytest.mark.parametrize("is_frozen", [False, True])
def test_local_tensors_are_in_no_file_that_joiners_get(tmp_path, is_frozen):
    model, secret = with_expert(), 0.71875
    for value in adapter_of(model, "expert").values():
        value.data.fill_(secret)
        value.requires_grad_(not is_frozen)
    optimizer = torch.optim.SGD(adapter_of(model, "default").values(), lr=0.01)
    with murmur_mesh.start(model, optimizer, local=["*.expert.*"], directory="run", **LOCAL) as swarm:
        tokens = torch.arange(8).view(1, 8)
        loss = model(input_ids=tokens, labels=tokens).loss
        loss.backward()
        optimizer.step()
        swarm.step(loss)
    run = tmp_path / "run"
    (listed,) = run.glob("tensors-*.json")
    (checkpoint, *_) = run.glob("checkpoints/*.safetensors")
    traces = [b".expert.", json.dumps(secret).encode(), np.float32([secret] * 2).tobytes()]
    for file in (listed, checkpoint, run / "run.yaml"):
        assert [trace for trace in traces if trace in file.read_bytes()] == [], file
    assert traces[2] in (run / "local.pt").read_bytes()
