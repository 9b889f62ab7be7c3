"""Runs Python programs in forks of one process, which has imported the large libraries once.

Its argument is the path of the socket on which fork_client.py asks. It ends when its standard input closes.
"""

import gc
import importlib
import json
import os
import runpy
import select
import signal
import socket
import sys
import threading
import types
import warnings
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

# Importing computes nothing, so torch has no threads yet that a fork would lose.
LIBRARIES = ("torch", "torch._dynamo", "transformers.models.llama.modeling_llama", "peft")


def serve(path: str) -> tuple[socket.socket, dict[str, Any]]:
    """Returns only in a fork, with the client's connection and request."""
    server = socket.create_server(path, family=socket.AF_UNIX, backlog=64)
    print("listening", flush=True)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while sys.stdin not in select.select([server, sys.stdin], [], [])[0]:
        client, _ = server.accept()
        if LIBRARIES[-1] not in sys.modules:
            for name in LIBRARIES:
                importlib.import_module(name)
            gc.freeze()  # A collection in a fork would copy every page.
        if fork() == 0:
            server.close()
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            _, descriptors, _, _ = socket.recv_fds(client, 1, 3)
            with client.makefile("rb", buffering=0) as lines:
                return client, {**json.loads(lines.readline()), "descriptors": descriptors}
        client.close()
    os._exit(0)


def fork() -> int:
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        return os.fork()


def supervise(child: int, client: socket.socket, env: dict[str, str]) -> NoReturn:
    """Passes the client's signals to the program, and the program's end to the client."""

    def forward() -> None:
        with suppress(OSError):
            while number := client.recv(1):
                os.kill(child, number[0])
        with suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)

    threading.Thread(target=forward, daemon=True).start()
    _, status, usage = os.wait4(child, 0)
    if ledger := env.get("MURMUR_TEST_LEDGER"):  # The program is no descendant of the test that it works for.
        with Path(ledger).open("a") as file:
            file.write(f"{env['MURMUR_TEST_FILE']}\t{usage.ru_utime + usage.ru_stime}\n")
    with suppress(OSError):
        client.sendall(str(os.waitstatus_to_exitcode(status)).encode())
    os._exit(0)


def run(args: list[str], cwd: str, env: dict[str, str], descriptors: list[int]) -> None:
    """Becomes the process that `python *args` would have been after its imports."""
    for number, descriptor in enumerate(descriptors):
        os.dup2(descriptor, number)
        os.close(descriptor)
    os.chdir(cwd)
    os.environ.clear()
    os.environ.update(env)
    for name in ("tempfile", "huggingface_hub.constants"):  # They have read the server's variables.
        importlib.reload(sys.modules[name])
    sys.modules["torch"].seed()
    importlib.import_module("numpy.random").seed()
    is_code = args[0] == "-c"
    first = "" if is_code else str(Path(args[0]).resolve().parent)
    sys.path[:1] = [first, *filter(None, env.get("PYTHONPATH", "").split(os.pathsep))]
    sys.argv = ["-c", *args[2:]] if is_code else args
    if is_code:
        sys.modules["__main__"] = main = types.ModuleType("__main__")
        exec(args[1], vars(main))
    else:
        runpy.run_path(str(Path(args[0]).absolute()), run_name="__main__")


def main() -> None:
    client, request = serve(sys.argv[1])
    if child := fork():
        os.setpgid(child, child)
        for descriptor in request["descriptors"]:
            os.close(descriptor)
        supervise(child, client, request["env"])
    client.close()
    run(**request)


if __name__ == "__main__":
    main()
