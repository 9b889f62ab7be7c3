"""Stages of any architecture. experiments/pytorch/staged_architectures.py tries all that transformers has."""

from unittest.mock import Mock

import pytest
import torch

from murmur_mesh._worker import Refusal
from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.cut import stage_skeleton, trace_cut
from murmur_mesh._worker.dataflow import trace_blocks
from murmur_mesh._worker.decoding import DecodingStage
from murmur_mesh._worker.device import CPU, Plan
from murmur_mesh._worker.loading import with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.stage import AdaptedStage
from murmur_mesh._worker.verify import pipeline_gradient

SIZES = {"hidden_size": 32, "num_hidden_layers": 4, "vocab_size": 50, "pad_token_id": 0}
HEADS = {"num_attention_heads": 2, "num_key_value_heads": 2, "head_dim": 16, "intermediate_size": 32}
GEMMA4 = {"model_type": "gemma4_text", **SIZES, **HEADS, "layer_types": ["sliding_attention", "full_attention"] * 2}
CONFIGS = {
    "experts and multipliers": {
        "model_type": "granitemoe",
        **SIZES,
        **HEADS,
        "num_local_experts": 4,
        "embedding_multiplier": 12.0,
        "residual_multiplier": 0.5,
        "logits_scaling": 6.0,
        "output_router_logits": False,
    },
    "soft-capping and windows": {
        "model_type": "gemma2",
        **SIZES,
        **HEADS,
        "final_logit_softcapping": 0.5,
        "sliding_window": 3,
    },
    "learned positions and projections": {
        "model_type": "opt",
        **SIZES,
        "num_attention_heads": 2,
        "ffn_dim": 32,
        "word_embed_proj_dim": 16,
    },
    "tuples and ALiBi": {"model_type": "bloom", **SIZES, "n_head": 2},
    "convolutions": {"model_type": "lfm2", **SIZES, **HEADS, "layer_types": ["conv", "full_attention"] * 2},
    "recurrence": {"model_type": "mamba", **SIZES, "state_size": 4},
    "a vision tower": {
        "model_type": "mistral3",
        "text_config": {"model_type": "mistral", **SIZES, **HEADS},
        "vision_config": {"model_type": "pixtral", **SIZES, **HEADS},
    },
}
PLAN = Plan(CPU, torch.float32, rows=4)
NOTHING = memoryview(b"")


def lora_of(model):
    return {"rank": 2, "alpha": 2, "layers": [layer["name"] for layer in linear_layers(model)]}


def whole_and_stages(config, kind):
    torch.manual_seed(0)
    empty = skeleton(config)
    weights = type(empty)(empty.config).state_dict()
    for tensor in weights.values():
        tensor.add_(0.1 * torch.randn_like(tensor))  # so that every block and every earlier token matters
    whole = AdaptedModel(with_weights(empty, weights, PLAN), PLAN, lora_of(empty))
    whole.parameters.normal_(std=0.1)
    stages = []
    for blocks, values in zip(([0, 1], [2, 3]), whole.parameters.chunk(2), strict=True):
        cut, zeros = stage_skeleton(config, blocks)
        base = with_weights(cut, {name: weights[name] for name in cut.state_dict()} | zeros, PLAN)
        stages.append(kind(base, Plan(CPU, torch.float32, rows=1), lora_of(cut)))
        stages[-1].set_adapter(memoryview(values.clone().numpy()))
    return whole, *stages


def sent(reply):
    return memoryview(reply["values"].flatten().numpy())


@pytest.mark.parametrize("config", CONFIGS.values(), ids=CONFIGS)
def test_stages_have_the_gradient_of_the_whole_model(config):
    whole, *stages = whole_and_stages(config, AdaptedStage)
    sequences = torch.randint(1, 50, (2, 8)).tolist()
    expected = whole.gradients([{"tokens": each, "trained": [True] * 8} for each in sequences])["values"][:-1]
    assert (pipeline_gradient(*stages, sequences) - expected).norm() < 1e-4 * expected.norm()


