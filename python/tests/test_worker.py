"""The worker of `--backend pytorch`. test/reference/pytorch-backend.test.ts tests it behind murmur."""

import os
import random
import subprocess
import sys
import warnings
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
import torch

from murmur_mesh._worker import Refusal
from murmur_mesh._worker.__main__ import Worker
from murmur_mesh._worker.architecture import linear_layers, mixture_note, skeleton
from murmur_mesh._worker.batch_layout import PACKED_TOKENS
from murmur_mesh._worker.cut import stage_skeleton
from murmur_mesh._worker.device import CPU, Device, Plan, Sizes, find_device, gpu_problem, is_out_of_memory, make_plan
from murmur_mesh._worker.loading import unfused_heads, with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.stage import AdaptedStage
from murmur_mesh._worker.verify import pipeline_gradient, verify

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


@pytest.mark.parametrize("config", CONFIGS, ids=lambda config: config["model_type"])
def test_a_batch_gives_the_tokens_of_single_examples(config):
    model = adapted(config)
    rows = model.greedy([{"prompt": each["tokens"], "count": 4} for each in EXAMPLES], [], 50)["values"].tolist()
    answered = [{"tokens": a["tokens"] + b, "first": len(a["tokens"])} for a, b in zip(EXAMPLES, rows, strict=True)]
    assert model.review(answered, 50)["values"][:, 0].view(-1, 4).tolist() == rows
    single = torch.cat([model.review([each | {"first": 2}], 50)["values"] for each in EXAMPLES])
    torch.testing.assert_close(model.review([each | {"first": 2} for each in EXAMPLES], 50)["values"], single)
    assert model.evaluate(EXAMPLES, best=True)["values"][2:].tolist() == single[:, 0].tolist()


def shapes_read(model):
    """Returns a list that gets the rows and the length of each pass."""
    shapes = []
    model.base.get_input_embeddings().register_forward_pre_hook(lambda _, args: shapes.append(args[0].shape))
    return shapes


@pytest.mark.parametrize("rows", [0, 4], ids=["evaluate", "validation"])
def test_600_short_examples_are_scored_in_a_few_full_passes(rows):
    model, draws = adapted(GRANITE), random.Random(0)
    model.plan.rows = rows
    lengths = [draws.randint(40, 70) for _ in range(600)]
    examples = [{"tokens": draws.choices(range(50), k=n), "trained": [i >= 35 for i in range(n)]} for n in lengths]
    requests = [each | {"first": 35} for each in examples]
    expected = torch.cat([model.review([each], 50)["values"] for each in requests[:30]])
    shapes, found = shapes_read(model), model.review(requests, 50)["values"]
    torch.testing.assert_close(found[: len(expected)], expected)
    assert len(shapes) <= 14
    shapes.clear()
    assert model.evaluate(examples)["values"][0].item() == pytest.approx(-found[:, 1].mean().item())
    assert len(shapes) <= 9
    assert max(each.numel() for each in shapes) <= PACKED_TOKENS


def test_scoring_without_room_takes_fewer_tokens_and_leaves_the_micro_batch():
    model = adapted(GRANITE)
    expected = model.evaluate(EXAMPLES, best=True)["values"]
    embedding = model.base.get_input_embeddings()
    embedding.register_forward_pre_hook(lambda _, args: torch.empty(2**60) if args[0].numel() > 8 else None)
    torch.testing.assert_close(model.evaluate(EXAMPLES, best=True)["values"], expected)
    assert model.plan.rows == 4


def test_out_of_memory_halves_the_micro_batch_and_keeps_the_gradient():
    model = adapted(GRANITE)
    expected = model.gradients(EXAMPLES)["values"].clone()
    most = max(len(example["tokens"]) for example in EXAMPLES) - 1

    def exhaust(_, gradients):
        if gradients[0].shape[:2].numel() > most:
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


