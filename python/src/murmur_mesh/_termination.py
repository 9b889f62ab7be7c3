"""Makes SIGTERM unwind the loop as Ctrl-C does. Python's default is to die without running any cleanup."""

import os
import signal
import threading
from collections.abc import Callable


def exit_on_sigterm() -> Callable[[], None]:
    """Leaves a script's own handler in place. Returns what undoes it."""
    owner = os.getpid()

    def on_signal(number: int, _: object) -> None:
        if os.getpid() != owner:  # a forked worker
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        # Schedulers signal every process, and launchers pass it on again. Neither that nor the error that DataLoader
        # raises for a dead worker may interrupt the saving.
        signal.signal(number, on_repeat)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        raise SystemExit(128 + number)

    def on_repeat(*_: object) -> None:
        pass

    def restore() -> None:
        if _may_set_handlers() and signal.getsignal(signal.SIGTERM) in (on_signal, on_repeat):
            signal.signal(signal.SIGTERM, signal.SIG_DFL)

    if _may_set_handlers() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, on_signal)
    return restore


def _may_set_handlers() -> bool:
    return threading.current_thread() is threading.main_thread()
