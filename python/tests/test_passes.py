"""How the backend's worker computes a step: packed, in buckets, with few logits at a time, replayed and compiled."""

import logging
import random
from collections import Counter
from dataclasses import replace
from functools import cache, partial

import peft
import pytest
import torch
from test_worker import CONFIGS, FAMILIES, HEADS, SIZES
from torch.nn.utils.rnn import pad_sequence

from murmur_mesh._worker import logits, packed_attention, rehearsal, replay, static_steps, tuning
from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.batch_layout import PACKED_TOKENS, Pass, micro_batches
from murmur_mesh._worker.device import CPU, Plan
from murmur_mesh._worker.loading import with_weights
from murmur_mesh._worker.model import AdaptedModel
from murmur_mesh._worker.norms import FusedNorm
from murmur_mesh._worker.replica import Replica

BUCKETS = replace(CPU, has_graphs=True, fuses_attention=False)
"""Lays its passes out as a CUDA device does."""

LINEAR = {"linear_key_head_dim": 8, "linear_value_head_dim": 8, "linear_num_key_heads": 2, "linear_num_value_heads": 2}
LIVELY = {**SIZES, **HEADS, "initializer_range": 0.2}
KINDS = {config["model_type"]: config for config in CONFIGS}
KINDS |= {kind: {"model_type": kind, **LIVELY, "sliding_window": 4} for kind in (*FAMILIES, "gemma2", "opt", "gpt_oss")}
KINDS["gpt_oss"] |= {"num_local_experts": 4, "num_experts_per_tok": 2}
# Its norms would magnify the rounding of nearly silent layers.
KINDS["gemma4_text"] = KINDS["gemma4_text"] | {"initializer_range": 0.1, "global_head_dim": 16, "sliding_window": 4}
KINDS["qwen3_5_text"] = {"model_type": "qwen3_5_text", **LIVELY, **LINEAR}
KINDS["qwen3_5_text"] |= {"layer_types": ["linear_attention", "full_attention"]}
RECURRENT = {"lfm2", "mamba2", "qwen3_5_text"}


def drawn(*lengths, seed=0):
    draws = random.Random(seed)
    return [{"tokens": draws.choices(range(1, 50), k=n), "trained": [i > 1 for i in range(n)]} for n in lengths]


EXAMPLES = drawn(3, 90, 17, 60)


@cache
def reference(kind):
    """Returns a base's weights and an adapter, with the gradient and then the loss of a padded PEFT step."""
    torch.manual_seed(0)
    empty = skeleton(KINDS[kind])
    model = type(empty)(empty.config)
    for name, each in model.named_parameters():
        if "norm" in name:
            each.data += torch.rand_like(each)
    weights, layers = dict(model.state_dict()), [layer["name"] for layer in linear_layers(empty)]
    peft.get_peft_model(model, peft.LoraConfig(r=2, lora_alpha=6, target_modules=layers)).eval()
    trained = [model.get_parameter(f"{name}.lora_{half}.default.weight") for name in layers for half in "AB"]
    for each in trained:
        each.data.normal_(std=0.1)
    tokens, mask = (pad_sequence([torch.tensor(each[key]) for each in EXAMPLES], True) for key in ("tokens", "trained"))
    found = model(input_ids=tokens, use_cache=False).logits[:, :-1][mask[:, 1:]]
    loss = torch.nn.functional.cross_entropy(found, tokens[:, 1:][mask[:, 1:]])
    gradients = torch.autograd.grad(loss, trained, materialize_grads=True)
    return weights, *(torch.cat([each.detach().flatten() for each in part]) for part in (trained, [*gradients, loss]))


def adapted(kind="llama", device=CPU, packs=True, **lora):
    empty, plan = skeleton(KINDS[kind]), Plan(device, torch.float32, rows=4, tokens=89)
    lora = {"rank": 2, "alpha": 6, "layers": [layer["name"] for layer in linear_layers(empty)], **lora}
    model = AdaptedModel(with_weights(empty, reference(kind)[0], plan), plan, lora)
    model.parameters.copy_(reference(kind)[1])
    model.passes.packs |= packs
    return model


