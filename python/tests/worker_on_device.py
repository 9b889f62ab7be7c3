"""The worker on the emulated device. test_worker.py runs these tests in a process of their own."""

import os
from functools import partial
from math import prod
from pathlib import Path
from tempfile import TemporaryDirectory

import emulated_device as emu
import pytest
import torch
from test_step_rules import RULES
from torch.utils._python_dispatch import TorchDispatchMode

from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._worker.__main__ import Worker
from murmur_mesh._worker.adapter import Adapter
from murmur_mesh._worker.architecture import linear_layers, skeleton
from murmur_mesh._worker.device import CPU, Device

NEW, OLD = Device("emu", "a new GPU", True, 10**9), Device("emu", "a T4", False, 10**9)
CONFIG = {"model_type": "llama", "num_hidden_layers": 2, "hidden_size": 64, "intermediate_size": 64, "vocab_size": 64}
CONFIG |= {"num_attention_heads": 2, "num_key_value_heads": 1}
EXAMPLES = [{"tokens": list(range(n)), "trained": [i > 9 for i in range(n)]} for n in (60, 50, 40, 30)]
emu.rules.like_mps = True


class Loaded:
    """Sends requests as murmur does. `factors` multiply the tensors whose names contain their keys."""

    def __init__(self, device, factors=None, packs=True, **options):
        torch.manual_seed(0)
        self._folder = TemporaryDirectory()  # the worker may read the weights again
        empty, tensors = skeleton(CONFIG), {}
        for name, tensor in type(empty)(empty.config).state_dict().items():
            factor = prod(value for key, value in (factors or {}).items() if key in name)
            path = str(Path(self._folder.name, name))
            Path(path).write_bytes((factor * tensor).numpy().tobytes())
            tensors[name] = {"path": path, "offset": 0, "format": "F32", "shape": tensor.shape, "order": {"kind": ""}}
        layers = linear_layers(empty)
        self.device, self.worker = device, Worker()
        self.adapter = bytearray((0.02 * torch.randn(4 * sum(sum(layer["shape"]) for layer in layers))).numpy())
        if stage := options.get("stage"):
            [block], half = stage["blocks"], len(self.adapter) // 2
            self.adapter = self.adapter[block * half :][:half]
            layers = [layer for layer in layers if f".{block}." in layer["name"]]
            tensors = {name: tensor for name, tensor in tensors.items() if (".1." in name) == (block == 1)}
        lora = {"rank": 4, "alpha": 4, "layers": [layer["name"] for layer in layers]}
        limits = {"threads": 1, "memory": {"free": 1e10, "used": 0}, "rows": 4, "tokens": 60}
        self.ask("load", config=CONFIG, tensors=tensors, lora=lora, loss_scale=RULES["lossScale"], **limits | options)
        self.worker.model.passes.packs = packs

    def ask(self, task, values=b"", **fields):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("murmur_mesh._worker.loading.find_device", lambda: self.device)
            self.reply, result = self.worker.respond({"task": task, **fields}, values)
        assert "error" not in self.reply, self.reply
        return torch.frombuffer(bytearray(result), dtype=torch.float32) if result else None

    def gradient(self, examples=EXAMPLES, **fields):
        return self.ask("gradients", self.adapter, examples=examples, **fields)[:-1]

    def answers(self):
        return [
            self.gradient(),
            self.gradient(EXAMPLES[:1], clip=0.01),
            self.ask("evaluate", examples=EXAMPLES),
            self.ask("review", requests=[{"tokens": [1, 2, 3, 4], "first": 2}], symbols=64)[1::3],
            self.ask("next_logits", tokens=[1, 2], sequences=1),
            self.ask("next_logits", tokens=[1, 2, 3], sequences=1),
        ]


def test_memory_caps_the_allocator_and_refuses_a_base_that_exceeds_it(monkeypatch):
    monkeypatch.setattr(emu.rules, "capacity", emu.TOTAL_BYTES)
    card = Device("emu", "a card", True, 10**9, emu.TOTAL_BYTES)
    assert Loaded(card).reply["gpuProcess"] == os.getpid()
    assert emu.rules.capacity == pytest.approx(10**9)
    Loaded(card, memory={"free": 1e10, "used": 0, "limit": 5e8})
    assert emu.rules.capacity == pytest.approx(5e8)
    with pytest.raises(AssertionError, match="--memory leaves"):
        Loaded(card, memory={"free": 1e10, "used": 0, "limit": 1000})


