"""Runs each `murmur bridge` in a warm process, where test/suites/main.ts offers its pool of them."""

import json
import os
import signal
import socket
import subprocess
import tempfile
import threading
from contextlib import nullcontext, suppress
from pathlib import Path
from queue import SimpleQueue

from murmur_mesh._base.node import murmur_command
from murmur_mesh._bridge import peer_process

POOL = os.environ.get("MURMUR_TEST_POOL")
COMMAND = murmur_command()


class WarmPeer:
    """Has the members of `Popen` that the client and the tests use. `ours` becomes the peer's standard input."""

    def __init__(self, args, ours):
        self.args, self.returncode = args, None
        self._lines, self._ended = SimpleQueue(), threading.Event()
        self.stdout = nullcontext(iter(self._lines.get, None))
        self._pool = socket.socket(socket.AF_UNIX)
        self._pool.connect(POOL)
        news = map(json.loads, self._pool.makefile(encoding="utf-8"))
        with (
            tempfile.TemporaryDirectory() as folder,
            socket.create_server(f"{folder}/in", family=socket.AF_UNIX) as way,
        ):
            place = {"cwd": str(Path.cwd()), "env": dict(os.environ), "parent": os.getpid()}
            self._send({"args": args[len(COMMAND) :], "stdin": way.getsockname(), **place})
            self.pid = next(news)["pid"]
            way.settimeout(120)
            with way.accept()[0] as accepted:
                os.dup2(accepted.fileno(), ours.fileno(), inheritable=False)
        threading.Thread(target=self._read, args=[news], daemon=True).start()

    def _send(self, value):
        self._pool.sendall(json.dumps(value).encode() + b"\n")

    def _read(self, news):
        unfinished = {"stdout": "", "stderr": ""}
        while stream := (each := next(news)).get("stream"):
            *lines, unfinished[stream] = (unfinished[stream] + each["text"]).split("\n")
            for line in lines:
                self._lines.put(line + "\n")
        self._pool.close()
        self._lines.put(None)
        self.returncode = -signal.Signals[each["signal"]] if each["signal"] else each["code"]
        self._ended.set()

    def poll(self):
        return self.returncode

    def wait(self, timeout=None):
        if not self._ended.wait(timeout):
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.returncode

    def send_signal(self, number):
        with suppress(OSError):  # It has ended.
            self._send(signal.Signals(number).name)

    def kill(self):
        self.send_signal(signal.SIGKILL)


class Subprocess:
    """Takes the place of that module in `peer_process`."""

    PIPE, STDOUT = subprocess.PIPE, subprocess.STDOUT

    def __init__(self):
        self._own = threading.local()
        self._new_pair = peer_process._connected_pair

    def connected_pair(self):
        self._own.socket, theirs = self._new_pair()
        return self._own.socket, theirs

    def Popen(self, args, **options):
        return (
            WarmPeer(args, self._own.socket) if args[: len(COMMAND)] == COMMAND else subprocess.Popen(args, **options)
        )


def use_warm_peers(monkeypatch):
    replacement = Subprocess()
    monkeypatch.setattr(peer_process, "subprocess", replacement)
    monkeypatch.setattr(peer_process, "_connected_pair", replacement.connected_pair)