def assert_decodes_as_the_whole_model(whole, first, last):
    """The steps go on, take back the last one, go further back, and begin anew."""
    tokens = []
    for length, added in (0, 4), (4, 3), (7, 1), (8, 1), (8, 2), (2, 3), (5, 1), (0, 1), (1, 1):
        new = torch.randint(1, 50, (added,)).tolist()
        tokens[length:] = new
        states = last.extend(sent(first.extend(NOTHING, 1, [length], new)), 1, [length])
        with torch.no_grad():
            expected = whole.base(input_ids=torch.tensor([tokens]), use_cache=False).logits[0, length:]
        torch.testing.assert_close(first.logits(sent(states))["values"], expected, atol=1e-4, rtol=1e-4)


@pytest.mark.parametrize("config", CONFIGS.values(), ids=CONFIGS)
def test_stages_with_a_cache_have_the_logits_of_the_whole_model(config):
    whole, first, last = whole_and_stages(config, DecodingStage)
    assert (first.has_cache, last.has_cache) == (True, True)
    assert_decodes_as_the_whole_model(whole, first, last)


def test_a_cache_that_gives_other_results_is_not_used(monkeypatch):
    monkeypatch.setattr("transformers.cache_utils.DynamicLayer.get_seq_length", lambda _: 0)
    whole, first, last = whole_and_stages(CONFIGS["learned positions and projections"], DecodingStage)
    assert not last.has_cache
    assert "recomputes" in last.plan.summary()
    assert_decodes_as_the_whole_model(whole, first, last)


def test_a_later_stage_has_no_table_of_the_vocabulary_and_no_tower():
    empty, zeros = stage_skeleton(CONFIGS["a vision tower"], [3])
    assert {name for name in empty.state_dict() if "language_model.layers.3." not in name} == zeros.keys()
    assert not any("vision_tower" in name or SIZES["vocab_size"] in each.shape for name, each in zeros.items())


def test_a_model_is_cut_only_where_nothing_else_passes_between_its_blocks():
    with pytest.raises(Refusal, match=r"gemma4_text cannot be split .* depends on the tokens.* Leave out `stages`"):
        trace_blocks({**GEMMA4, "vocab_size_per_layer_input": 50}, [2])
    kinds = ["sliding_attention", "full_attention"] * 3
    shared = {"hidden_size_per_layer_input": 0, "num_hidden_layers": 6, "layer_types": kinds, "num_kv_shared_layers": 2}
    with pytest.raises(Refusal, match=r"block 4 depends on block 2.* at one of the blocks 1, 2$"):
        trace_blocks({**GEMMA4, **shared}, [3])
    assert trace_blocks({**GEMMA4, **shared}, [2]).width == 32
    with pytest.raises(Refusal, match=r"git cannot be split .* in one list"):
        trace_blocks({"model_type": "git"}, [2])


def test_a_model_whose_head_needs_its_blocks_is_refused():
    config = {"model_type": "xlstm", **SIZES, "hidden_size": 128, "embedding_dim": 128, "num_blocks": 4, "num_heads": 2}
    with pytest.raises(Refusal, match=r"xlstm cannot be split .* its head cannot run without its blocks"):
        trace_cut(config, [2])


def test_a_model_that_is_not_causal_is_refused():
    vision = {"model_type": "siglip_vision_model", **SIZES, **HEADS}
    config = {
        "model_type": "paligemma",
        "text_config": {"model_type": "gemma", **SIZES, **HEADS},
        "vision_config": vision,
    }
    with pytest.raises(Refusal, match=r"paligemma cannot be split .* not causal"):
        whole_and_stages(config, AdaptedStage)


def test_a_failure_of_the_device_is_not_blamed_on_the_cache(monkeypatch):
    monkeypatch.setattr(DecodingStage, "_new_cache", Mock(side_effect=RuntimeError("CUDA error: launch failure")))
    with pytest.raises(RuntimeError, match="CUDA error"):
        whole_and_stages(CONFIGS["tuples and ALiBi"], DecodingStage)


def test_tracing_needs_no_memory_for_the_weights():
    """Each block has 6 GB of experts."""
    assert trace_cut({"model_type": "mixtral", "num_hidden_layers": 8}, [4]).width == 4096