def assert_as_peft(reply, kind="llama"):
    found, expected = reply["values"], reference(kind)[2]
    assert found[-1].item() == pytest.approx(expected[-1].item(), rel=1e-5)
    assert (found - expected)[:-1].norm() < 1e-3 * expected[:-1].norm()


class Recorder:
    """Stands in for CUDA's graphs, and for the clock: each way of computing takes the time that `seconds` gives it."""

    def __init__(self, monkeypatch):
        self.seconds = {"padded": 1.2, "packed": 1.0, "compiled": 0.8, "replayed": 0.5}
        self.now, self.recorded, self.replayed, self.compiled = 0.0, 0, 0, 0
        self.spoil = lambda: None
        monkeypatch.setattr(replay, "Recorder", lambda: self)
        monkeypatch.setattr(static_steps, "Recorder", lambda: self)
        monkeypatch.setattr(static_steps, "perf_counter", self.perf_counter)
        monkeypatch.setattr(torch, "compile", self.compile)
        for module in rehearsal, tuning:
            monkeypatch.setattr(module, "time", self)

    def perf_counter(self):
        return self.now

    def watch(self, model):
        def tick(*_):
            ways = [way for way in ("padded", "packed", "compiled") if way in f"padded {model.tuning.way}"]
            self.now += self.seconds[ways[-1]]

        assert model.passes.can_pack(EXAMPLES)
        model.base.register_forward_pre_hook(tick)
        return model

    def record(self, compute):
        def run():
            began = self.now
            compute()
            self.spoil()
            self.now, self.replayed = began + self.seconds["replayed"] * (self.now - began), self.replayed + 1

        self.recorded += 1
        return run

    def compile(self, forward, **_):
        self.compiled += 1
        return forward


@pytest.fixture
def card(monkeypatch):
    return Recorder(monkeypatch)


@pytest.mark.parametrize("device", [CPU, BUCKETS], ids=["exact", "buckets"])
@pytest.mark.parametrize("kind", KINDS)
def test_loss_and_gradient_are_those_of_peft_and_only_recurrent_layers_are_padded(card, monkeypatch, kind, device):
    monkeypatch.setattr(logits, "MOST_LOGITS", 0)  # The 162 trained tokens then take two chunks.
    model = adapted(kind, device)
    assert (model.passes.attention is None) == (kind in RECURRENT)
    assert_as_peft(model.gradients(EXAMPLES), kind)
    model.plan.checkpointing = True
    assert_as_peft(model.gradients(EXAMPLES), kind)
    assert model.evaluate(EXAMPLES)["values"][0].item() == pytest.approx(reference(kind)[2][-1].item(), rel=1e-5)


def test_the_blocks_see_no_padding_and_run_once_while_the_head_sees_one_chunk_at_a_time(monkeypatch):
    monkeypatch.setattr(logits, "MOST_LOGITS", 0)
    model, seen = adapted(), []
    assert model.passes.can_pack(EXAMPLES)
    for module in model.base.model.layers[1].mlp, model.base.lm_head:
        module.register_forward_hook(lambda _, __, output: seen.append(output.shape[:2].numel()))
    model.gradients(EXAMPLES)
    assert seen == [166, 128, 34]


def test_examples_that_see_each_other_are_not_packed(monkeypatch):
    """One part in a million crosses the bounds, which no comparison of rounded results would find."""
    attend = packed_attention._attend

    def leaking(module, query, key, value, *others, **options):
        return attend(module, query, key, value + 1e-6 * value.cumsum(2), *others, **options)

    monkeypatch.setitem(packed_attention.AttentionInterface._global_mapping, packed_attention.NAME, leaking)
    assert adapted().passes.attention is None


def test_a_model_that_ignores_the_positions_is_not_packed():
    model = adapted("gpt2")
    model.base.register_forward_pre_hook(lambda _, args, own: (args, own | {"position_ids": None}), with_kwargs=True)
    assert_as_peft(model.gradients(EXAMPLES), "gpt2")
    assert model.passes.attention is None


