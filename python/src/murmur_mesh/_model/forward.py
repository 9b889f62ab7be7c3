"""Which attributes the `forward` of a class reads and assigns. Its code says so, and nothing has to be run."""

import dis
import inspect
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from types import CodeType

from torch import nn

LOADS = {"LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR", "LOAD_CONST", "LOAD_GLOBAL"}
SETTERS = {"register_buffer", "setattr"}


@dataclass(frozen=True)
class Forward:
    package: str
    """The package that defines it, such as `torch`."""
    reads: frozenset[str]
    """Names that it reads before it assigns them, if it does."""
    assigns: frozenset[str]

    def makes(self, name: str) -> bool:
        """Whether the attribute is a result of the forward pass, such as a kept attention map."""
        return name in self.assigns and name not in self.reads


def forward_of(module: nn.Module) -> Forward:
    kind: type = type(module)
    return _of_class(kind)


@cache
def _of_class(kind: type) -> Forward:
    reads, assigns = set(), set()
    for name, is_assigned in _mentions(kind, "forward", set()):
        if is_assigned:
            assigns.add(name)
        elif name not in assigns:
            reads.add(name)
    origin = next(base for base in kind.__mro__ if "forward" in vars(base))
    return Forward(origin.__module__.partition(".")[0], frozenset(reads), frozenset(assigns))


def _mentions(kind: type, method: str, seen: set[str]) -> Iterator[tuple[str, bool]]:
    """In the order of the code, with that of the methods and properties that it uses."""
    seen.add(method)
    for base in kind.__mro__:
        member = vars(base).get(method)
        function = member.fget if isinstance(member, property) else member
        if base is nn.Module or not inspect.isfunction(function):
            continue
        for name, is_assigned in _names(getattr(inspect.unwrap(function), "__code__", function.__code__)):
            yield name, is_assigned
            if name not in seen:
                yield from _mentions(kind, name, seen)


def _names(code: CodeType) -> Iterator[tuple[str, bool]]:
    is_setting = False  # The next text is the name that a setter is given.
    for instruction in dis.get_instructions(code):
        operation, name = instruction.opname, instruction.argval
        if isinstance(name, CodeType):
            yield from _names(name)
        elif isinstance(name, str) and (operation in LOADS or operation == "STORE_ATTR"):
            is_text = operation == "LOAD_CONST"
            yield name, operation == "STORE_ATTR" or (is_setting and is_text)
            is_setting = name in SETTERS or (is_setting and not is_text)
