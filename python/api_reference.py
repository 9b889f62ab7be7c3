"""Prints docs/reference/api/python.md. It parses the package instead of importing it, so it needs no PyTorch."""

import ast
import inspect
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

PACKAGE = Path(__file__).parent / "src/murmur_mesh"

INTRODUCTION = """# Python API

<!-- Written by `npm run docs:api`: change the docstrings, not this page. -->

These are the public names of `murmur_mesh`. [PyTorch](../../guides/pytorch.md) shows how to use them. Each heading
links to the source."""

Definition = ast.FunctionDef | ast.ClassDef


def parse(module: str) -> ast.Module:
    return ast.parse((PACKAGE / f"{module.replace('.', '/')}.py").read_text(encoding="utf-8"))


def definitions(module: str) -> dict[str, Definition]:
    return {node.name: node for node in parse(module).body if isinstance(node, Definition) and node.name[0] != "_"}


def exports() -> Iterator[tuple[str, str, Definition]]:
    """The name, module and definition of what `__init__` imports, and of what public modules define."""
    for node in ast.walk(parse("__init__")):
        if isinstance(node, ast.ImportFrom) and node.level and node.module:
            for alias in (each for each in node.names if not (each.asname or each.name).startswith("_")):
                yield alias.name, node.module, definitions(node.module)[alias.name]
    for path in PACKAGE.glob("[a-z]*.py"):
        for name, definition in definitions(path.stem).items():
            yield f"{path.stem}.{name}", path.stem, definition


def parameters(function: ast.FunctionDef) -> str:
    return ast.unparse(function.args).replace("=", " = ").removeprefix("self").removeprefix(", ")


def returned(function: ast.FunctionDef) -> str:
    return ast.unparse(function.returns) if function.returns else "None"


def attributes(body: list[ast.stmt]) -> Iterator[tuple[str, str, str]]:
    """The name, type and docstring of annotated or documented assignments."""
    for node, following in zip_longest(body, body[1:]):
        value = following.value if isinstance(following, ast.Expr) else None
        text = inspect.cleandoc(str(value.value)) if isinstance(value, ast.Constant) else ""
        if isinstance(node, ast.AnnAssign):
            yield ast.unparse(node.target), ast.unparse(node.annotation), text
        elif isinstance(node, ast.Assign) and text:
            kind = type(node.value.value).__name__ if isinstance(node.value, ast.Constant) else "object"
            yield ast.unparse(node.targets[0]), kind, text


def members(owner: ast.ClassDef) -> Iterator[tuple[str, str, str]]:
    yield from attributes(owner.body)
    for node in owner.body:
        if not isinstance(node, ast.FunctionDef):
            continue
        if f"{node.name}.setter" in map(ast.unparse, node.decorator_list):
            continue
        if node.name == "__init__":
            for name, kind, text in attributes(node.body):
                if name.startswith("self."):
                    yield name.removeprefix("self."), kind, text
        elif not owner.bases:  # the methods of a callback are hooks that only its framework calls
            is_property = "property" in map(ast.unparse, node.decorator_list)
            name = node.name if is_property else f"{node.name}({parameters(node)})"
            yield name, returned(node), ast.get_docstring(node) or ""


def signature(node: Definition) -> str:
    if isinstance(node, ast.FunctionDef):
        return f"def {node.name}({parameters(node)}) -> {returned(node)}"
    if not node.bases:  # users get these from functions
        return f"class {node.name}"
    constructors = [each for each in node.body if isinstance(each, ast.FunctionDef) and each.name == "__init__"]
    head = f"class {node.name}({', '.join(map(ast.unparse, [*node.bases, *node.keywords]))})"
    return ":\n".join([head, *(f"    def __init__(self, {parameters(each)})" for each in constructors)])


def table(owner: ast.ClassDef) -> str:
    rows = [(f"`{name}`", f"`{kind}`", " ".join(text.split())) for name, kind, text in members(owner) if name[0] != "_"]
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in rows]
    return "\n".join(["| Member | Type | Description |", "|---|---|---|", *lines]) if lines else ""


def reference() -> str:
    paragraphs = [INTRODUCTION]
    for name, module, node in sorted(exports(), key=lambda each: (isinstance(each[2], ast.ClassDef), each[0])):
        paragraphs += [
            f"## [{name}](../../../python/src/murmur_mesh/{module.replace('.', '/')}.py)",
            ast.get_docstring(node) or "",
            f"```python\n{signature(node)}\n```",
            table(node) if isinstance(node, ast.ClassDef) else "",
        ]
    return "\n\n".join(filter(None, paragraphs))


if __name__ == "__main__":
    print(reference())
