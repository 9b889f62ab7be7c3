"""Streams and pinned memory, which only a real card has. Without one, these tests are skipped."""

from concurrent.futures import ThreadPoolExecutor

import numpy as np
import pytest
import torch
from torch import nn

from murmur_mesh._tensors import streams
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Floor, Moments
from murmur_mesh._tensors.parameters import Parameters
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
