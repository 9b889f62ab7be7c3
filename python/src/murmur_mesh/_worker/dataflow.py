"""Measures between which of its blocks a model can be cut, from its config.json alone.

The model's own code computes a few tokens with weights of zeros, while each tensor remembers what it was computed from.
Products with large weights are skipped, so a model of any size takes little time and memory.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from math import prod
from typing import Any

import torch
import transformers
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves, tree_map_only
from torch.utils.weak import WeakIdKeyDictionary

from . import Json, Refusal
from .architecture import linear_layers, skeleton

TOKENS = 3
LARGE = 2**18
"""A tensor with more values is not stored, and an operation that reads one is not computed."""

INPUT, ENDS, OUTPUT = "the tokens", "weights outside the blocks", "the last block's output"

UNSPLIT = "Leave out `stages`, or choose another base"


@dataclass(frozen=True)
class Blocks:
    """How a model calls its blocks."""

    name: str
    """The name of their list."""
    extras: list[int | None]
    """For each block, how many values it returns after its output; None if it returns no tuple."""
    width: int
    """The number of values that pass between two blocks for each token."""


class Unsplittable(Exception):
    """Says what keeps the blocks of a model together."""


def trace_blocks(config: Json, starts: list[int], run_head: Callable[[Any, Blocks], object] | None = None) -> Blocks:
    """Refuses a model if more than one block's output passes into the stages that begin at the blocks `starts`.

    It also refuses a model for which `run_head`, which computes the head without the blocks, fails.
    """
    model, remedy = skeleton(config), UNSPLIT
    try:
        trace = Trace(model, list_name(model))
        blocks = trace.run()
        if run_head:
            trace.try_head(partial(run_head, model, blocks))
        if not (crossed := sorted(trace.crossings.keys() & starts)):
            return blocks
        reason = trace.crossings[crossed[0]]
        if free := [str(index) for index in range(1, len(blocks.extras)) if index not in trace.crossings]:
            remedy = f"Choose `stageBlocks` so that each stage begins at one of the blocks {', '.join(free)}"
    except Unsplittable as error:
        reason = str(error)
    except Exception as error:
        reason = f"a trial pass failed with {type(error).__name__}: {' '.join(str(error).split())[:200]}"
    raise cannot_split(config["model_type"], reason, remedy)


def cannot_split(kind: str, reason: str, remedy: str = UNSPLIT) -> Refusal:
    return Refusal("USAGE", f"The architecture {kind} cannot be split into stages, because {reason}. {remedy}")


def list_name(model: Any) -> str:
    blocks = {layer["block"] for layer in linear_layers(model)}
    names = {block.rpartition(".")[0] for block in blocks}
    if len(names) != 1 or not isinstance(layers := model.get_submodule(min(names)), torch.nn.ModuleList):
        raise Unsplittable("transformers does not keep its blocks in one list")
    if len(layers) != len(blocks):
        raise Unsplittable("one of its blocks has no linear layer of its own")
    return str(min(names))


def drop_towers(model: Any, name: str) -> None:
    """Removes the models for images and sound, which text never reaches."""
    for own, module in list(model.named_modules()):
        if own and isinstance(module, transformers.PreTrainedModel) and not name.startswith(f"{own}."):
            parent, _, child = own.rpartition(".")
            if parent == "" or name.startswith(f"{parent}."):
                setattr(model.get_submodule(parent), child, torch.nn.Identity())


def stream_in(args: tuple[Any, ...], kwargs: Json) -> torch.Tensor:
    stream: torch.Tensor = args[0] if args else kwargs["hidden_states"]
    return stream


def with_stream(stream: torch.Tensor, args: tuple[Any, ...], kwargs: Json) -> tuple[tuple[Any, ...], Json]:
    return ((stream, *args[1:]), kwargs) if args else (args, kwargs | {"hidden_states": stream})


class Trace:
    """Runs a model once, and checks what each block's output and the logits were computed from."""

    def __init__(self, model: Any, name: str) -> None:
        self._model, self._name = model, name
        self._sources = Sources()
        self._extras: list[int | None] = []
        self._stream = torch.zeros(0)
        self.crossings: dict[int, str] = {}
        """For each block at which no stage can begin, the reason."""

    def run(self) -> Blocks:
        model, layers = self._model, self._model.get_submodule(self._name)
        drop_towers(model, self._name)
        model.set_experts_implementation("eager")  # The grouped kernels cannot tell their shapes without computing.
        self._fill_with_zeros()
        for index, block in enumerate(layers):
            block.register_forward_pre_hook(partial(self._enter, index), with_kwargs=True)
            block.register_forward_hook(partial(self._leave, index, index == len(layers) - 1))
        tokens = self._sources.mark(torch.ones(1, TOKENS, dtype=torch.long), INPUT)
        with torch.no_grad(), self._sources:
            logits = model.eval()(input_ids=tokens, use_cache=False, return_dict=True).logits
        if len(self._extras) != len(layers):
            raise Unsplittable("it does not call each block once, in their order")
        if strange := self._sources.of(logits) - {OUTPUT, ENDS}:
            raise Unsplittable(f"its head also reads {min(strange)}")
        return Blocks(self._name, self._extras, prod(self._stream.shape[2:]))

    def try_head(self, run_head: Callable[[], object]) -> None:
        try:
            with torch.no_grad(), self._sources:
                run_head()
        except Exception as error:
            raise Unsplittable(f"its head cannot run without its blocks ({type(error).__name__})") from error

    def _fill_with_zeros(self) -> None:
        stored = self._model.state_dict().keys()
        filled: dict[torch.Tensor, torch.Tensor] = {}  # Tied weights stay one tensor.
        for prefix, module in self._model.named_modules(remove_duplicate=False):
            for tensors in module._parameters, module._buffers:
                for key, tensor in tensors.items():
                    if tensor is None:
                        continue
                    if tensor not in filled:
                        own = zeros(tensor, torch.float32 if tensor.is_floating_point() else tensor.dtype)
                        filled[tensor] = filled[own] = own
                    tensors[key] = filled[tensor]
                    if (name := f"{prefix}.{key}".removeprefix(".")) in stored:
                        self._sources.mark(filled[tensor], self._owner(name))

    def _owner(self, name: str) -> str:
        rest = name.removeprefix(f"{self._name}.")
        return ENDS if rest == name else f"block {rest.partition('.')[0]}"

    def _enter(self, index: int, _: Any, args: tuple[Any, ...], kwargs: Json) -> tuple[tuple[Any, ...], Json]:
        stream = stream_in(args, kwargs)
        if index != len(self._extras):
            raise Unsplittable("it does not call each block once, in their order")
        if stream.shape[:2] != (1, TOKENS):
            raise Unsplittable("its blocks do not get one row for each token")
        if index > 0 and (not stream.is_set_to(self._stream) or stream._version > 0):
            raise Unsplittable("it computes something between its blocks")
        return with_stream(self._sources.fresh(stream, f"block {index}"), args, kwargs)

    def _leave(self, index: int, is_last: bool, _: Any, args: Any, output: Any) -> Any:
        is_tuple = isinstance(output, tuple | list)
        stream = output[0] if is_tuple else output
        for source in sorted(self._sources.of(stream)):
            other = 0 if source in (INPUT, ENDS) else int(source.removeprefix("block "))  # The first stage has those.
            for start in range(min(index, other) + 1, max(index, other) + 1):
                self.crossings.setdefault(start, f"block {index} depends on {source}, beside its input")
        if index > 0 and stream.shape != self._stream.shape:
            raise Unsplittable("its blocks differ in width")
        self._extras.append(len(output) - 1 if is_tuple else None)
        self._stream = self._sources.fresh(stream, OUTPUT if is_last else f"block {index}")
        return (self._stream, *output[1:]) if is_tuple else self._stream


