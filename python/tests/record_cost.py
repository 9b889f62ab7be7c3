"""Under test/suites/main.ts, adds what each test takes to the ledger, as test/support/record-cost.ts does for AVA."""

import os
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TICKS_PER_SECOND = 100
# A pytest that a test has started is counted with that test.
IS_NESTED = "MURMUR_TEST_FILE" in os.environ


def seconds_of(pid):
    """The processor seconds of a process and all its descendants, whether they have ended or not."""
    try:
        ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[11:15]
        children = [
            child for path in Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split()
        ]
    except OSError:  # It has ended meanwhile, and its parent will have its time.
        return 0
    return sum(map(int, ticks)) / TICKS_PER_SECOND + sum(map(seconds_of, children))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    if not (ledger := os.environ.get("MURMUR_TEST_LEDGER")) or IS_NESTED:
        return (yield)
    os.environ["MURMUR_TEST_FILE"] = file = item.path.relative_to(ROOT).as_posix()
    before = seconds_of(os.getpid())
    try:
        return (yield)
    finally:
        with Path(ledger).open("a") as lines:
            lines.write(f"{file}\t{max(0, seconds_of(os.getpid()) - before)}\n")
