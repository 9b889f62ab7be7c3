"""Calls a function in a forked process, which shares what is loaded, and can crash without harm to its parent."""

import multiprocessing
import signal
import traceback
from collections.abc import Callable
from typing import Any

FORK = multiprocessing.get_context("fork")


class Forked:
    def __init__(self, function: Callable[..., Any], *arguments: object) -> None:
        self._answers, sender = FORK.Pipe(duplex=False)

        def answer() -> None:
            signal.signal(signal.SIGINT, lambda *_: None)  # the parent ends it; a second signal would stop its cleanup
            try:
                sender.send(function(*arguments))
            except Exception as error:
                traceback.print_exc()
                sender.send(ChildProcessError(str(error) or repr(error)))

        self._process = FORK.Process(target=answer)
        with sender:
            self._process.start()

    def done(self) -> bool:
        return self._answers.poll() or not self._process.is_alive()

    def result(self) -> Any:
        """Waits for the function's value. Call it once."""
        try:
            answer = self._answers.recv()
        except EOFError:
            raise ChildProcessError("a process died without a result") from None
        except BaseException:
            self._process.terminate()
            raise
        finally:
            self._process.join()
        if isinstance(answer, ChildProcessError):
            raise answer
        return answer
