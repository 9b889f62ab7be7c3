"""Prints what programs may rely on in `murmur_mesh`, as JSON for `npm run check:surface`."""

import ast
import json
from collections.abc import Iterator

from api_reference import attributes, exports

Facts = Iterator[tuple[str, list[str]]]


def function_facts(path: str, function: ast.FunctionDef) -> Facts:
    """A caller may pass an argument by position or by name, or rely on its default."""
    if {"property", f"{function.name}.setter"} & set(map(ast.unparse, function.decorator_list)):
        yield path, ["attribute"]
        return
    given = function.args
    positional = [each for each in [*given.posonlyargs, *given.args] if each.arg != "self"]
    defaults = [*[None] * (len(positional) - len(given.defaults)), *given.defaults, *given.kw_defaults]
    yield path, ["function", *["*args"] * bool(given.vararg), *["**kwargs"] * bool(given.kwarg)]
    for argument, default in zip([*positional, *given.kwonlyargs], defaults, strict=True):
        facts = [] if argument in given.posonlyargs else ["keyword"]
        if argument in positional:
            facts.append(f"position {positional.index(argument) + 1}")
        if default is None:
            yield path, [f"requires {argument.arg}"]
        else:
            facts.append(f"default {ast.unparse(default)}")
        yield f"{path}({argument.arg})", facts


def class_facts(path: str, owner: ast.ClassDef) -> Facts:
    yield path, ["class", *(f"extends {ast.unparse(base)}" for base in owner.bases)]
    names = [name for name, _, _ in attributes(owner.body)]
    for method in (node for node in owner.body if isinstance(node, ast.FunctionDef)):
        if method.name == "__init__":
            names += [node.attr for node in ast.walk(method) if isinstance(node, ast.Attribute) and is_field(node)]
            # Users get a class without bases from a function. One with bases they construct, and a framework calls it.
            if owner.bases:
                yield from function_facts(path, method)
        elif not owner.bases and (method.name[0] != "_" or method.name.endswith("__")):
            yield from function_facts(f"{path}.{method.name}", method)
    yield from ((f"{path}.{name}", ["attribute"]) for name in names if name[0] != "_")


def is_field(node: ast.Attribute) -> bool:
    return isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self"


def surface() -> Facts:
    for name, _, node in exports():
        yield from class_facts(name, node) if isinstance(node, ast.ClassDef) else function_facts(name, node)


if __name__ == "__main__":
    print(json.dumps(list(surface())))
