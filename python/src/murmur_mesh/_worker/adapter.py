"""LoRA on some linear layers of a base, with its parameters as one flat vector in murmur's order."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from math import prod, sqrt
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn.functional import linear

from . import Refusal


class LoraLayer(nn.Module):
    """Computes what PEFT's layer does, in three matrix products and without a pass to scale, convert or add."""

    def __init__(self, base_layer: Any, a: Tensor, b: Tensor, trains_a: bool) -> None:
        super().__init__()
        self.base_layer = base_layer
        # With `data`, autograd does not notice new values, which a pipeline stage loads between its two passes.
        self.a, self.b = nn.Parameter(a.data, trains_a), nn.Parameter(b.data)
        self.by_row: list[Tensor] = []
        """While each row of a pass is to get a gradient of its own: views of A and B that repeat them for each row."""

    # Some families, such as Mamba, read these instead of calling the layer.
    weight = property(lambda self: self.base_layer.weight)
    bias = property(lambda self: self.base_layer.bias)

    def forward(self, inputs: Tensor) -> Tensor:
        if self.by_row:
            (a, b), output = self.by_row, self.base_layer(inputs)
            return torch.baddbmm(output, torch.bmm(inputs.to(a.dtype), a.mT).to(output.dtype), b.mT.to(output.dtype))
        base, rows = self.base_layer, inputs.flatten(0, -2)
        hidden = linear(rows.to(self.a.dtype), self.a)
        if type(base) is nn.Linear and rows.dtype == base.weight.dtype == hidden.dtype:
            output = linear(hidden, self.b, base.bias).addmm_(rows, base.weight.T)
        else:
            output = base(rows)
            output = torch.addmm(output, hidden.to(output.dtype), self.b.T.to(output.dtype))
        return output.view(*inputs.shape[:-1], output.shape[-1])


class Adapter:
    """`parameters` are in float32. The layers multiply a copy in the base's precision, which `refresh` renews."""

    def __init__(
        self,
        base: Any,
        device: str,
        dtype: torch.dtype,
        rank: int,
        alpha: float,
        layers: list[str],
        frozen: bool = False,
    ) -> None:
        known = dict(base.named_modules())
        names = [name if name in known else f"{base.base_model_prefix}.{name}" for name in layers]
        if missing := [layer for layer, name in zip(layers, names, strict=True) if name not in known]:
            message = f"This release of transformers has no layer {missing[0]}: install the one that started the run"
            raise Refusal("MODEL_MISMATCH", message)
        widths = [features(known[name]) for name in names]
        self.shapes = [shape for inputs, outputs in widths for shape in ((rank, inputs), (outputs, rank))]
        """The shapes of A and B of each layer in turn."""
        self.has_frozen_a = frozen
        self.parameters = torch.zeros(sum(map(prod, self.shapes)), device=device)
        # Each half of the copy carries the root of LoRA's scale, so that no layer has to apply it.
        self.root = sqrt(alpha / rank)
        self._working, self.pass_gradient = (torch.zeros_like(self.parameters, dtype=dtype) for _ in range(2))
        self._version = -1
        self._layers: list[LoraLayer] = []
        views = self.split(self._working)
        base.requires_grad_(False)
        for name, a, b in zip(names, views[::2], views[1::2], strict=True):
            parent, _, child = name.rpartition(".")
            setattr(known[parent], child, layer := LoraLayer(known[name], a, b, not frozen))
            self._layers.append(layer)
        self._zeros = self._working.new_zeros(max(map(prod, self.shapes), default=0))
        base.register_forward_pre_hook(self.refresh_if_changed)

    def split(self, vector: Tensor) -> list[Tensor]:
        parts = vector.split([prod(shape) for shape in self.shapes])
        return [part.view(shape) for part, shape in zip(parts, self.shapes, strict=True)]

    def refresh(self) -> None:
        torch.mul(self.parameters, self.root, out=self._working)
        self._version = self.parameters._version

    def refresh_if_changed(self, *_: object) -> None:
        if self._version != self.parameters._version:
            self.refresh()

    def backward(self, output: Tensor, gradient: Tensor, inputs: Sequence[Tensor] = ()) -> Sequence[Tensor]:
        """Makes a backward pass, which overwrites `pass_gradient`. Returns the gradients of further `inputs`."""
        tensors = [each for layer in self._layers for each in (layer.a, layer.b)]
        found = _gradients(output, gradient, [*inputs, *tensors])
        pairs = zip(found[len(inputs) :], tensors, strict=True)
        flat = [self._zeros[: tensor.numel()] if part is None else part.flatten() for part, tensor in pairs]
        torch.cat(flat, out=self.pass_gradient)
        return found[: len(inputs)]

    @contextmanager
    def by_row(self, rows: int) -> Iterator[Callable[[Tensor, Tensor], Tensor]]:
        """Surrounds a padded pass. Yields its backward pass, which returns a `pass_gradient` for each of the `rows`."""

        def backward(output: Tensor, gradient: Tensor) -> Tensor:
            views = [each for layer in self._layers for each in layer.by_row]
            pairs = zip(_gradients(output, gradient, views), views, strict=True)
            return torch.cat([(torch.zeros_like(view) if part is None else part).flatten(1) for part, view in pairs], 1)

        for layer in self._layers:
            halves = layer.a, layer.b
            layer.by_row = [each.detach().expand(rows, -1, -1).requires_grad_(each.requires_grad) for each in halves]
        try:
            yield backward
        finally:
            for layer in self._layers:
                layer.by_row = []

    def add_gradient(self, total: Tensor) -> None:
        """Adds the last pass's gradient of `parameters` to a sum in float32."""
        total.add_(self.pass_gradient, alpha=self.root)


def _gradients(output: Tensor, gradient: Tensor, tensors: list[Tensor]) -> list[Any]:
    """Returns None for a tensor that is frozen or unused."""
    found = iter(
        torch.autograd.grad(output, [each for each in tensors if each.requires_grad], gradient, allow_unused=True)
    )
    return [next(found) if each.requires_grad else None for each in tensors]


def features(layer: Any) -> tuple[int, int]:
    """Returns the widths of a layer's input and output. GPT-2's `Conv1D` has other names for them."""
    return (layer.in_features, layer.out_features) if isinstance(layer, nn.Linear) else (layer.nx, layer.nf)
