import json
import shlex
import time
from pathlib import Path

import pytest
import torch
from support import NETWORK, PATIENT, PYTHON, murmur, network, train_step, vector

import murmur_mesh
from murmur_mesh._base.node import murmur_command

SITE = """
import os, sys, torch, murmur_mesh
sys.path.insert(0, {tests!r})
from support import NETWORK, network, train_step, vector

model = network(1)
optimizer = torch.optim.Adam(model.parameters(), 0.02)
own = {{"directory": os.environ["MURMUR_DIRECTORY"], "total_steps": 10, **NETWORK}}
with murmur_mesh.join(model, optimizer, os.environ["MURMUR_INVITATION"], **own) as swarm:
    for _ in range(10):
        swarm.step(train_step(model, optimizer))
torch.save(vector(model), "saving")
os.rename("saving", f"round-{{os.environ['MURMUR_ROUND']}}.pt")
"""


def test_an_enrolled_site_runs_its_own_script_in_every_round(spawn):
    Path("train.py").write_text(SITE.format(tests=str(Path(__file__).parent)))
    ends = []
    for number in (1, 2):
        model = network(0)
        optimizer = torch.optim.Adam(model.parameters(), 0.02)
        own = {"directory": "a", "total_steps": 10, "min_sites": 2, "wait_timeout": "3m", **NETWORK}
        with murmur_mesh.start(model, optimizer, settings=PATIENT | {"round": "next"}, **own) as swarm:
            if ends:
                assert torch.equal(vector(model), ends[-1])
            else:
                invitation = json.loads(murmur("invite", "a", "--stay", "--json").stdout)["invitation"]
                script = ["--run", shlex.join([PYTHON, "train.py"])]
                place = ["-d", "b", "--listen", "/ip4/127.0.0.1/tcp/0", "--no-mdns"]
                place += ["--name", "b", "--no-share-metrics"]
                site = spawn(*murmur_command(), "join", invitation, "--stay", *script, *place)
            for _ in range(10):
                swarm.step(train_step(model, optimizer))
        while not Path(f"round-{number}.pt").exists():
            assert site.poll() is None, site.stdout.read()
            time.sleep(0.1)
        sites = json.loads(Path("a/report.json").read_text())["sites"]
        assert [each["name"] for each in sites if each.get("withheld")] == ["b"]
        ends.append(vector(model))
        assert torch.equal(torch.load(f"round-{number}.pt"), ends[-1])
    assert not torch.equal(*ends)

    assert murmur("adopt", "1", "-d", "a").returncode == 0
    murmur_mesh.load(model, "a")
    assert torch.equal(vector(model), ends[0])
    assert murmur("adopt", "0", "-d", "a").returncode == 0
    with pytest.raises(murmur_mesh.MurmurError, match=r"is undone: .* pass \S+checkpoints"):
        murmur_mesh.load(model, "a")
    murmur_mesh.load(model, "a/checkpoints")
    assert torch.equal(vector(model), ends[1])
