import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
import torch
from record_cost import pytest_runtest_protocol  # noqa: F401
from warm_peers import POOL, use_warm_peers

torch.set_num_threads(1)


@pytest.fixture(autouse=True, scope="session")
def _no_stray_files():
    def listed():
        return {path for path in Path(__file__).parents[1].glob("[!.]*") if path.is_file()}

    before = listed()
    yield
    assert listed() == before, "A test has written into the source tree"


@pytest.fixture(autouse=True)
def _own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OMP_NUM_THREADS", "1")
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[1] / "src"))


@pytest.fixture(autouse=True)
def _warm_peers(request, monkeypatch):
    if POOL and not request.node.get_closest_marker("cold"):
        use_warm_peers(monkeypatch)


@pytest.fixture
def spawn():
    """Starts programs that are killed, with their workers, when the test ends."""
    started = []

    def start(*command):
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        started.append(subprocess.Popen(list(map(str, command)), start_new_session=True, **output))
        return started[-1]

    yield start
    for process in started:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        process.stdout.close()
