#!/usr/bin/env python3
"""Stands in for the Python of `--backend pytorch`, and gives it the emulated device as its GPU.

    MURMUR_PYTHON=python/tests/emulated_python.py npx murmur doctor --verify

The `python3` on the PATH needs the package with its extra `finetune`.
"""

import sys

import emulated_device

from murmur_mesh._worker import device

emulated_device.rules.capacity = total = emulated_device.TOTAL_BYTES
device.find_device = lambda: device.Device("emu", "an emulated GPU", True, total, total, fuses_attention=False)

# murmur starts its worker with `-c` and a program.
exec(sys.argv[2])
