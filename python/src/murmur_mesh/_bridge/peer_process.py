"""One `murmur bridge` child process, and the client's side of its protocol (docs/reference/external-trainers.md)."""

import math
import os
import socket
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import numpy as np

from .._base.errors import MurmurError, peer_error
from .._base.frames import NOTHING, Frame, Frames
from .._base.node import murmur_command
from .._base.shared_memory import SharedMemory
from .._tensors.sparse.crossing import Answer
from .requests import KINDS, STATE_KINDS, Request, Requests, StateRequest

PROTOCOL_VERSION = 2
MOST_SHARED = 2**23
# A live peer sends its status twice a second. This also bounds the queue of unsent steps.
SILENCE_SECONDS = 120.0

_Outgoing = tuple[Mapping[str, object], memoryview, Frame | None]

if sys.platform == "win32":
    import msvcrt
    from multiprocessing import connection, reduction
    from typing import BinaryIO

    class _Pipe:
        """A duplex pipe with the methods of a socket: on Windows, Node cannot take a socket as standard input."""

        def __init__(self, pipe: "connection.PipeConnection[Any, Any]") -> None:
            self._pipe = pipe
            self._rest = memoryview(b"")

        def recv_into(self, into: memoryview, _size: int, _flags: int) -> int:
            while not self._rest:
                self._rest = memoryview(self._pipe.recv_bytes())
            count = min(len(into), len(self._rest))
            into[:count], self._rest = self._rest[:count], self._rest[count:]
            return count

        def sendall(self, data: bytes | memoryview) -> None:
            if data:  # Node would take an empty message for the end
                self._pipe.send_bytes(data)

        def close(self) -> None:
            self._pipe.close()

    def _connected_pair() -> tuple[_Pipe, BinaryIO]:
        ours, theirs = connection.Pipe()
        with theirs:
            return _Pipe(ours), os.fdopen(msvcrt.open_osfhandle(reduction.duplicate(theirs.fileno()), 0), "rb", 0)

else:

    def _connected_pair() -> tuple[socket.socket, socket.socket]:
        ours, theirs = socket.socketpair()
        ours.settimeout(None)
        return ours, theirs