def error(found, expected):
    return float((found - expected).norm() / expected.norm())


@pytest.mark.parametrize(
    ("device", "options", "weights", "limit"),
    [
        (OLD, {"float16": False}, "float32", 1e-4),
        (OLD, {}, "float16", 0.005),
        (NEW, {}, "bfloat16", 0.05),
        (NEW, {"packs": False}, "bfloat16", 0.05),
        (OLD, {"memory": {"free": 0, "used": 0, "limit": 4e5}}, "nf4", 0.4),
    ],
)
def test_every_request_agrees_with_the_cpu(device, options, weights, limit):
    model = Loaded(device, **options)
    assert all(each < limit for each in map(error, model.answers(), Loaded(CPU).answers()))
    assert model.worker.model.plan.weights == weights


def crossings(request):
    """Returns the waits of a request that has been made before, and its bytes by their target."""
    request()
    emu.rules.waits.clear()
    emu.rules.copied.clear()
    request()
    return emu.rules.waits.total(), emu.rules.copied


# The inputs with their positions, the trained tokens with their places, and the examples' bounds.
BATCH_BYTES = 8 * (2 * 176 + 2 * 140 + 6)


@pytest.mark.parametrize(("device", "waits"), [(NEW, 3), (OLD, 4)])
def test_a_gradient_for_the_host_copies_adapter_and_gradient_once(device, waits):
    """Waits: adapter, batch, gradient, and float16's overflow check."""
    model = Loaded(device)
    assert crossings(model.gradient) == (
        waits,
        {"cpu": len(model.adapter) + 4, "emu": len(model.adapter) + BATCH_BYTES},
    )


ADAM = {"kind": "adamw", "beta1": 0.9, "keep2": 0.9, "gain2": 0.1, "meanGain": 0.1, "epsilon": 1e-4}
ADAM |= {"rate": 0.01, "decay": 0.001, "clip": {"threshold": 1, "ceiling": 1}}


