import sys
from pathlib import Path

from support import outputs


def test_the_client_on_an_emulated_device(spawn):
    """A registered device cannot be removed again, and other tests would take it for an accelerator."""
    outputs(spawn(sys.executable, "-m", "pytest", Path(__file__).with_name("client_on_device.py")))
