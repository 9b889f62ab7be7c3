"""Streams and pinned memory, which only a real card has. Without one, these tests are skipped."""

import threading
from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
import torch
from torch import nn

from murmur_mesh._tensors import streams
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Floor, Moments
from murmur_mesh._tensors.parameters import Parameters
from murmur_mesh._tensors.pooling import Pooling
from murmur_mesh._tensors.quantized import BLOCK, Quantized
from murmur_mesh._tensors.transfer import Late

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="Needs a GPU with CUDA")

LENGTH = 3 * 2**20 + 5
ONES = np.ones(LENGTH, np.float32)


@pytest.fixture(autouse=True, params=["default stream", "side stream"])
def _loop_stream(request):
    with torch.cuda.stream(torch.cuda.Stream() if request.param == "side stream" else None):
        yield
    torch.cuda.synchronize()


def queue_long_kernel():
    """Returns an event that stays incomplete for about a quarter of a second."""
    torch.cuda._sleep(5 * 10**8)
    return torch.cuda.current_stream().record_event()


def by_peer(request, *arguments):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(request, *arguments).result()


def zeros(dtype=torch.float32):
    weight = nn.Parameter(torch.zeros(LENGTH, dtype=dtype, device="cuda"))
    return weight, Parameters([Entry("weight", lambda: weight)])


@pytest.mark.parametrize("dtype", [torch.float32, torch.bfloat16])
def test_neither_reads_nor_commits_wait_for_the_loop_but_a_read_sees_each_commit(dtype):
    _, parameters = zeros(dtype)
    for turn in range(3):
        busy = queue_long_kernel()
        assert (by_peer(parameters.read, 0, LENGTH) == turn * (1 + 2**-10)).all()
        by_peer(parameters.add, 0, ONES * np.float32(1 + 2**-10))
        parameters.commit()
        assert turn < 2 or not busy.query()  # CUDA may wait when it first loads a kernel or pins memory.
        assert (by_peer(parameters.read, 0, LENGTH) == (turn + 1) * (1 + 2**-10)).all()


def test_uploads_stay_intact_until_the_loop_has_used_them(monkeypatch):
    monkeypatch.setattr(streams, "AHEAD_BYTES", 2**25)
    weight, parameters = zeros()
    for _ in range(2):
        queue_long_kernel()
        for power in range(8):
            parameters.add(0, ONES * np.float32(2**power))
            parameters.commit()
    assert (weight == 2 * 255).all()


def test_a_read_waits_for_a_tensor_that_the_loop_has_replaced():
    weight, parameters = zeros()
    for value in 1.0, 2.0, 3.0:
        queue_long_kernel()
        weight.data = torch.full_like(weight, value)
        assert (by_peer(parameters.read, 0, LENGTH) == value).all()


def test_moments_of_a_fused_optimizer_change_without_a_wait():
    weight, parameters = zeros()
    optimizer = torch.optim.AdamW([weight], fused=True)
    moments, weight.grad = Moments(parameters, lambda: [optimizer]), torch.ones_like(weight)
    optimizer.step()
    for turn in range(3):
        busy = queue_long_kernel()
        by_peer(moments.add, "second", 0, ONES, Floor(0.25, 0.125))
        moments.commit()
        assert turn < 2 or not busy.query()
        np.testing.assert_allclose(by_peer(moments.read, "second", 0, LENGTH), turn + 2, rtol=1e-3)


def test_a_late_value_is_the_one_of_its_time():
    value = torch.zeros(1, device="cuda")
    for turn in range(1, 4):
        busy = queue_long_kernel()
        late = Late({"value": value.add_(1)})
        value.add_(1)
        assert turn < 3 or not busy.query()
        assert by_peer(late.get)["value"] == 2 * turn - 1


def test_the_peer_reads_while_the_loop_records_and_replays_graphs():
    weight, parameters = zeros()
    is_over, output = threading.Event(), torch.zeros_like(weight)

    def read():
        found = [parameters.read(0, LENGTH).any()]
        while not is_over.wait(0.001):
            found.append(parameters.read(0, 1 + len(found) * 99_991 % LENGTH).any())
        return found

    with ThreadPoolExecutor(1) as thread, torch.no_grad():
        reading = thread.submit(read)
        try:
            for turn in range(20):
                with torch.cuda.graph(graph := torch.cuda.CUDAGraph(), capture_error_mode="thread_local"):
                    output.copy_(weight + turn)
                    is_over.wait(0.01)
                graph.replay()
                assert (output == turn).all()
        finally:
            is_over.set()
    assert not any(reading.result())


def test_moments_in_8_bits_are_quantized_from_the_values_that_the_loop_has_queued():
    levels = pytest.importorskip("bitsandbytes.functional").create_dynamic_map().cuda()
    moment = Quantized(torch.zeros(8 * BLOCK, dtype=torch.uint8).cuda(), torch.ones(8).cuda(), levels)
    for value in 1.0, 2.0, 3.0:
        queue_long_kernel()
        moment.write(0, torch.full((8 * BLOCK,), value, device="cuda"))
        assert (moment.read(0, 8 * BLOCK) == value).all()


def test_pooling_neither_waits_nor_launches_a_kernel_for_each_tensor():
    weights = [nn.Parameter(torch.ones(shape, device="cuda")) for shape in [(8, 512), (512, 8)] * 100]
    for each in weights:
        each.grad = torch.ones_like(each)
    optimizer, pooling = torch.optim.AdamW(weights, fused=True), Pooling(set(weights))
    optimizer.step()
    with torch.profiler.profile() as profile:
        torch.cuda.set_sync_debug_mode("error")
        try:
            pooling.after_update(optimizer, 9, 4, 1, torch.zeros((), device="cuda"))
        finally:
            torch.cuda.set_sync_debug_mode("default")
    assert 0 < sum("LaunchKernel" in event.name for event in profile.events()) < len(weights) / 2