@pytest.mark.parametrize("device", [CPU, BUCKETS], ids=["exact", "buckets"])
def test_packing_ends_when_a_row_is_so_long_that_a_token_s_place_in_it_matters(card, caplog, device):
    """Beyond the first 100 places of a row, this model computes something else. No single example is that long."""
    caplog.set_level(logging.INFO, "murmur_mesh")
    model = adapted(device=device)
    model.base.model.layers[0].mlp.register_forward_hook(lambda _, __, y: torch.cat([y[:, :100], -y[:, 100:]], 1))
    model.gradients(drawn(20, 30))
    assert model.tuning.way == "packed"
    assert_as_peft(model.gradients(EXAMPLES))
    assert model.tuning.way == "eager"
    assert "at the end of a row of 256 tokens" in caplog.text


@pytest.mark.parametrize(("kind", "is_fused"), [("llama", True), ("olmo2", True), ("gemma3_text", False)])
def test_only_plain_norms_are_fused(kind, is_fused):
    assert isinstance(adapted(kind).base.model.norm, FusedNorm) == is_fused


def test_fifty_batches_have_a_few_shapes_with_little_filler():
    draws = random.Random(0)
    passes = [Pass(drawn(*(draws.randint(40, 400) for _ in range(4))), True, 400) for _ in range(50)]
    assert len({replace(each.shape, scored=0) for each in passes}) <= 16
    assert sum(each.shape.length for each in passes) < 1.06 * sum(sum(each.sizes) for each in passes)


def test_a_packed_pass_is_bounded_but_takes_any_one_example():
    groups = micro_batches(drawn(PACKED_TOKENS + 9, 9, PACKED_TOKENS - 9, 9, 9, 9, 9), 3, True)
    assert [len(group) for group in groups] == [1, 2, 3, 1]


def steps(model, count, steps_left):
    for _ in range(count):
        reply = model.gradients(EXAMPLES, steps_left=steps_left)
        assert_as_peft(reply)
    return reply | {"way": model.tuning.way}


def test_a_replay_serves_other_examples_of_its_bucket(card):
    model, expected = card.watch(adapted(device=BUCKETS)), adapted()
    reply = steps(model, 2, 100)
    assert (reply["way"], reply["rehearsedMs"]) == ("packed, replayed", 1000)
    others, before = drawn(50, 40, 30, 20, seed=1), card.replayed
    torch.testing.assert_close(model.gradients(others)["values"], expected.gradients(others)["values"])
    assert (card.replayed, card.recorded) == (before + 1, 1)


def test_a_longer_graph_spares_a_recording_unless_a_shorter_one_would_pay(card, monkeypatch):
    monkeypatch.setattr(rehearsal, "HOST_LIMITS", 1)
    model, expected, short = card.watch(adapted(device=BUCKETS)), adapted(), drawn(20, 30, 10, 40)
    steps(model, 2, 100)
    before = card.replayed
    for _ in range(5):
        found = model.gradients(short, steps_left=20)["values"]
    torch.testing.assert_close(found, expected.gradients(short)["values"])
    assert (card.replayed, card.recorded) == (before + 5, 1)
    model.gradients(short, steps_left=1000)
    assert card.recorded == 2


def test_no_further_bucket_is_recorded_once_a_replay_has_shown_that_it_saves_little(card, monkeypatch):
    monkeypatch.setattr(rehearsal, "HOST_LIMITS", 1)
    model, card.seconds["replayed"] = card.watch(adapted(device=BUCKETS)), 0.9
    for examples in [drawn(80, 80, 80, 80)] * 2 + [drawn(90, 90, 90, 90)] * 8:
        model.gradients(examples, steps_left=40)
    assert card.recorded == 1


@pytest.mark.parametrize(("seconds", "way"), [(1.0, "packed, replayed"), (1.3, "replayed")])
def test_a_gpu_packs_only_if_that_is_faster(card, seconds, way):
    card.seconds["packed"] = seconds
    assert steps(card.watch(adapted(device=BUCKETS, packs=False)), 3, 100)["way"] == way


def test_a_short_run_rehearses_nothing(card):
    assert steps(card.watch(adapted(device=BUCKETS, packs=False)), 25, 5)["way"] == "eager"
    assert (card.recorded, card.compiled) == (0, 0)