def holding(device, *factors, expert=False):
    model = Loaded(device, *factors)
    model.ask("hold", state=["moment1", "moment2"], expert=expert)
    owners = ["shared", "expert"][: 1 + expert]
    for owner in owners:
        model.ask(
            "write", model.adapter[: len(model.adapter) // len(owners)], owner=owner, vector="parameters", offset=0
        )
    model.update = lambda: model.ask("update", examples=EXAMPLES, steps=dict.fromkeys(owners, ADAM), steps_left=0)
    model.read = lambda vector: model.ask("read", owner="shared", vector=vector, offset=0, length=len(model.adapter))
    return model


@pytest.mark.parametrize("expert", [False, True])
def test_only_the_batch_the_loss_and_the_norms_cross_in_an_update_or_a_validation(expert):
    model, expected = holding(NEW, expert=expert), holding(CPU, expert=expert)
    assert crossings(model.update) == (2, {"cpu": 8 + 4 * expert, "emu": BATCH_BYTES})
    crossings(expected.update)
    assert error(model.read("moment1"), expected.read("moment1")) < 0.1
    validate = partial(model.ask, "validate", examples=EXAMPLES, best=False, with_expert=expert)
    assert crossings(validate) == (2, {"cpu": 8, "emu": BATCH_BYTES})


def test_the_optimizer_survives_a_base_that_leaves_float16():
    loud = {"up_proj": 1e4, "down_proj": 1e4}
    models = holding(OLD, loud), holding(CPU, loud)
    for model in models:
        model.ask("write", model.adapter, owner="shared", vector="moment1", offset=0)
        model.update()
    assert "overflows float16" in models[0].reply["notice"]
    assert error(*(model.update() for model in models)) < 1e-4
    assert error(*(model.read("parameters") for model in models)) < 1e-4


def test_loss_scaling_keeps_small_gradients_and_repeats_a_step_that_overflows(monkeypatch):
    faint = {"model.norm": 1e-4}
    model, expected = Loaded(OLD, faint), Loaded(CPU, faint).gradient()
    scale = model.worker.model.loss_scale
    assert error(model.gradient(), expected) < 0.01
    scale.scale = 2.0**24
    assert error(model.gradient(), expected) < 0.01
    assert scale.scale == 2.0**23
    monkeypatch.setattr(scale, "_patience", 1)
    scale.scale = 1
    assert error(model.gradient(), expected) > 0.1
    assert scale.scale == 2


@pytest.mark.parametrize("task", ["gradients", "evaluate"])
def test_a_base_that_overflows_float16_goes_on_in_float32(task):
    loud = {"up_proj": 1e4, "down_proj": 1e4}
    model = Loaded(OLD, loud)
    found, expected = (each.ask(task, each.adapter, examples=EXAMPLES) for each in (model, Loaded(CPU, loud)))
    assert error(found, expected) < 1e-5
    assert "overflows float16" in model.reply["notice"]
    assert "in float32" in model.reply["summary"]


def test_a_step_is_repeated_on_a_full_device(monkeypatch):
    model = Loaded(NEW, weights="float32")
    NEW.release_memory()
    monkeypatch.setattr(emu.rules, "capacity", emu.rules.allocated + 1_000_000)
    assert error(model.gradient(), Loaded(CPU).gradient()) < 1e-4
    assert "Memory ran out" in model.reply["notice"]


def stages(device):
    return [Loaded(device, stage={"blocks": [i], "slots": 4}, rows=1, float16=False) for i in (0, 1)]


def through(pipeline, counts=True):
    """All examples are in flight at once. Returns the adapter's gradient."""
    first, last = pipeline
    gradients = []
    for stage in pipeline:
        stage.ask("set_adapter", stage.adapter)
    for slot, example in enumerate(EXAMPLES):
        tokens = example["tokens"]
        output = first.ask("forward", slot=slot, trains=True, tokens=tokens[:-1])
        output = last.ask("forward", output.numpy(), slot=slot, trains=True)
        loss = {"rows": list(range(9, len(tokens) - 1)), "targets": tokens[10:], "weight": 1 / 140}
        gradients.append(first.ask("head", output.numpy(), trains=True, **loss)[:-2])
    for slot, gradient in enumerate(gradients):
        for stage in last, first:
            gradient = stage.ask("backward", gradient.numpy(), slot=slot, counts=counts)
    return torch.cat([stage.ask("collect") for stage in pipeline])


@pytest.mark.parametrize(
    ("device", "plan", "limit"),
    [
        (OLD, ("float32", False), 1e-4),
        (NEW, ("bfloat16", False), 0.05),
        (Device("emu", "a small GPU", True, 500_000), ("bfloat16", True), 0.05),
        (Device("emu", "a tiny GPU", True, 100_000), ("nf4", True), 0.4),
    ],
)
def test_stages_plan_by_their_device_and_agree_with_the_whole_model(device, plan, limit):
    pipeline = stages(device)
    assert error(through(pipeline), Loaded(CPU).gradient()) < limit
    assert {(each.worker.model.plan.weights, each.worker.model.plan.checkpointing) for each in pipeline} == {plan}


def test_only_activations_adapter_and_gradients_leave_a_stage():
    """A micro-batch waits 7 times in the first stage and 5 in another, once each for transformers' look for packing."""
    pipeline = stages(OLD)
    emu.rules.waits.clear()
    emu.rules.copied.clear()
    through(pipeline)
    assert emu.rules.waits.total() == len(EXAMPLES) * (7 + 5) + 2 * len(pipeline)
    tokens, targets = 176, 140
    both_ways = 4 * (4 * 64 * tokens) + sum(len(stage.adapter) for stage in pipeline)
    assert emu.rules.copied == {"cpu": both_ways + 8 * len(EXAMPLES), "emu": both_ways + 8 * (tokens + 2 * targets)}
    assert not through(pipeline, counts=False).any()


def packed(pipeline, predicted=False):
    """All examples in one pass, which holds their first five tokens once. Returns the adapter's gradient."""
    first, last = pipeline
    rests = [example["tokens"][5:] for example in EXAMPLES]
    tokens, targets = ([token for rest in rests for token in rest[part]] for part in (slice(-1), slice(1, None)))
    rows = [i for i, target in enumerate(targets) if target > 9]
    fields = {
        "slot": 0,
        "trains": True,
        "prefix": 5,
        "sizes": [len(rest) - 1 for rest in rests],
        "predicted": predicted,
    }
    output = last.ask("forward", first.ask("forward", tokens=[*range(5), *tokens], **fields).numpy(), **fields)
    loss = {"rows": [5 + i for i in rows], "targets": [targets[i] for i in rows], "weight": 1 / 140}
    gradient = first.ask("head", output.numpy(), trains=True, **loss)[:-2]
    for stage in last, first:
        gradient = stage.ask("backward", gradient.numpy(), slot=0, counts=True)
    return torch.cat([stage.ask("collect") for stage in pipeline])


class Operations(TorchDispatchMode):
    count = 0

    def __torch_dispatch__(self, operation, _, args=(), kwargs=None):
        self.count += not operation.is_view
        return operation(*args, **kwargs or {})


def test_pooling_takes_fewer_operations_than_tensors_and_gives_each_the_gain_of_its_age():
    def pooled(device):
        torch.manual_seed(0)
        weights = [torch.zeros(shape).to(device).requires_grad_() for shape in [(2, 3), (3, 2), ()] * 20]
        optimizer = torch.optim.AdamW(weights, fused=True)
        for count in 7, len(weights):
            for each in weights[:count]:
                each.grad = torch.randn(each.shape).to(device)
            optimizer.step()
        with Operations() as operations:
            Pooling(set(weights)).after_update(optimizer, 2, 4, 1, torch.zeros(()).to(device))
        assert operations.count < len(weights)
        return [optimizer.state[each]["exp_avg_sq"].cpu() for each in weights]

    torch.testing.assert_close(pooled("emu"), pooled("cpu"), rtol=1e-4, atol=0)


def test_a_packed_pass_has_the_gradient_of_the_whole_model_and_about_its_operations():
    whole, pipeline = Loaded(CPU), stages(CPU)
    with Operations() as unsplit:
        expected = whole.gradient()
    with Operations() as staged:
        for stage in pipeline:
            stage.ask("set_adapter", stage.adapter)
        found = packed(pipeline)
    assert error(found, expected) < 1e-4
    assert staged.count < 1.5 * unsplit.count


@pytest.mark.parametrize("checkpointing", [False, True])
def test_predicted_weights_serve_only_the_passes_that_ask_for_them(checkpointing):
    """Recomputed blocks take the predicted weights again. Else the backward pass reads the adapter."""
    expected, pipeline = Loaded(CPU).gradient(), stages(OLD)
    for stage in pipeline:
        stage.worker.model.plan.checkpointing = checkpointing
        stage.ask("set_adapter", stage.adapter, predicted=True)
        stage.ask("set_adapter", bytearray(len(stage.adapter)))
    found = packed(pipeline, predicted=True)
    assert found.any()
    assert (error(found, expected) < 1e-4) == checkpointing
    assert not packed(pipeline).any()


def test_a_full_device_recomputes_the_micro_batches_in_flight(monkeypatch):
    pipeline = stages(OLD)
    OLD.release_memory()
    monkeypatch.setattr(emu.rules, "capacity", emu.rules.allocated + 1_000_000)
    assert error(through(pipeline), Loaded(CPU).gradient()) < 1e-4
    assert any(stage.worker.model.plan.checkpointing for stage in pipeline)


def leave_free(monkeypatch, size):
    OLD.release_memory()
    monkeypatch.setattr(emu.rules, "capacity", emu.rules.allocated + size)


def large_pass(pipeline):
    """Sends sixteen examples with a shared prompt as one pass. Returns the loss and the adapter's gradient."""
    first, last = pipeline
    tokens = torch.randint(64, (8 + 16 * 24,), generator=torch.Generator().manual_seed(0)).tolist()
    fields = {"slot": 0, "trains": True, "prefix": 8, "sizes": [24] * 16}
    output = last.ask("forward", first.ask("forward", tokens=tokens, **fields).numpy(), **fields)
    rows = list(range(4, len(tokens)))
    result = first.ask("head", output.numpy(), trains=True, rows=rows, targets=tokens[:-4], weight=1 / len(rows))
    gradient = result[:-2]
    for stage in last, first:
        gradient = stage.ask("backward", gradient.numpy(), slot=0, counts=True)
    return result[-2:], torch.cat([stage.ask("collect") for stage in pipeline])


def with_adapters(pipeline):
    for stage in pipeline:
        stage.ask("set_adapter", stage.adapter)
    return pipeline


@pytest.mark.parametrize("free", [2_000_000, 300_000])
def test_forward_head_and_backward_shrink_to_what_fits(monkeypatch, free):
    expected, pipeline = large_pass(with_adapters(stages(CPU))), with_adapters(stages(OLD))
    leave_free(monkeypatch, free)
    assert all(each < 1e-4 for each in map(error, large_pass(pipeline), expected))


def test_a_backward_pass_shrinks_although_its_forward_pass_fitted(monkeypatch):
    def gradient(stage, free):
        output = stage.ask("forward", slot=0, trains=True, tokens=list(range(32)) * 16, sizes=[32] * 16)
        stage.worker.model._drop_recomputable()
        leave_free(monkeypatch, free)
        stage.ask("backward", output.numpy(), slot=0, counts=True)
        return stage.ask("collect")

    expected, found = (with_adapters(stages(device))[0] for device in (CPU, OLD))
    assert error(gradient(expected, 10**9), gradient(found, 300_000)) < 1e-4


def test_a_backward_pass_that_runs_out_of_memory_midway_counts_once(monkeypatch):
    """The error is raised here, because one that the emulated device raises inside autograd aborts the process."""
    expected, backward = large_pass(with_adapters(stages(CPU))), Adapter.backward

    def with_room_for_one_example(adapter, output, *others):
        found = backward(adapter, output, *others)
        if output.shape[1] > 32:
            raise torch.OutOfMemoryError
        return found

    monkeypatch.setattr(Adapter, "backward", with_room_for_one_example)
    assert all(each < 1e-4 for each in map(error, large_pass(with_adapters(stages(CPU))), expected))


def test_a_stage_fails_only_if_one_example_does_not_fit(monkeypatch):
    first = with_adapters(stages(OLD))[0]
    leave_free(monkeypatch, 20_000)
    request = {"task": "forward", "slot": 0, "trains": True, "tokens": [1] * 64, "sizes": [32, 32]}
    assert "One example does not fit" in first.worker.respond(request, bytearray())[0]["error"]["message"]


def test_a_full_device_takes_the_next_adapter(monkeypatch):
    pipeline = stages(OLD)
    leave_free(monkeypatch, 0)
    with_adapters(pipeline)
    monkeypatch.undo()
    assert error(packed(pipeline), Loaded(CPU).gradient()) < 1e-4


def test_a_full_device_generates_with_another_adapter(monkeypatch):
    def logits(model):
        return model.ask("next_logits", model.adapter, adapter="other", tokens=[1, 2], sequences=9)

    model = Loaded(OLD, rows=0, float16=False)
    for start in range(8):
        model.ask("next_logits", tokens=list(range(start, 60)), sequences=9)
    leave_free(monkeypatch, 0)
    assert error(logits(model), logits(Loaded(CPU, rows=0))) < 1e-4


def test_stages_generate_on_a_full_device(monkeypatch):
    def logits(pipeline):
        first, last = pipeline
        for length, tokens in (0, list(range(60)) * 2), (60, [1, 2]):
            states = first.ask("extend", first=0, lengths=[length] * 2, tokens=tokens)
            yield first.ask("logits", last.ask("extend", states.numpy(), first=0, lengths=[length] * 2).numpy())

    expected, found = (
        with_adapters([Loaded(device, stage={"blocks": [i], "slots": 2}, rows=0, float16=False) for i in (0, 1)])
        for device in (CPU, OLD)
    )
    leave_free(monkeypatch, 130_000)
    assert all(each < 1e-4 for each in map(error, logits(found), logits(expected)))