def test_the_sequences_of_one_record_are_clipped_together():
    model = adapted(GRANITE)
    mean = model.gradients(EXAMPLES)["values"][:-1].clone()
    clipped = model.gradients([example | {"record": 0} for example in EXAMPLES], clip=1e-4)["values"][:-1]
    torch.testing.assert_close(clipped * 1e4, mean / mean.norm())


@pytest.mark.parametrize(
    ("gigabytes", "expected"), [(80, ("bfloat16", False, 4)), (22, ("bfloat16", True, 4)), (8.5, ("nf4", True, 2))]
)
def test_the_plan_for_llama_8b_follows_from_the_memory(gigabytes, expected):
    sizes = Sizes(8_030_000_000, 6_980_000_000, 2_621_440, 32, 128_256)
    plan = make_plan(Device("cuda", "a GPU", True, None), sizes, gigabytes * 1e9, 4, 1024, None)
    assert (plan.weights, plan.checkpointing, plan.rows) == expected


def test_a_base_takes_4_bits_if_one_example_would_not_fit_beside_it():
    qwen, card = Sizes(4_022_000_000, 3_633_000_000, 36 * 57_344, 36, 151_936), Device("cuda", "a GPU", True, None)
    plan = make_plan(card, qwen, 11.5e9, 4, 8192, None)
    assert (plan.weights, plan.lacking_bytes) == ("nf4", 0)
    assert make_plan(card, qwen, 6e9, 4, 8192, None).summary().endswith("may exceed the memory by 1.4 GB")


def test_the_plan_counts_one_chunk_of_logits_or_those_of_the_answers_but_all_at_a_stage():
    sizes = Sizes(parameters=10**6, quantizable=10**6, units=1000, blocks=4, vocabulary=250_000)
    cases = (sizes, 1e9, None), (sizes, 0.7e9, None), (sizes, 0.7e9, 100), (replace(sizes, is_stage=True), 1e9, None)
    plans = [make_plan(CPU, each, memory, 1, 2048, None, trained) for each, memory, trained in cases]
    assert [plan.lacking_bytes > 0 for plan in plans] == [False, True, False, True]


def test_the_plan_counts_the_copies_of_the_adapter():
    sizes = Sizes(parameters=10**6, quantizable=10**6, units=1000, blocks=4, vocabulary=100)
    plans = [make_plan(CPU, replace(sizes, adapter=each), 5.6e6, 1, 256, None) for each in (0, 10**5)]
    assert [plan.checkpointing for plan in plans] == [False, True]


def test_the_summary_says_how_little_4_bits_save_of_a_mixture():
    granite = Sizes(1_334_628_352, 75_497_472, 172_032, 24, 49_155)
    summary = make_plan(Device("cpu", "the CPU", False, None), granite, 7e9, 1, 96, None).summary()
    assert "in nf4 (6% of its weights: 5.08 GB instead of 5.34)" in summary


def test_the_start_names_what_gets_lora_in_a_mixture_and_is_silent_on_a_dense_base():
    def note(**config):
        model = skeleton({"num_hidden_layers": 24, "vocab_size": 49_155, "tie_word_embeddings": True, **config})
        return mixture_note(model, [layer["name"] for layer in linear_layers(model)])

    heads = {"hidden_size": 1024, "num_attention_heads": 16, "num_key_value_heads": 8, "intermediate_size": 512}
    assert note(model_type="granitemoe", num_local_experts=32, **heads) == (
        "The base is a mixture of experts: LoRA adapts q_proj, k_proj, v_proj, o_proj, "
        "and the routers and experts, 91% of the weights, stay frozen"
    )
    assert note(model_type="llama", **heads) == ""


@pytest.mark.parametrize("weights", [None, "bfloat16"])
def test_a_t4_holds_llama_3b_in_float16(weights):
    llama = Sizes(3_213_000_000, 2_819_000_000, 28 * 54_272, 28, 128_256)
    assert make_plan(Device("cuda", "a T4", False, None), llama, 15.6e9, 4, 512, weights).weights == "float16"