@pytest.mark.parametrize("fault", ["slower", "gradient", "loss", "error"])
def test_a_replay_that_fails_its_rehearsal_is_logged_and_never_used(card, caplog, fault):
    caplog.set_level(logging.INFO, "murmur_mesh")
    model = card.watch(adapted(device=BUCKETS))
    card.seconds["replayed"] = 1.1 if fault == "slower" else 0.5
    faults = {"gradient": lambda: model.adapter.pass_gradient.mul_(1.01), "loss": lambda: model.passes.loss.mul_(1.01)}
    card.spoil = (faults | {"slower": card.spoil, "error": lambda: 1 / 0})[fault]
    assert steps(model, 5, 100)["way"] == "packed"
    assert card.recorded == 1
    [line] = caplog.messages
    assert line.startswith(f"the replayed pass: {'ZeroDivisionError at test_' if fault == 'error' else 'the loss'}")


def test_a_way_that_cannot_be_recorded_leaves_the_usual_way_its_replays(card, monkeypatch):
    monkeypatch.setattr(rehearsal, "HOST_LIMITS", 1)
    model = card.watch(adapted(device=BUCKETS))
    card.spoil = lambda: 1 / ("compiled" not in model.tuning.way)
    assert not model.tuning.rehearse_compiled(EXAMPLES).passes
    assert steps(model, 3, 100)["way"] == "packed, replayed"


def test_a_recorded_padded_pass_has_no_mask(card, monkeypatch):
    masks, attend = [], torch.nn.functional.scaled_dot_product_attention
    monkeypatch.setattr(torch.cuda, "is_current_stream_capturing", lambda: True)
    monkeypatch.setattr(
        torch.nn.functional,
        "scaled_dot_product_attention",
        lambda *states, **options: masks.append(options["attn_mask"]) or attend(*states, **options),
    )
    assert_as_peft(adapted(device=BUCKETS, packs=False).gradients(EXAMPLES))
    assert masks == [None, None]


def test_one_compilation_serves_every_length_and_nothing_compiles_later(monkeypatch):
    counts, compile_ = Counter(), torch.compile

    def varlen(query, key, value, bounds, _, longest, __, scale, **___):
        example = torch.bucketize(torch.arange(len(query)), bounds, right=True)
        mask = (example[:, None] == example).tril() & (torch.tensor(longest) > 0)
        states = (each.transpose(0, 1) for each in (query, key, value))
        return torch.nn.functional.scaled_dot_product_attention(*states, mask, scale=scale).transpose(0, 1)

    def backend(graph, _):
        counts["compiled"] += 1
        return lambda *inputs: counts.update(["ran"]) or graph(*inputs)

    torch.compiler.reset()
    monkeypatch.setattr(replay, "Recorder", object)
    monkeypatch.setattr(packed_attention, "varlen_attn", varlen)
    monkeypatch.setattr(torch, "compile", partial(compile_, backend=backend))
    model = adapted(device=replace(BUCKETS, fuses_attention=True))
    assert model.passes.attention.kernel == "varlen"
    model.tuning._blocks.are_compiled = True
    for examples in drawn(9, 9), drawn(30, 30, 30), EXAMPLES:
        reply = model.gradients(examples)
    assert_as_peft(reply)
    assert counts == {"compiled": 1, "ran": 3}
    model.passes.packs = False  # Padded rows do not fit that code.
    assert_as_peft(model.gradients(EXAMPLES))
    assert counts == {"compiled": 1, "ran": 3}


def test_graphs_give_way_before_the_micro_batch_shrinks(card):
    model = card.watch(adapted(device=BUCKETS))
    steps(model, 2, 100)
    card.spoil = lambda: torch.empty(2**60)
    assert (steps(model, 3, 100)["way"], model.plan.rows) == ("packed", 4)


@pytest.mark.parametrize(
    ("fault", "way"),
    [(None, "compiled, replayed"), ("slower", "replayed"), ("wrong", "replayed"), ("error", "replayed")],
)
def test_a_long_run_is_compiled_if_that_is_the_same_and_faster(card, monkeypatch, fault, way):
    model = card.watch(adapted(device=BUCKETS))
    card.seconds["compiled"] = 1.1 if fault == "slower" else 0.8
    if fault in ("wrong", "error"):
        factor = {"wrong": lambda: 1.5, "error": lambda: 1 / 0}[fault]
        monkeypatch.setattr(torch, "compile", lambda own, **_: lambda x, **others: own(x * factor(), **others))
    assert steps(model, tuning.TIMED_STEPS + 3, 10_000)["way"] == f"packed, {way}"


