"""The logits of some tokens of a pass, a few at a time: with a large vocabulary, all would not fit."""

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any

from torch import Tensor

from .device import MOST_LOGITS


class Logits:
    """Makes a forward pass, in which the head runs only for the `wanted` tokens.

    Hooks give the head its rows, so that whatever the model does with the logits, such as soft-capping, still happens.
    For each further chunk the model is called again, and its decoder then only repeats its answer.
    """

    def __init__(self, base: Any, wanted: Tensor, **arguments: Any) -> None:
        self._base, self._wanted, self._arguments = base, wanted, arguments | {"return_dict": True}
        self._head, self._decoder = base.get_output_embeddings(), base.get_decoder()
        self._count = max(128, MOST_LOGITS // len(base.get_input_embeddings().weight) // 128 * 128)
        self._decoded: list[Any] = []
        self._rows: Tensor | None = None
        self.hidden: Tensor
        """The head's input for the wanted tokens, from which a backward pass goes on."""
        with self._head.register_forward_pre_hook(self._take), self._decoder.register_forward_hook(self._note):
            self.output = base(**self._arguments)

    def chunks(self) -> Iterator[tuple[slice, Tensor, Tensor]]:
        """Yields each chunk's place among the wanted tokens, its copy of `hidden`, and its logits in float32."""
        logits, self.output.logits = self.output.logits, None
        if self._rows is None:  # This model reads its head's weights instead of calling it.
            self.hidden = self._pick(logits)
            yield slice(None), (rows := self._leaf(slice(None))), rows.float()
            return
        for start in range(0, len(self._wanted), self._count):
            place = slice(start, start + self._count)
            if start:
                logits = self._again(self._leaf(place))
            yield place, self._rows, logits[0].float()

    def _pick(self, values: Tensor) -> Tensor:
        return values.flatten(0, 1).index_select(0, self._wanted)

    def _leaf(self, place: slice) -> Tensor:
        self._rows = self.hidden[place].detach().requires_grad_(self.hidden.requires_grad)
        return self._rows

    def _take(self, _: Any, args: tuple[Tensor, ...]) -> Tensor:
        self.hidden = self._pick(args[0])
        return self._leaf(slice(self._count))[None]

    def _note(self, _: Any, __: Any, output: Any) -> None:
        self._decoded.append(output)

    def _again(self, rows: Tensor) -> Any:
        with ExitStack() as stack:
            stack.enter_context(self._head.register_forward_pre_hook(lambda *_: rows[None]))
            # A few families call their head the decoder, or have none. They compute their blocks again.
            if len(self._decoded) == 1 and self._decoder not in (self._head, self._base):
                self._decoder.forward = lambda *_, **__: self._decoded[0]
                stack.callback(delattr, self._decoder, "forward")
            return self._base(**self._arguments).logits