@pytest.fixture
def machine(monkeypatch):
    """Stands in for torch, with a working V100."""
    fake = Mock(__version__="2.16.0", version=Mock(hip=None, cuda="13.2"))
    fake.backends.mps.is_available.return_value = False
    fake.cuda.get_device_properties().is_integrated = False
    fake.cuda.mem_get_info.return_value = 5, 16
    fake.mps.recommended_max_memory.return_value = 16
    fake.cuda.get_device_capability.return_value = 7, 0
    fake.cuda.get_arch_list.return_value = ["sm_75"]
    monkeypatch.setattr("murmur_mesh._worker.device.torch", fake)
    monkeypatch.delenv("CUDA_VISIBLE_DEVICES", raising=False)
    gpu_problem.cache_clear()
    yield fake
    gpu_problem.cache_clear()


def probe():
    return Worker().respond({"task": "probe"}, b"")[0]


def test_an_old_driver_is_named(machine):
    said = "CUDA initialization: The NVIDIA driver on your system is too old (found version 12040)"
    machine.cuda.is_available = lambda: warnings.warn(f"{said}. Please update your GPU driver", stacklevel=1)
    assert probe()["problem"]["cause"] == f"torch 2.16.0 cannot use the GPU: {said}"


def test_a_card_without_kernels_is_not_used(machine):
    machine.ones.side_effect = RuntimeError("CUDA error: no kernel image is available for execution on the device")
    assert not probe()["accelerated"]
    assert "install a torch for sm_70" in probe()["problem"]["remedy"]


@pytest.mark.parametrize("has_gpu", [False, True])
def test_a_cpu_build_is_a_problem_only_beside_a_gpu(machine, monkeypatch, has_gpu):
    machine.cuda.is_available.return_value = machine.backends.cuda.is_built.return_value = False
    monkeypatch.setattr("murmur_mesh._worker.device.has_nvidia_gpu", lambda: has_gpu)
    assert bool(probe()["problem"]) == has_gpu


def test_unified_memory_is_the_hosts_and_a_mac_does_not_swap(machine):
    assert find_device().free_bytes == 5
    machine.cuda.get_device_properties().is_integrated = True
    assert find_device().free_bytes is None
    machine.cuda.is_available.return_value, machine.backends.mps.is_available.return_value = False, True
    assert find_device().kind == "mps"
    machine.mps.set_per_process_memory_fraction.assert_called_once_with(1.0)


def test_the_allocator_is_capped_on_cuda_and_on_a_mac(machine):
    find_device().cap_memory(4)
    machine.cuda.set_per_process_memory_fraction.assert_called_once_with(0.25)
    machine.cuda.is_available.return_value, machine.backends.mps.is_available.return_value = False, True
    find_device().cap_memory(8)
    machine.mps.set_per_process_memory_fraction.assert_called_with(0.5)


def test_the_plan_counts_attention_where_no_kernel_fuses_it():
    card = Device("cuda", "a GPU", True, None)
    bloom, granite = skeleton({"model_type": "bloom", "n_head": 4, "n_layer": 1}), skeleton(GRANITE)
    mac = replace(card, fuses_attention=False)
    assert [unfused_heads(*each) for each in ((bloom, card), (granite, card), (granite, mac))] == [4, 0, 2]
    sizes = Sizes(parameters=7 * 10**6, quantizable=10**6, units=8192, blocks=4, vocabulary=100)
    plans = [make_plan(card, replace(sizes, unfused_heads=each), 160e6, 4, 1000, None) for each in (0, 2)]
    assert [(plan.checkpointing, plan.rows) for plan in plans] == [(False, 4), (True, 2)]


