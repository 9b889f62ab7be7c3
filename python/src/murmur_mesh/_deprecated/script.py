"""Decides how a loop ends that goes on stepping after the run is over.

Only an exception can end another's loop, and it skips whatever follows. So this reads the script to see what that is.
"""

import ast
import inspect
import linecache
import re
import traceback
from collections.abc import Callable, Iterator
from types import CodeType, FrameType, FunctionType

# `dumps` only makes text, usually for a log.
SAVING = re.compile(r"save|dump(?!s)|export|upload|push_to|state_dict|checkpoint|log_model", re.IGNORECASE)


class Script:
    """The code between the line that opens a swarm, where this is made, and a call of `step`."""

    def __init__(self, *, has_block: bool) -> None:
        self.has_block = has_block
        self._opened = {frame.f_code: frame.f_lineno for frame in _callers()}
        self._sources: dict[str, list[str]] = {}

    def read(self) -> None:
        """Called early too, since files get edited during a long run."""
        for frame in self._frames():
            name = frame.f_code.co_filename
            self._sources.setdefault(name, linecache.getlines(name, frame.f_globals))

    def must_go_on(self) -> Callable[[], bool]:
        """Called inside `step`. The result tells, then and in later steps, whether an exception would cost a save."""
        self.read()
        saves = False
        saving_pass: Callable[[], bool] | None = None
        for frame in self._frames():
            is_endless = False
            for statement, following in self._enclosing(frame):
                if isinstance(statement, ast.For | ast.While):
                    saving_pass = (saves and _same_pass(statement, frame)) or saving_pass
                    saves, is_endless = False, is_endless or _is_endless(statement)
                saves |= any(_saves(each, frame) for each in following)
                if isinstance(statement, ast.Try) and (handlers := statement.handlers):
                    # Such a loop is ended by Ctrl-C, or by the end of its data.
                    is_endless &= not (saves or any(_saves(each, frame) for each in handlers))
            if is_endless:
                return saving_pass or (lambda: False)
        if saves or not self.has_block:
            return lambda: True
        return saving_pass or (lambda: False)

    def _frames(self) -> Iterator[FrameType]:
        for frame in _callers():
            yield frame
            if frame.f_code in self._opened:
                return

    def _enclosing(self, frame: FrameType) -> list[tuple[ast.stmt, list[ast.stmt]]]:
        """The running statements, innermost first, each with those that follow it. Empty without the source."""
        try:
            tree = ast.parse("".join(self._sources[frame.f_code.co_filename]))
        except (SyntaxError, ValueError):
            return []
        found: list[tuple[ast.stmt, list[ast.stmt]]] = []
        for statement, following in _statements_at(tree, frame.f_lineno):
            is_function = isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef)
            is_outside = is_function or _spans(statement, self._opened.get(frame.f_code, 0))
            found = [] if is_outside else [(statement, following), *found]
        return found


def expects_run_ended() -> bool:
    """Whether a function of the script that is now running names the exception, and so relies on it."""
    return any("RunEnded" in frame.f_code.co_names for frame in _callers())


def _callers() -> list[FrameType]:
    return [frame for frame, _ in traceback.walk_stack(inspect.currentframe()) if not _is_ours(frame)]


def _is_ours(frame: FrameType) -> bool:
    return frame.f_globals.get("__name__") in (__name__, f"{__package__}.overrun", "murmur_mesh._swarm")


def _spans(statement: ast.stmt, line: int) -> bool:
    return statement.lineno <= line <= (statement.end_lineno or 0)


def _statements_at(node: ast.AST, line: int) -> Iterator[tuple[ast.stmt, list[ast.stmt]]]:
    for _, children in ast.iter_fields(node):
        for index, child in enumerate(children if isinstance(children, list) else []):
            if isinstance(child, ast.ExceptHandler | ast.match_case):
                yield from _statements_at(child, line)
            elif isinstance(child, ast.stmt) and _spans(child, line):
                otherwise = child.orelse if isinstance(child, ast.For | ast.While | ast.Try) else []
                yield child, otherwise + children[index + 1 :]
                yield from _statements_at(child, line)
                return


def _is_endless(loop: ast.For | ast.While) -> bool:
    if any(isinstance(node, ast.Break | ast.Return) for node in ast.walk(loop)):
        return False
    if isinstance(loop, ast.While):
        return isinstance(loop.test, ast.Constant)
    return bool(re.match(r"(enumerate\(|tqdm\()*(itertools\.)?(count|cycle)\(", ast.unparse(loop.iter)))


def _same_pass(loop: ast.For | ast.While, frame: FrameType) -> Callable[[], bool] | None:
    """Tells by its variables whether a loop is still in the present pass, such as an epoch."""
    if isinstance(loop, ast.While):
        return None
    names = [node.id for node in ast.walk(loop.target) if isinstance(node, ast.Name)]
    values = {name: frame.f_locals.get(name) for name in names}
    return lambda: frame in _callers() and all(frame.f_locals.get(name) is values[name] for name in names)


def _saves(code: ast.AST, frame: FrameType) -> bool:
    """Goes by the names of what it calls, also through functions that it calls by their plain name."""
    calls = [node.func for node in ast.walk(code) if isinstance(node, ast.Call)]
    scope = {**frame.f_globals, **frame.f_locals}
    waiting = [(getattr(call, "id", None) or getattr(call, "attr", ""), scope) for call in calls]
    seen: set[CodeType] = set()
    for name, known in waiting:
        if SAVING.search(name):
            return True
        if isinstance(function := known.get(name), FunctionType) and function.__code__ not in seen:
            seen.add(function.__code__)
            waiting.extend((each, function.__globals__) for each in function.__code__.co_names)
    return False
