"""The backend's worker with real graphs, kernels and streams. Without a card, these tests are skipped."""

import gc
import random
from itertools import count

import pytest
import torch

from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.device import Plan, find_device
from murmur_mesh._worker.loading import with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.rehearsal import TOLERANCES, Rehearsal, centred, relative_difference
from murmur_mesh._worker.static_steps import Slot

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="Needs a GPU with CUDA")

LLAMA = {"model_type": "llama", "vocab_size": 2048, "hidden_size": 512, "intermediate_size": 1024, "head_dim": 64}
LLAMA |= {"num_hidden_layers": 3, "num_attention_heads": 8, "num_key_value_heads": 4}
GPT2 = {"model_type": "gpt2", "vocab_size": 2048, "n_embd": 512, "n_head": 8, "n_layer": 3}
WINDOW = {"sliding_window": 100, "layer_types": ["sliding_attention", "full_attention", "sliding_attention"]}
EXPERTS = {"num_experts": 4, "num_experts_per_tok": 2, "moe_intermediate_size": 256}
KINDS = {
    "grouped keys": (LLAMA, {}),
    "window": (LLAMA | {"model_type": "mistral", "sliding_window": 100}, {}),
    "heads of 256": (LLAMA | WINDOW | {"model_type": "gemma3_text", "head_dim": 256}, {}),
    "heads of 80": (LLAMA | {"model_type": "qwen3", "head_dim": 80}, {}),
    "soft cap": (LLAMA | WINDOW | {"model_type": "gemma2"}, {}),
    "mixture": (LLAMA | EXPERTS | {"model_type": "qwen3_moe"}, {}),
    "gpt2": (GPT2, {}),
    "float16": (LLAMA, {"dtype": torch.float16}),
    "float32": (LLAMA, {"dtype": torch.float32}),
    "nf4 with checkpointing": (LLAMA, {"four_bit": True, "checkpointing": True}),
}
ROUNDING = TOLERANCES[torch.bfloat16] / 2


@pytest.fixture(autouse=True)
def _as_in_the_worker(monkeypatch):
    """Other processes may use the card, so a rehearsal is judged by its values alone."""
    monkeypatch.setenv("HF_DEACTIVATE_ASYNC_LOAD", "1")
    monkeypatch.setattr(Rehearsal, "passes", Rehearsal.is_same)
    find_device().prepare()
    yield
    torch.cuda.synchronize()
    torch.cuda.set_stream(torch.cuda.default_stream())
    find_device().release_memory()


def loaded(config, **options):
    torch.manual_seed(0)
    empty = skeleton(config)
    plan = Plan(find_device(), **{"dtype": torch.bfloat16, "rows": 4, "tokens": 512} | options)
    if plan.four_bit:
        pytest.importorskip("bitsandbytes")
    return with_weights(empty, dict(type(empty)(empty.config).state_dict()), plan), plan


def adapted(config=LLAMA, packs=True, **options):
    base, plan = loaded(config, **options)
    model = AdaptedModel(base, plan, {"rank": 8, "alpha": 16, "layers": [each["name"] for each in linear_layers(base)]})
    model.parameters.normal_(std=0.02)
    model.adapter.refresh()
    model.passes.packs = packs
    return model


def drawn(*lengths, prompt=1):
    draws = random.Random(sum(lengths))
    return [{"tokens": draws.choices(range(2048), k=n), "trained": [i >= prompt for i in range(n)]} for n in lengths]


def gradient(model, examples, **options):
    return model.gradients(examples, **options)["values"][:-1].clone()


@pytest.mark.parametrize("config", [LLAMA, GPT2], ids=["llama", "gpt2"])
def test_a_base_in_4_bits_is_right_although_the_default_stream_is_busy(monkeypatch, config):
    functional = pytest.importorskip("bitsandbytes.functional")

    def weights():
        return [each.data.cpu() for each in loaded(config, four_bit=True)[0].parameters()]

    def late(*arguments, usual=functional.quantize_4bit, **options):
        with torch.cuda.stream(torch.cuda.default_stream()):
            torch.cuda._sleep(4 * 10**7)
        return usual(*arguments, **options)

    with torch.cuda.stream(torch.cuda.default_stream()):
        expected = weights()
    monkeypatch.setattr(functional, "quantize_4bit", late)
    assert all(map(torch.equal, weights(), expected))


@pytest.mark.parametrize("kind", KINDS)
def test_a_packed_replay_gives_other_examples_their_padded_gradient(kind):
    config, options = KINDS[kind]
    model, others = adapted(config, packs=False, **options), drawn(30, 480, 90, 400, prompt=9)
    expected, model.passes.packs = gradient(model, others), True
    assert model.tuning.rehearse_replay(drawn(501, 301, 201, 25)).is_same
    passes = []
    model.base.register_forward_pre_hook(lambda *_: passes.append("eager"))
    assert relative_difference(gradient(model, others), expected) < ROUNDING
    assert (model.tuning.way, passes) == ("packed, replayed", [])


