"""Answers requests on stdin until it closes. A frame is two lengths, JSON, and float32 values."""

import json
import os
import signal
import struct
import sys
import time
from importlib.metadata import PackageNotFoundError, version
from typing import Any

from . import Json, Refusal

PROTOCOL = 1
LENGTHS = struct.Struct("<II")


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

    def answer(self, task: str, values: bytearray, **request: Any) -> Json:
        match task:
            case "hello":
                return {"protocol": PROTOCOL, "versions": versions()}
            case "probe":
                from .device import find_device

                device = find_device()
                return {"device": device.name, "accelerated": device.kind != "cpu"}
            case "outline":
                from .architecture import outline

                return outline(**request)
            case "verify":
                from .verify import verify

                return verify()
            case "load":
                from .loading import load

                self.model = load(**request)
                return {"summary": self.model.plan.summary(), "weights": self.model.plan.weights}
        if values:
            self.model.set_adapter(values)
        result: Json = getattr(self.model, task)(**request)
        return result


def main() -> None:
    # A model comes from a peer, and must not make transformers fetch anything, least of all kernels.
    os.environ.update(HF_HUB_OFFLINE="1", USE_HUB_KERNELS="0", HF_HUB_DISABLE_PROGRESS_BARS="1")
    # Threads that read ahead would hold the whole base before it is quantized.
    os.environ["HF_DEACTIVATE_ASYNC_LOAD"] = "1"
    # Slurm and systemd signal every process, but murmur still needs this one to finish its step.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    requests, replies = sys.stdin.buffer, os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # libraries print
    worker = Worker()
    reported = 0.0
    while lengths := requests.read(LENGTHS.size):
        text, values = map(requests.read, LENGTHS.unpack(lengths))
        try:
            reply = worker.answer(values=bytearray(values), **json.loads(text))
        except Refusal as error:
            reply = {"error": {"code": error.code, "message": str(error)}}
        except Exception as error:
            message = f"PyTorch failed with {type(error).__name__}: {' '.join(str(error).split())[:400]}"
            reply = {"error": {"code": "BACKEND_UNAVAILABLE", "message": message}}
        result = memoryview(reply.pop("values").float().cpu().numpy() if "values" in reply else b"")
        spent = time.process_time() - reported
        reported += spent
        text = json.dumps({**reply, "cpuMs": 1000 * spent}).encode()
        replies.write(LENGTHS.pack(len(text), result.nbytes) + text)
        replies.write(result)
        replies.flush()


if __name__ == "__main__":
    main()