@pytest.mark.parametrize("kind", ["llama", "gpt2", "mamba2", "opt", "qwen2_moe"])
def test_a_gpu_clips_the_examples_of_a_pass_at_once_if_its_layers_keep_them_in_rows(card, kind):
    model, passes = adapted(kind, BUCKETS), []
    examples = [*drawn(5, 7), *(each | {"record": 0} for each in drawn(4, 6)), *EXAMPLES[1:3]]
    norms = sorted(adapted(kind).gradients([each])["values"][:-1].norm() for each in EXAMPLES[1:3])
    clip = float(sum(norms) / 2)  # Only some examples exceed it.
    torch.testing.assert_close(
        model.gradients(examples, clip)["values"],
        adapted(kind).gradients(examples, clip)["values"],
        rtol=1e-3,
        atol=1e-4,
    )
    model.base.register_forward_pre_hook(lambda *_: passes.append(1))
    model.gradients(examples, clip)
    assert len(passes) == (5 if kind in ("opt", "qwen2_moe") else 2)


def test_examples_whose_gradients_depend_on_each_other_are_clipped_in_passes_of_their_own(card):
    model = adapted(device=BUCKETS)
    model.base.model.layers[0].mlp.register_forward_hook(lambda _, __, output: output + output.mean(0))
    assert not model.row_clipping.works()


def generated(model, rows, first):
    return torch.cat([model.next_logits(row[:n], len(rows))["values"] for n in range(first, 20) for row in rows])


@pytest.mark.parametrize(("kind", "graphs"), [("granite", 4), ("gpt_neox", 4), ("mistral", 0), ("mamba2", 0)])
def test_sequences_that_take_turns_and_outgrow_their_static_caches_get_the_usual_logits(
    card, monkeypatch, kind, graphs
):
    monkeypatch.setattr(static_steps, "LEAST_CAPACITY", 16)
    model, rows = adapted(kind, BUCKETS), [each["tokens"] for each in drawn(20, 20)]
    model.base.register_forward_pre_hook(lambda *_: setattr(card, "now", card.now + 1))
    for _ in range(2):
        torch.testing.assert_close(generated(model, rows, 12), generated(adapted(kind), rows, 12), rtol=1e-4, atol=1e-4)
    assert card.recorded == graphs
    # Of a sequence's 8 tokens, the first and the one that outgrows 16 are no replays. A rehearsal has 2.
    assert card.replayed == (graphs and 2 * 2 * 6 + 2 * graphs)


@pytest.mark.parametrize("fault", ["slower", "wrong", "error"])
def test_a_static_step_that_fails_its_rehearsal_is_never_used(card, monkeypatch, fault):
    model, rows = card.watch(adapted("gpt_neox", BUCKETS)), [EXAMPLES[1]["tokens"]]
    card.seconds["replayed"] = 1.1 if fault == "slower" else 0.5
    card.spoil = lambda: 1 / (fault != "error")
    if fault == "wrong":
        monkeypatch.setattr(static_steps.StaticLayer, "get_seq_length", lambda _: 0)
    torch.testing.assert_close(generated(model, rows, 12), generated(adapted("gpt_neox"), rows, 12))
    assert (card.recorded, card.replayed) == (1, 0 if fault == "error" else 2)


SGD = {"kind": "sgd", "rate": 1, "momentum": 0, "nesterov": False, "weightDecay": 0.5}


def test_a_frozen_a_neither_learns_nor_decays():
    model = adapted(frozen=True)
    Replica(lambda: model, [], expert=False).update(EXAMPLES, {"shared": SGD}, 0)
    pairs = zip(*map(model.adapter.split, (model.parameters, reference("llama")[1])), strict=True)
    assert [torch.equal(*pair) for pair in pairs] == [True, False] * 14


def test_a_step_that_is_not_finite_changes_nothing():
    model = adapted()
    model.base.lm_head.weight[0, 0] = torch.nan
    assert Replica(lambda: model, [], expert=False).update(EXAMPLES, {"shared": SGD}, 0)["values"].isnan().all()
    assert torch.equal(model.parameters, reference("llama")[1])
