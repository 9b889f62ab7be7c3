"""How scripts end when the run is stopped in their first step, without a peer."""

import runpy
from contextlib import suppress

import pytest

from murmur_mesh._deprecated.script import Script

PRELUDE = """
import itertools, json
def train():
    for batch in range(3): step()
def finish(): save()
"""
BLOCK, PLAIN = "with suppress(SystemExit), suppress(begin(True)):\n", "begin(False)\n"


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        (BLOCK + " train()\n print()\nsave()", ".S"),
        (BLOCK + " train()\n print(json.dumps(log))", "."),
        (BLOCK + " train()\n save()", "...S"),
        (BLOCK + " for epoch in range(2):\n  train()\n if True: finish()", "......S"),
        (BLOCK + " for epoch in range(9):\n  train()\n  save()", "...S."),
        (BLOCK + " while True:\n  step()\n  if len(log) > 9: save()", "."),
        (BLOCK + " while True:\n  step()\n  if len(log) > 1: break\n save()", "..S"),
        (BLOCK + " try:\n  train()\n finally:\n  save()", ".S"),
        (PLAIN + "train()\nsave()", "...S"),
        (PLAIN + "while True:\n train()", "."),
        (PLAIN + "for i in itertools.count():\n step()", "."),
        (PLAIN + "a = iter('ab')\ntry:\n while True: next(a), step()\nexcept StopIteration:\n save()", "..S"),
    ],
)
def test_a_loop_goes_on_only_as_far_as_its_save(tmp_path, source, expected):
    log, scripts, answers = [], [], []

    def begin(has_block):
        scripts.append(Script(has_block=has_block))
        return ()

    def step():
        log.append(".")
        assert len(log) < 50
        answers[:] = answers or [scripts[0].must_go_on()]
        if not answers[0]():
            raise SystemExit

    (path := tmp_path / "script.py").write_text(PRELUDE + source)
    given = {"begin": begin, "step": step, "save": lambda: log.append("S"), "log": log, "suppress": suppress}
    with suppress(SystemExit):
        runpy.run_path(str(path), given)
    assert "".join(log) == expected