def test_an_error_at_the_copy_to_the_host_keeps_its_cause():
    worker, values = Worker(), Mock(numel=lambda: 1)
    values.flatten.side_effect = RuntimeError("CUDA error: an illegal memory access\nFor debugging consider")
    worker.model = Mock(evaluate=lambda: {"values": values})
    assert "illegal memory access" in worker.respond({"task": "evaluate"}, b"")[0]["error"]["message"]


def test_generated_tokens_reach_murmur_as_floats_like_all_numbers():
    worker, request = Worker(), {"requests": [{"prompt": [1, 2, 3], "count": 4}] * 2, "ends": [], "symbols": 50}
    worker.model = adapted(CONFIGS[0])
    _, sent = worker.respond({"task": "greedy", **request}, b"")
    assert memoryview(sent).cast("B").cast("f").tolist() == worker.model.greedy(**request)["values"].flatten().tolist()


def test_cublas_runs_out_of_memory_in_its_own_words():
    assert is_out_of_memory(RuntimeError("CUDA error: CUBLAS_STATUS_ALLOC_FAILED when calling `cublasCreate(handle)`"))


def test_on_the_emulated_device():
    # The first two as in the worker. Without the third, bitsandbytes would compile its fallbacks.
    env = os.environ | {"USE_HUB_KERNELS": "0", "HF_DEACTIVATE_ASYNC_LOAD": "1", "TORCHDYNAMO_DISABLE": "1"}
    tests = Path(__file__).with_name("worker_on_device.py")
    subprocess.run([sys.executable, "-m", "pytest", "-q", "--tb=short", tests], env=env, check=True, timeout=1800)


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


FAMILIES = ("gpt2", "gemma3_text", "llama", "mistral", "olmo2", "phi3", "qwen2", "qwen3", "smollm3")


@pytest.mark.parametrize("kind", FAMILIES)
def test_two_stages_have_the_gradient_of_unsplit_peft(kind):
    """Gemma's sixth block has no window, and SmolLM3's fourth no rotary embedding."""
    config = {"model_type": kind, **SIZES, **HEADS, "num_hidden_layers": 6, "sliding_window": 4}
    whole, stages = adapted(config), []
    weights = {name.replace(".base_layer", ""): tensor for name, tensor in whole.base.state_dict().items()}
    for blocks, values in zip(([0, 1, 2], [3, 4, 5]), whole.parameters.chunk(2), strict=True):
        cut, zeros = stage_skeleton(config, blocks)
        base = with_weights(cut, {name: weights[name] for name, _ in cut.named_parameters()} | zeros, whole.plan)
        layers = [layer["name"] for layer in linear_layers(cut)]
        stages.append(AdaptedStage(base, whole.plan, {"rank": 2, "alpha": 2, "layers": layers}))
        stages[-1].parameters.copy_(values)
    sequences = torch.randint(1, 50, (2, 12)).tolist()
    expected = whole.gradients([{"tokens": each, "trained": [True] * 12} for each in sequences])["values"][:-1]
    assert (pipeline_gradient(*stages, sequences) - expected).norm() < 1e-4 * expected.norm()


def test_a_missing_tensor_is_not_made_up():
    empty = skeleton(GRANITE)
    tensors = type(empty)(empty.config).state_dict()
    del tensors["model.norm.weight"]
    with pytest.raises(Refusal, match=r"no tensor model\.norm\.weight"):
        with_weights(empty, tensors, Plan(CPU, torch.float32))


def test_verification_tells_a_right_gradient_from_a_wrong_one(monkeypatch):
    trials = verify()["trials"]
    assert all(trial["works"] for trial in trials.values()), trials
    assert {"nf4", "nf4 stage", "packed stage", "mixture stage", "recurrent stage", "staged generation"} < trials.keys()
    monkeypatch.setattr("murmur_mesh._worker.cut.with_stream", lambda stream, _, kwargs: ((stream.roll(1, 2),), kwargs))
    monkeypatch.setattr("murmur_mesh._worker.model.trained_tokens", lambda _: 50)
    assert not any(trial["works"] for trial in verify()["trials"].values())
