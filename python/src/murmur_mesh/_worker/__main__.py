"""Answers requests on stdin until it closes, in the frames of `_base/frames.py`."""

import logging
import os
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from importlib.metadata import PackageNotFoundError, version
from logging.handlers import BufferingHandler
from typing import Any

from .._base.frames import NOTHING, Frames, fresh_room
from .._base.shared_memory import SharedMemory
from . import Float16Overflow, Json, Refusal

PROTOCOL = 5
"""Raised with every change of a request or reply. murmur refuses a worker with another version."""


def versions() -> dict[str, str]:
    try:
        found = {name: version(name) for name in ("torch", "transformers", "peft")}
    except PackageNotFoundError as error:
        raise Refusal("BACKEND_UNAVAILABLE", f"{error.name} is not installed") from None
    if int(found["transformers"].split(".")[0]) < 5:
        raise Refusal("BACKEND_UNAVAILABLE", f"transformers {found['transformers']} is too old")
    return {"Python": sys.version.split()[0], **found}


class Worker:
    """Imports late: torch and transformers take seconds, and not every request needs them."""

    def __init__(self) -> None:
        self.shared = SharedMemory()

    def respond(
        self, request: Json, payload: memoryview, room: Callable[[int], memoryview] = fresh_room
    ) -> tuple[Json, memoryview]:
        """The reply, and the bytes of its tensor `values`: bytes as they are, and numbers as float32."""
        try:
            reply = self.answer(values=memoryview(payload), **request)
            if (values := reply.pop("values", None)) is not None and values.numel():
                import torch

                dtype = torch.uint8 if values.dtype == torch.uint8 else torch.float32
                result = room(dtype.itemsize * values.numel())
                # A kernel's error surfaces only at this copy, which comes straight from the device.
                torch.frombuffer(result, dtype=dtype).copy_(values.flatten())
                return reply, result
        except Refusal as error:
            reply = {"error": {"code": error.code, "message": str(error)}}
        except Exception as error:
            message = f"PyTorch failed with {type(error).__name__}: {' '.join(str(error).split())[:400]}"
            reply = {"error": {"code": "BACKEND_UNAVAILABLE", "message": message}}
        return reply, NOTHING

    def answer(self, task: str, values: memoryview, **request: Any) -> Json:
        if task in ("probe", "verify", "load"):
            from .device import find_device, gpu_problem

            problem = gpu_problem()  # before another library asks torch, which warns only once
        match task:
            case "hello":
                return {"protocol": PROTOCOL, "versions": versions(), "memory": self.shared.address}
            case "probe":
                device = find_device()
                found = {"device": device.name, "accelerated": device.kind != "cpu", "freeBytes": device.free_bytes}
                return {**found, "problem": problem}
            case "import":
                from .loading import import_ahead

                import_ahead()
                return {}
            case "outline":
                from .architecture import outline

                return outline(**request)
            case "trace":
                from .cut import trace_cut

                return {"width": trace_cut(**request).width}
            case "verify":
                from .verify import verify

                return verify()
            case "load":
                from .loading import load

                self.model, self._loaded = load(**request), request
                plan = self.model.plan
                found = {"summary": plan.summary(), "weights": plan.weights, "freeBytes": plan.device.free_bytes}
                return {**found, "problem": problem, "gpuProcess": None if plan.device.kind == "cpu" else os.getpid()}
            case "hold":
                from .replica import Replica

                self.replica = Replica(lambda: self.model, **request)
                return {}
            case "read" | "write" | "add" | "slope" | "sparse":
                return getattr(self.replica, task)(values, **request) or {}
            case "set_adapter" | "forward" | "backward" | "head" | "collect" | "extend" | "logits":  # of a stage
                return getattr(self.model, task)(values, **request) or {}
        if "adapter" in request:
            self.model.choose_adapter(request.pop("adapter"), values)
        elif values:
            self.model.set_adapter(values)
        with suppress(Float16Overflow):
            return self._compute(task, request)
        self._leave_float16()
        reply, summary = self._compute(task, request), self.model.plan.summary()
        notice = f"This model overflows float16, so it was loaded again. {summary}"
        return {**reply, "summary": summary, "notice": notice}

    def _compute(self, task: str, request: Json) -> Json:
        return dict(getattr(self.replica if task in ("update", "validate") else self.model, task)(**request))

    def _leave_float16(self) -> None:
        from .loading import load

        adapter, device = self.model.parameters, self.model.plan.device
        adapters, chosen = self.model.adapters, self.model.chosen
        del self.model
        device.release_memory()
        self._loaded["float16"] = False
        self.model = load(**self._loaded)
        self.model.adapter.parameters = adapter
        self.model.adapter.refresh()
        self.model.adapters, self.model.chosen = adapters, chosen


def main() -> None:
    # A model comes from a peer, and must not make transformers fetch anything, least of all kernels.
    os.environ.update(HF_HUB_OFFLINE="1", USE_HUB_KERNELS="0", HF_HUB_DISABLE_PROGRESS_BARS="1")
    # Threads that read ahead would hold the whole base before it is quantized.
    os.environ["HF_DEACTIVATE_ASYNC_LOAD"] = "1"
    # Slurm and systemd signal every process, but murmur still needs this one to finish its step.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    requests, replies = os.fdopen(0, "rb"), os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # libraries print
    worker = Worker()
    frames = Frames(requests.readinto, replies.write, worker.shared)
    reported = 0.0
    logger, log = logging.getLogger(__package__), BufferingHandler(sys.maxsize)
    logger.addHandler(log)
    logger.setLevel(logging.INFO)
    with suppress(EOFError):
        while True:
            request = frames.receive()
            reply, result = worker.respond(request.message, request.payload, partial(frames.room, request))
            spent = time.process_time() - reported
            reported += spent
            discarded = [record.getMessage() for record in log.buffer]
            log.flush()
            frames.send({**reply, "cpuMs": 1000 * spent, "discarded": discarded}, result, request)
            replies.flush()


if __name__ == "__main__":
    main()
