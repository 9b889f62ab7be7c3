"""The rules of CUDA's graphs and streams, against stand-ins. test_cuda_worker.py holds a card to them."""

import gc
from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import Mock

import pytest
import torch

from murmur_mesh._worker import recorder
from murmur_mesh._worker.architecture import skeleton
from murmur_mesh._worker.device import CPU, Plan
from murmur_mesh._worker.loading import with_weights


@pytest.fixture
def cuda(monkeypatch):
    """Stands in for `torch.cuda`, and counts the graphs that have `ended`."""
    fake = Mock(default_generators=[], ended=0)

    class Graph:
        capture_begin, capture_end, replay = fake.capture_begin, fake.capture_end, fake.replay

        def __del__(self):
            fake.ended += 1

    fake.CUDAGraph = Graph
    monkeypatch.setattr(recorder, "torch", Mock(cuda=fake))
    monkeypatch.setattr(recorder, "_living", type(recorder._living)())
    return fake


def test_no_graph_ends_while_another_can_be_replayed(cuda):
    first, second = recorder.Recorder(), recorder.Recorder()
    first.record(list)
    with pytest.raises(ZeroDivisionError):
        first.record(lambda: 1 / 0)
    replay = second.record(list)
    del first, second
    gc.collect()
    assert cuda.ended == 0
    del replay
    assert cuda.ended == 3


def test_a_capture_begins_with_an_empty_cache_and_a_spare_generator_which_a_failure_takes_away(cuda):
    cuda.default_generators = [cuda.generator]
    cuda.capture_end.side_effect = RuntimeError("the capture is invalid")
    with pytest.raises(RuntimeError, match="invalid"):
        recorder.Recorder().record(list)
    watched = "empty_cache", "generator.graphsafe_set_state", "capture_begin"
    calls = [(name, arguments[:1]) for name, arguments, _ in cuda.mock_calls if name in watched]
    assert calls == [
        ("empty_cache", ()),
        ("generator.graphsafe_set_state", (cuda.generator.clone_state(),)),
        ("capture_begin", (cuda.graph_pool_handle(),)),
        ("generator.graphsafe_set_state", (cuda.generator.graphsafe_get_state(),)),
    ]


def test_a_base_is_loaded_on_the_default_stream_between_two_waits(monkeypatch):
    events, empty = [], skeleton({"model_type": "llama", "num_hidden_layers": 1})

    @contextmanager
    def on(stream):
        events.append(stream)
        yield
        events.append("own")

    def load(*_, **__):
        events.append("load")
        return None, {"missing_keys": [], "mismatched_keys": []}

    monkeypatch.setattr(torch.cuda, "current_stream", lambda _: "own")
    monkeypatch.setattr(torch.cuda, "default_stream", lambda _: "default")
    monkeypatch.setattr(torch.cuda, "stream", on)
    monkeypatch.setattr(torch.cuda, "synchronize", lambda _: events.append("wait"))
    monkeypatch.setattr(type(empty), "from_pretrained", load)
    with_weights(empty, {}, Plan(replace(CPU, kind="cuda"), torch.float32))
    assert events == ["wait", "default", "load", "own", "wait"]
