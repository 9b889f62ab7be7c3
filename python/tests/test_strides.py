"""Values travel in the order of their indices, however a tensor lies in memory."""

import numpy as np
import pytest
import torch
from torch import nn

from murmur_mesh._tensors import parameters as _parameters
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.gradients import Gradients
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.ranks import Site

LAYOUTS = {
    "channels_last 1x1": lambda new: new(4, 3, 1, 1).to(memory_format=torch.channels_last),
    "channels_last 3x3": lambda new: new(4, 3, 3, 3).to(memory_format=torch.channels_last),
    "channels_last depthwise": lambda new: new(4, 1, 3, 3).to(memory_format=torch.channels_last),
    "channels_last_3d": lambda new: new(4, 3, 1, 1, 1).to(memory_format=torch.channels_last_3d),
    "transposed": lambda new: new(3, 4).t(),
    "transposed row": lambda new: new(1, 12).t(),
    "with gaps": lambda new: new(4, 6)[:, ::2],
}


def exchange(values):
    """What the peer reads, and the tensors after it has changed each."""
    weight = nn.Parameter(values)
    optimizer = torch.optim.AdamW([weight], lr=0)
    weight.square().sum().backward()
    optimizer.step()
    parameters = _parameters.Parameters([Entry("weight", lambda: weight)])
    moments, gradients = Moments(parameters, lambda: [optimizer]), Gradients(parameters, Site(torch.device("cpu")))
    gradients.stage({weight}, 1)
    ramp = np.arange(weight.numel() - 2, dtype=np.float32)
    read = [parameters.read(1, len(ramp)), gradients.read(1, ramp.copy()), moments.read("first", 1, len(ramp))]
    for change in parameters.write, parameters.add:
        change(1, ramp.copy())
        parameters.commit()
    for moment in "first", "second":
        moments.mix(moment, 1, ramp.copy(), 0.5)
    moments.commit()
    gradients.write(1, ramp)
    gradients.commit(1)
    return read, weight, weight.grad, optimizer.state[weight]


@pytest.mark.parametrize("piece_values", [6, 1000])
@pytest.mark.parametrize("dtype", [torch.float32, torch.bfloat16])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_strides_make_no_difference(layout, dtype, piece_values, monkeypatch):
    monkeypatch.setattr(_parameters, "PIECE_VALUES", piece_values)
    torch.manual_seed(0)
    values = LAYOUTS[layout](lambda *shape: torch.randn(shape, dtype=dtype))
    expected = exchange(torch.empty(values.shape, dtype=dtype).copy_(values))
    torch.testing.assert_close(exchange(values), expected)
