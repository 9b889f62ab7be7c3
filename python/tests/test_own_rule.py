"""A user's averaging rule beside a loop. Each site is a forked process."""

from functools import partial
from pathlib import Path

import torch
from support import LOCAL, PATIENT, until
from test_sharding import invitation, invite, run_ranks

import murmur_mesh

RULE = """import { synchronousAverager } from 'murmur-mesh'
export const averager = (components, settings) =>
  synchronousAverager(components, settings, () => ({ mix() { throw new Error('a bug') } }))
"""


def test_a_rule_that_throws_ends_the_loop():
    Path("rule.mjs").write_text(RULE)

    def site(index):
        model = torch.nn.Linear(2, 1)
        options = {**LOCAL, "wait_for": 2, "wait_timeout": "120s", "linger": 1, "directory": f"site-{index}"}
        if index == 0:
            settings = PATIENT | {"averaging.module": "rule.mjs", "averaging.every": 2}
            invite(swarm := murmur_mesh.start(model, None, settings=settings, **options))
        else:
            swarm = murmur_mesh.join(model, None, invitation(), rule="rule.mjs", **options)
        # Once either site has failed, the other has no more rounds.
        try:
            with swarm:
                until(lambda: swarm.step(1.0) or Path("error").exists())
        except murmur_mesh.MurmurError as error:
            Path("error").write_text(str(error))

    run_ranks(lambda: None, partial(site, 0), partial(site, 1))
    assert "rule.mjs: line 3 failed: a bug" in Path("error").read_text()
