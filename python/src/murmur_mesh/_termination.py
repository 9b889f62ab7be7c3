"""Makes SIGTERM unwind the loop as Ctrl-C does. Python's default is to die without running any cleanup."""

import os
import signal
import threading
from collections.abc import Callable

# The process id of each open swarm.
_open: list[int] = []


def exit_on_sigterm() -> Callable[[], None]:
    """Leaves a script's own handler in place. Returns what undoes it."""
    _open.append(os.getpid())
    if _may_set_handlers() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _on_signal)
    return _restore


def _on_signal(number: int, _: object) -> None:
    if os.getpid() not in _open:  # a forked worker, or another thread has closed the swarm
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
    # Schedulers signal every process, and launchers pass it on again. Neither that nor the error that DataLoader
    # raises for a dead worker may interrupt the saving.
    signal.signal(number, _on_repeat)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    raise SystemExit(128 + number)


def _on_repeat(*_: object) -> None:
    pass


def _restore() -> None:
    del _open[-1:]
    if not _open and _may_set_handlers() and signal.getsignal(signal.SIGTERM) in (_on_signal, _on_repeat):
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _may_set_handlers() -> bool:
    return threading.current_thread() is threading.main_thread()