class Sources(TorchDispatchMode):
    """Remembers for the memory of each tensor which marked tensors its values were computed from."""

    def __init__(self) -> None:
        super().__init__()  # type: ignore[no-untyped-call]
        self._known = WeakIdKeyDictionary()

    def of(self, tensor: torch.Tensor) -> frozenset[str]:
        found: frozenset[str] = self._known.get(tensor.untyped_storage(), frozenset())
        return found

    def mark(self, tensor: torch.Tensor, *sources: str) -> torch.Tensor:
        self._known[tensor.untyped_storage()] = self.of(tensor).union(sources)
        return tensor

    def fresh(self, like: torch.Tensor, source: str) -> torch.Tensor:
        return self.mark(torch.zeros(like.shape, dtype=like.dtype), source)

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        read = [each for each in tree_leaves((args, kwargs)) if isinstance(each, torch.Tensor)]
        if func.is_view or all(each.numel() <= LARGE for each in read):
            result = func(*args, **kwargs)
        elif func._schema.is_mutable:
            result = args[0]
        else:
            shapes, options = tree_map_only(torch.Tensor, lambda each: each.to("meta"), (args, kwargs))
            result = tree_map_only(torch.Tensor, lambda each: zeros(each, each.dtype), func(*shapes, **options))
        name = func.overloadpacket.__name__
        if not name.endswith("_like") and not name.startswith("new_"):  # These read only a shape or a dtype.
            sources = frozenset[str]().union(*map(self.of, read))
            for each in tree_leaves(result):
                if isinstance(each, torch.Tensor):
                    self.mark(each, *sources)
        return result


def zeros(like: torch.Tensor, dtype: torch.dtype) -> torch.Tensor:
    return torch.zeros(like.shape if like.numel() <= LARGE else (), dtype=dtype).expand(like.shape)
