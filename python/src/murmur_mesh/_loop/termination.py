"""Makes SIGTERM unwind the loop as Ctrl-C does. Python's default is to die without running any cleanup."""

import os
import signal
import socket
import threading
from collections.abc import Callable

from .._tensors.ranks import Site

# For ranks to reach their next update. torchrun, Slurm and Kubernetes kill after 30 seconds.
GRACE_SECONDS = 10.0
# For a single rank to get from its update to `swarm.step`.
UPDATE_SECONDS = 5.0

# The process id of each open swarm.
_open: list[int] = []


def exit_on_sigterm() -> Callable[[], None]:
    """Leaves a script's own handler in place. Returns what undoes it."""
    _open.append(os.getpid())
    if _may_set_handlers() and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        signal.signal(signal.SIGTERM, _on_signal)
    return _restore


class _Update:
    """Puts off SIGTERM from the optimizer's update until its step is counted, so that a whole step is saved."""

    def __init__(self) -> None:
        self._is_under_way = False
        self._timer: threading.Timer | None = None

    def begin(self) -> None:
        self._is_under_way |= _may_set_handlers()

    def end(self) -> None:
        if _may_set_handlers():
            self._deliver()

    def puts_off_signal(self) -> bool:
        if self._is_under_way and not self._timer:
            self._timer = threading.Timer(UPDATE_SECONDS, self._deliver)
            self._timer.start()
        return self._is_under_way

    def _deliver(self) -> None:
        self._is_under_way = False
        timer, self._timer = self._timer, None
        if timer:
            timer.cancel()
            os.kill(os.getpid(), signal.SIGTERM)


update = _Update()


class Preemption:
    """For ranks that each hold a part of the checkpoint, and so must stop at one step.

    They note the signal, and exit before their next update. If that takes too long, a thread saves instead, since
    Python runs no handler while a rank waits in a collective.
    """

    def __init__(self, site: Site, save: Callable[[], None]) -> None:
        self._site, self._save = site, save
        self._is_signalled = False
        self._closed = threading.Event()
        self._wakeup: socket.socket | None = None
        if os.name == "nt" or not _may_set_handlers() or signal.getsignal(signal.SIGTERM) != _on_signal:
            return
        signals, self._wakeup = socket.socketpair()
        self._wakeup.setblocking(False)
        self._former_wakeup = signal.set_wakeup_fd(self._wakeup.fileno())
        signal.signal(signal.SIGTERM, self._note)
        _preemptions.append(self)
        threading.Thread(target=self._watch, args=(signals,), name="murmur", daemon=True).start()

    def exit_together(self) -> None:
        """All ranks call this together."""
        if self._site.sum(self._is_signalled)[0]:
            raise SystemExit(128 + signal.SIGTERM)

    def close(self) -> None:
        self._closed.set()
        if self._wakeup and _may_set_handlers():
            signal.set_wakeup_fd(self._former_wakeup)
            if signal.getsignal(signal.SIGTERM) == self._note:
                signal.signal(signal.SIGTERM, _on_signal)
            self._wakeup.close()
            self._wakeup = None
            _preemptions.remove(self)

    def _note(self, number: int, _: object) -> None:
        self._is_signalled = True
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        if self._closed.is_set():
            raise SystemExit(128 + number)

    def _watch(self, signals: socket.socket) -> None:
        with signals:
            while numbers := signals.recv(64):
                is_ours = signal.SIGTERM in numbers and signal.getsignal(signal.SIGTERM) == self._note
                if is_ours and not self._closed.wait(GRACE_SECONDS):
                    self._save()
                    if self._wakeup:  # else the loop has got there meanwhile
                        os.kill(os.getpid(), signal.SIGTERM)


_preemptions: list[Preemption] = []


def _forget_preemptions() -> None:
    """A signal to a forked worker is not one to its rank."""
    for each in _preemptions[::-1]:
        each.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_preemptions)


def _on_signal(number: int, _: object) -> None:
    if os.getpid() not in _open:  # a forked worker, or another thread has closed the swarm
        signal.signal(number, signal.SIG_DFL)
        signal.raise_signal(number)
    # Schedulers signal every process, and launchers pass it on again. Neither that nor the error that DataLoader
    # raises for a dead worker may interrupt the saving.
    if hasattr(signal, "SIGCHLD"):  # not on Windows
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    if update.puts_off_signal():
        return
    signal.signal(number, _on_repeat)
    raise SystemExit(128 + number)


def _on_repeat(*_: object) -> None:
    pass


def _restore() -> None:
    del _open[-1:]
    if not _open and _may_set_handlers() and signal.getsignal(signal.SIGTERM) in (_on_signal, _on_repeat):
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    update.end()


def _may_set_handlers() -> bool:
    return threading.current_thread() is threading.main_thread()
