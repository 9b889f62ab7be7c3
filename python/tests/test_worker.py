"""The worker of `--backend pytorch`. test/reference/pytorch-backend.test.ts tests it behind murmur."""

import pytest
import torch

from murmur_mesh._worker import Refusal
from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.device import CPU, Device, Plan, Sizes, make_plan
from murmur_mesh._worker.loading import with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.verify import verify

SIZES = {"hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 2, "vocab_size": 50, "pad_token_id": 0}
HEADS = {"num_attention_heads": 2, "num_key_value_heads": 2, "head_dim": 16}
GRANITE = {"model_type": "granite", **SIZES, **HEADS, "logits_scaling": 4.0, "attention_dropout": 0.5}
EXPERTS = {"num_experts": 4, "num_experts_per_tok": 2, "moe_intermediate_size": 16}
CONFIGS = [
    GRANITE,
    {
        "model_type": "gemma4_text",
        **SIZES,
        **HEADS,
        "num_hidden_layers": 4,
        "num_kv_shared_layers": 2,
        "layer_types": ["sliding_attention", "full_attention"] * 2,
        "vocab_size_per_layer_input": 50,
        "final_logit_softcapping": 1.0,
    },
    {"model_type": "qwen2_moe", **SIZES, **HEADS, **EXPERTS, "shared_expert_intermediate_size": 16},
    {"model_type": "lfm2", **SIZES, **HEADS, "layer_types": ["conv", "full_attention"]},
    {
        "model_type": "mamba2",
        **SIZES,
        "num_heads": 4,
        "head_dim": 16,
        "n_groups": 1,
        "state_size": 8,
        "chunk_size": 4,
        "time_step_limit": [0.0, {"__float__": "Infinity"}],
    },
    {"model_type": "gpt_neox", **SIZES, "num_attention_heads": 2},
    {
        "model_type": "mistral3",
        "text_config": {"model_type": "mistral", **SIZES, **HEADS},
        "vision_config": {"model_type": "pixtral", **SIZES, **HEADS},
    },
]
EXAMPLES = [{"tokens": list(range(10 + n, 10 + 2 * n)), "trained": [i > 1 for i in range(n)]} for n in (3, 9, 5, 4)]


def adapted(config):
    torch.manual_seed(0)
    empty, plan = skeleton(config), Plan(CPU, torch.float32, rows=4)
    base = with_weights(empty, type(empty)(empty.config).state_dict(), plan)
    model = AdaptedModel(base, plan, {"rank": 2, "alpha": 2, "layers": [each["name"] for each in linear_layers(empty)]})
    model.parameters.normal_(std=0.1)
    return model


@pytest.mark.parametrize("config", CONFIGS, ids=lambda config: config["model_type"])
def test_padding_checkpointing_and_the_cache_change_nothing(config):
    model = adapted(config)
    together = model.gradients(EXAMPLES)["values"].clone()
    model.plan.rows, model.plan.checkpointing = 1, True
    torch.testing.assert_close(model.gradients(EXAMPLES)["values"], together, atol=1e-4, rtol=1e-3)

    tokens = EXAMPLES[1]["tokens"]
    stepwise = torch.cat([model.next_logits(tokens[:n], 1)["values"] for n in range(3, 10)])
    with torch.no_grad():
        torch.testing.assert_close(stepwise, model.base(torch.tensor([tokens])).logits[0, 2:], atol=1e-4, rtol=1e-3)


def test_out_of_memory_halves_the_micro_batch_and_keeps_the_gradient():
    model = adapted(GRANITE)
    expected = model.gradients(EXAMPLES)["values"].clone()
    most = 1

    def exhaust(_, gradients):
        if len(gradients[0]) > most:
            torch.empty(2**60)

    # Late in the backward pass, when a part of the gradient has been written.
    model.base.model.layers[0].mlp.register_full_backward_pre_hook(exhaust)
    reply = model.gradients(EXAMPLES)
    assert reply["notice"].endswith("micro-batches of 1")
    torch.testing.assert_close(reply["values"], expected)
    most = 0
    with pytest.raises(Refusal, match="One example does not fit"):
        model.gradients(EXAMPLES)
    assert model.plan.checkpointing


def test_each_example_is_clipped_by_itself():
    model = adapted(GRANITE)
    own = [model.gradients([example])["values"][:-1].clone() for example in EXAMPLES]
    clipped = model.gradients(EXAMPLES, clip=1e-4)["values"][:-1]
    torch.testing.assert_close(clipped * 1e4, sum(each / each.norm() for each in own))
    assert not model.gradients([], clip=1)["values"].any()


@pytest.mark.parametrize(
    ("gigabytes", "expected"), [(80, ("bfloat16", False, 4)), (24, ("bfloat16", True, 2)), (10, ("nf4", True, 1))]
)
def test_the_plan_for_llama_8b_follows_from_the_memory(gigabytes, expected):
    sizes = Sizes(8_030_000_000, 6_980_000_000, 2_621_440, 32, 128_256)
    plan = make_plan(Device("cuda", "a GPU", True, None), sizes, gigabytes * 1e9, 4, 1024, None)
    assert (plan.weights, plan.checkpointing, plan.rows) == expected


def test_a_config_names_no_code():
    code = {"auto_map": {"AutoModelForCausalLM": "own.Model"}}
    kernels = dict.fromkeys(["attn_implementation", "_attn_implementation_internal"], "someone/kernel")
    config = skeleton({**GRANITE, **code, **kernels}).config
    assert config._attn_implementation == "sdpa"
    assert not hasattr(config, "auto_map")
    with pytest.raises(Refusal, match="never runs a model's own code"):
        skeleton({"model_type": "own", **code})


@pytest.mark.parametrize("kind", ["bert", "t5"])
def test_other_models_are_refused(kind):
    with pytest.raises(Refusal, match="not a causal language model"):
        skeleton({"model_type": kind})


def test_a_missing_tensor_is_not_made_up():
    empty = skeleton(GRANITE)
    tensors = type(empty)(empty.config).state_dict()
    del tensors["model.norm.weight"]
    with pytest.raises(Refusal, match=r"no tensor model\.norm\.weight"):
        with_weights(empty, tensors, Plan(CPU, torch.float32))


def test_verification_tells_a_right_gradient_from_a_wrong_one(monkeypatch):
    trials = verify()["trials"]
    assert trials["float32"]["works"], trials
    assert trials["nf4"]["works"], trials
    monkeypatch.setattr("murmur_mesh._worker.model.trained_tokens", lambda _: 50)
    assert not any(trial["works"] for trial in verify()["trials"].values())
