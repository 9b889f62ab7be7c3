"""Python's end of the frames."""

import io
import json
import struct
import sys

import numpy as np
import pytest

from murmur_mesh._base.frames import Frames
from murmur_mesh._base.shared_memory import SharedMemory


def frame(message, payload=b""):
    text = json.dumps(message).encode()
    return struct.pack("<II", len(text), len(payload)) + text + payload


def test_a_payload_is_any_number_of_bytes_and_nan_is_null():
    source, sent = io.BytesIO(frame({"id": 1}, b"abc")), io.BytesIO()
    frames = Frames(lambda into: source.readinto(into[:2]), sent.write, SharedMemory())
    request = frames.receive()
    assert (request.message, bytes(request.payload)) == ({"id": 1}, b"abc")
    frames.send({"loss": float("nan")}, np.uint16([1, 2, 3]).data, request)
    assert sent.getvalue() == frame({"loss": None}, b"\1\0\2\0\3\0")
    with pytest.raises(EOFError):
        frames.receive()


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux shares memory")
def test_a_reply_may_outgrow_the_memory_that_its_request_has_lent():
    memory, sent = SharedMemory(), io.BytesIO()
    memory.view(3)[:] = b"abc"
    frames = Frames(io.BytesIO(frame({"shared": 3})).readinto, sent.write, memory)
    request = frames.receive()
    frames.send({}, memoryview(bytes(request.payload) * 5001), request)
    assert (sent.getvalue(), bytes(memory.view(15003))) == (frame({"shared": 15003}), b"abc" * 5001)