def test_graphs_in_any_order_give_the_eager_gradient():
    model, plain, draws = adapted(), adapted(), random.Random(0)
    plain.tuning.give_up_graphs()
    model.tuning._may_compile = False
    for _ in range(80):
        examples = drawn(*(draws.randint(60, 300) for _ in range(4)), prompt=draws.randint(1, 50))
        assert relative_difference(gradient(model, examples, steps_left=10**5), gradient(plain, examples)) < ROUNDING
        model.evaluate(examples)
    assert len(model.tuning._replays) > 1


def test_a_replay_writes_into_no_other_tensor_after_another_model_has_ended(monkeypatch):
    class Graph(torch.cuda.CUDAGraph):
        def __del__(self):
            torch._C._cuda_clearCublasWorkspaces()  # as torch 2.12 to 2.14 do

    monkeypatch.setattr(torch.cuda, "CUDAGraph", Graph)
    # cuBLAS uses its workspace only for some shapes, such as these.
    heads = {"head_dim": 128, "num_attention_heads": 16, "num_key_value_heads": 8}
    earlier, model = adapted(), adapted(LLAMA | heads | {"hidden_size": 2048, "intermediate_size": 4096})
    examples = drawn(500, 480, 510, 490)
    earlier.tuning.rehearse_replay(drawn(50, 40))
    assert model.tuning.rehearse_replay(examples).is_same
    del earlier
    gc.collect()
    others = [torch.full((2**20,), 7.0, device="cuda") for _ in range(400)]
    gradient(model, examples)
    assert all((each == 7).all() for each in others)


@pytest.mark.parametrize("wait", [lambda: torch.ones(1).cuda().item(), torch.cuda.synchronize], ids=["read", "wait"])
def test_a_failed_capture_leaves_the_generator_the_allocator_and_later_captures_intact(wait):
    model, examples = adapted(), drawn(100, 90)
    expected, state = gradient(model, examples), torch.cuda.get_rng_state()
    with model.base.model.norm.register_forward_pre_hook(lambda *_: wait() and None), pytest.raises(RuntimeError):
        model.tuning.rehearse_replay(examples)
    assert torch.equal(torch.cuda.get_rng_state(), state)
    assert torch.randn(4, device="cuda").isfinite().all()
    torch.empty(2**31, dtype=torch.uint8, device="cuda")
    model.tuning._forget_graphs()
    assert torch.cuda.memory_reserved() < 2**31
    assert model.tuning.rehearse_replay(examples).is_same
    assert relative_difference(gradient(model, examples), expected) < ROUNDING


def test_a_pass_that_takes_most_of_the_memory_is_recorded():
    model, examples = adapted(LLAMA | {"num_hidden_layers": 24}, tokens=1024), drawn(*[1024] * 4)
    gradient(model, examples)
    model.plan.device.cap_memory(1.5 * torch.cuda.memory_reserved())
    try:
        assert model.tuning.rehearse_replay(examples).is_same
    finally:
        torch.cuda.set_per_process_memory_fraction(1.0)


@pytest.mark.parametrize("packs", [True, False], ids=["packed", "padded"])
def test_one_compilation_serves_every_length_and_its_recording(monkeypatch, packs):
    torch.compiler.reset()
    # Inputs that do not fit the code would otherwise run uncompiled.
    monkeypatch.setattr(torch.compiler, "set_stance", lambda _: torch._dynamo.config.patch(error_on_recompile=True))
    model = adapted(packs=packs, tokens=2048, checkpointing=packs)
    batches = [drawn(*[length] * 4) for length in (129, 20, 200, 700, 1000)]
    expected = [gradient(model, each) for each in batches]
    model.tuning._blocks.are_compiled = True
    for examples, usual in zip(batches, expected, strict=True):
        assert model.tuning.rehearse_replay(examples).is_same
        assert relative_difference(gradient(model, examples), usual) < ROUNDING
    assert "compiled" in model.tuning.way


def test_examples_that_are_clipped_in_one_pass_come_out_as_single_ones():
    model, examples = adapted(), drawn(30, 200, 90, 17, 64)
    together = gradient(model, examples, clip=1e-3)
    assert model.row_clipping.is_proven
    model.row_clipping.is_proven = False
    assert relative_difference(together, gradient(model, examples, clip=1e-3)) < ROUNDING


@pytest.mark.parametrize("config", [LLAMA, GPT2], ids=["llama", "gpt2"])
def test_sequences_that_take_turns_in_static_caches_get_the_logits_of_one_pass(monkeypatch, config):
    # By this clock, each reading comes later after the last, so the replay seems faster than the pass that follows.
    monkeypatch.setattr("murmur_mesh._worker.static_steps.perf_counter", (n**2 for n in count()).__next__)
    model, rows = adapted(config, rows=0), [each["tokens"][:270] for each in drawn(270, 271)]
    found = torch.stack([model.next_logits(row[:n], 2)["values"] for n in range(240, 271) for row in rows])
    assert [type(each) for each in model._caches.values()] == [Slot, Slot]
    with torch.no_grad():
        expected = model.base(torch.tensor(rows).cuda()).logits[:, 239:].transpose(0, 1)
    assert relative_difference(centred(found.flatten(0, 1)), centred(expected.flatten(0, 1).float())) < ROUNDING