class Peer:
    """Threads answer the child, so the loop never blocks on it, and partners never wait for the loop."""

    def __init__(
        self, options: Mapping[str, object], hello: Mapping[str, object], requests: Requests | None, *, quiet: bool
    ) -> None:
        self.latest: dict[str, dict[str, Any]] = {}  # the last notification of each type
        self.evaluations: deque[int] = deque()
        self.news = threading.Event()
        self._requests = requests
        self._outbox: SimpleQueue[_Outgoing | None] = SimpleQueue()
        self._in_order: SimpleQueue[Mapping[str, object] | Callable[[], _Outgoing] | None] = SimpleQueue()
        self._heard = time.monotonic()
        self._cause = ""
        self._socket, theirs = _connected_pair()
        with theirs:
            self.process = subprocess.Popen(
                [*murmur_command(), "bridge", *_flags(options)],
                stdin=theirs.fileno(),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                encoding="utf-8",
                errors="replace",
                start_new_session=True,  # Ctrl-C is for the loop, which then stops the peer in order
                creationflags=getattr(subprocess, "CREATE_NO_WINDOW", 0),  # the same on Windows: a console of its own
            )
        self._memory = SharedMemory()
        self._frames = Frames(self._read_into, self._socket.sendall, self._memory)
        with suppress(OSError):  # without it, all values cross the socket
            if self._memory.address:
                self._memory.view(4 * MOST_SHARED)
                hello = {**hello, "memory": self._memory.address}
        self.send({"type": "hello", "version": PROTOCOL_VERSION, "pid": os.getpid(), **hello})
        tasks = (self._receive, self._complete, self._transmit, lambda: self._print(quiet=quiet))
        self._threads = [threading.Thread(target=task, name="murmur", daemon=True) for task in tasks]
        for thread in self._threads:
            thread.start()

    @property
    def until(self) -> float | None:
        """The step after which the loop must wait; None while the peer does not take steps yet."""
        run = self.latest.get("run")
        return None if run is None else run["until"] or math.inf

    def send(self, message: Mapping[str, object]) -> None:
        """A value that is a function is called just before it leaves, on another thread, so it may wait for a GPU."""
        self._in_order.put(message)

    def reply(self, request: Frame, payload: memoryview = NOTHING, **fields: object) -> None:
        """Partners wait for it, so it overtakes messages that wait for a GPU."""
        self._outbox.put(({"type": "reply", "id": request.message["id"], **fields}, payload, request))

    def has_ended(self) -> bool:
        if time.monotonic() - self._heard > SILENCE_SECONDS:
            self.news.clear()
            if not self.news.wait(2):  # it may have been this process that was suspended
                self.fail("it stopped answering")
        return self.process.poll() is not None

    def close(self) -> MurmurError:
        """Ends the child if it still runs. Returns why it ended, with exit code 0 if that was in order."""
        self.process.kill()
        code = self.process.wait()
        self._in_order.put(None)
        self._outbox.put(None)
        for thread in self._threads:
            thread.join(5)
        self._socket.close()
        self._memory.close()
        return peer_error(self._cause or (f"killed by signal {-code}" if code < 0 else f"exit code {code}"), code)

    def fail(self, cause: str) -> None:
        self._cause = self._cause or cause
        self.process.kill()
        self.process.wait()

    def _receive(self) -> None:
        try:
            while True:
                self._handle(self._frames.receive())
                self._heard = time.monotonic()
                self.news.set()
        except (EOFError, ConnectionError):
            self.news.set()
        except Exception as error:  # the child would wait for its reply for ever
            self.fail(f"the model could not be read or changed: {error!r}")

    def _handle(self, frame: Frame) -> None:
        message = frame.message
        match message["type"]:
            case kind if kind in KINDS and self._requests:
                is_read = kind.startswith("read")
                room = self._frames.room(frame, 4 * message["length"]) if is_read else frame.payload
                values = np.frombuffer(room, np.float32)
                if kind == "add" and message["scale"] != 1:
                    values *= message["scale"]
                fields: dict[str, Any] = {"length": len(values)}
                fields |= {key: message[key] for key in Request._fields if key in message}
                read = self._requests.answer(Request(kind, **fields), values)
                self.reply(frame, NOTHING if read is None else read.data)
            case kind if kind in STATE_KINDS and self._requests:
                request = StateRequest(kind, Path(message.get("folder", "")), message.get("step", 0))
                self._requests.states.append((request, lambda: self.send({"type": "reply", "id": message["id"]})))
            case "ping":
                self.send({"type": "reply", "id": message["id"]})
            case "sparse" if self._requests:
                self._requests.sparse.submit(message["fields"], frame.payload, partial(self._answer, message["call"]))
                self.reply(frame)
            case "evaluate":
                self.evaluations.append(message["id"])
            case other:
                self.latest[other] = message

    def _answer(self, call: int, answer: Callable[[], Answer]) -> None:
        """It must not overtake a `discard`, which says that the call has seen weights that are not for sharing."""

        def message() -> _Outgoing:
            fields, payload = answer()
            return {"type": "sparse", "call": call, "fields": fields}, payload, None

        self._in_order.put(message)

    def _read_into(self, rest: memoryview) -> int:
        # One call for all of it: after each, this thread has to win the GIL back from the loop.
        return self._socket.recv_into(rest, 0, socket.MSG_WAITALL)

    def _complete(self) -> None:
        try:
            while message := self._in_order.get():
                if callable(message):
                    self._outbox.put(message())
                    continue
                fields = {key: value() if callable(value) else value for key, value in message.items()}
                self._outbox.put((fields, NOTHING, None))
        except Exception as error:  # The child would wait for this message for ever.
            self.fail(f"a step could not be measured: {error!r}")

    def _transmit(self) -> None:
        with suppress(OSError):  # the loop notices that the child has ended
            while item := self._outbox.get():
                self._frames.send(*item)

    def _print(self, *, quiet: bool) -> None:
        assert self.process.stdout
        with self.process.stdout as lines:
            for line in lines:
                text = line.rstrip().removeprefix("murmur: ")
                is_warning = text.startswith("warning: ")
                if line.startswith("murmur: ") and not is_warning:
                    self._cause = text
                elif is_warning or not quiet:
                    with suppress(OSError, ValueError):  # the pipe must be drained even without a terminal
                        sys.stderr.write(f"[murmur] {text}\n")


def _flags(options: Mapping[str, object]) -> list[str]:
    flags: list[str] = []
    for key, value in options.items():
        name = key.replace("_", "-")
        if key in ("mdns", "relay", "final_mean"):
            flags += [] if value else [f"--no-{name}"]
        elif key == "share_metrics" and value is False:
            flags.append(f"--no-{name}")
        elif value is True:
            flags.append(f"--{name}")
        elif value is not None and value is not False:
            flags += [f"--{name}={each}" for each in (value if isinstance(value, list | tuple) else [value])]
    return flags
