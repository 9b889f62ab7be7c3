import json
import shlex
from pathlib import Path

import pytest
from support import PYTHON, events, murmur

SCRIPT = Path(__file__).parents[1] / "examples/compare/train.py"


def run(**changes):
    experiment = {
        "name": "own",
        "question": "Does it average?",
        "command": shlex.join([PYTHON, str(SCRIPT)]),
        "baseline": "local",
        "seeds": 1,
        "samples": 4,
        "peers": 2,
        "run": {"steps": 40, "heartbeat": {"timeout": 30}},
        "environment": {"LEARNING_RATE": 0.004},
        "links": {"kind": "uniform", "latency": 5},
        "arms": [{"name": "local", "run": {"averaging": {"algorithm": "local-sgd", "every": 5}}}],
    }
    Path("own.yaml").write_text(json.dumps(experiment | changes))
    return murmur("experiment", "own.yaml", "--directory", "my results")


def test_an_unchanged_script_runs_with_the_settings_of_its_arm():
    page = (Path(__file__).parents[2] / "docs/guides/own-rule.md").read_text(encoding="utf-8")
    Path("rule.mjs").write_text(page.split("```js\n")[1].split("```")[0])
    # With this gain, the manual's rule is local SGD.
    arms = [{"name": "local", "run": {"averaging": {"module": "rule.mjs", "every": 5, "options": {"gain": 1}}}}]
    result = run(arms=arms, measure="accuracy", links={"kind": "relative", "stepsToSendInt8Model": 5, "stepMs": 30})
    assert result.returncode == 0, result.stderr
    (cell,) = json.loads(Path("my results/cells.json").read_text())
    last = cell["samples"][-1]
    assert (last["steps"], last["tokens"]) == (40, 2 * 40 * 32)
    assert last["lossMean"] == last["lossOfWorstPeer"] < 0.7  # each site has half of the classes
    assert last["bytes"] > 2 * 8 * 4 * 6918  # two sites, eight rounds of float32
    assert last["time"] > 8 * 4 * 5 * 0.03  # which the links alone need, however fast this machine is
    assert cell["samples"][0]["metrics"]["accuracy"] < 0.7 < last["metrics"]["accuracy"]
    (site,) = Path("my results").glob("runs/*/site-1")
    assert events(site, "step")[0]["learningRate"] == 0.004
    assert "Loss against steps" in Path("my results/report.html").read_text()


def test_a_script_gets_a_straggler_and_churn():
    compute = {"base": 200, "speeds": {"1": 0.5}, "spread": 0, "stragglers": {"probability": 0}}
    churn = {"up": 1, "down": 0.1, "share": 0, "firstDeath": 2}
    result = run(compute=compute, churn=churn, arms=[{"name": "local"}], measure="accuracy of the worst site")
    assert result.returncode == 0, result.stderr
    (cell,) = json.loads(Path("my results/cells.json").read_text())
    assert cell["status"] == "finished", cell["reason"]
    (slow,) = Path("my results").glob("runs/*/site-1")
    assert min(step["stepMs"] for step in events(slow, "step")) > 399
    assert len(events(slow, "peer")) == 2  # one from each process
    tokens = [sample["tokens"] for sample in cell["samples"]]
    assert tokens == sorted(tokens)


UNSEEDED = """
import os, torch, murmur_mesh
site = int(os.environ["MURMUR_SITE"])
model = torch.nn.Linear(4, 1, bias=False)
optimizer = torch.optim.SGD(model.parameters(), 0.1)
loss = lambda: ((model.weight - site) ** 2).mean()
with murmur_mesh.start(model, optimizer, evaluate=lambda: loss().item(), total_steps=3, examples=5 + site) as swarm:
    with open("starts.txt", "a") as file:
        print(model.weight.tolist(), file=file)
    for _ in swarm.batches(range(3)):
        optimizer.zero_grad()
        loss().backward()
        optimizer.step()
        swarm.step(loss())
"""


def test_all_arms_and_sites_start_alike_and_an_arm_without_a_common_model_is_not_ranked():
    Path("unseeded.py").write_text(UNSEEDED)
    arms = [
        {"name": "local", "run": {"averaging": {"algorithm": "local-sgd", "every": 2}}},
        {"name": "apart", "run": {"averaging": {"algorithm": "none"}}},
    ]
    command = shlex.join([PYTHON, "unseeded.py"])
    result = run(arms=arms, command=command, run={"steps": 3, "heartbeat": {"timeout": 30}})
    assert result.returncode == 0, result.stderr
    starts = Path("starts.txt").read_text().splitlines()
    assert starts == 4 * starts[:1]
    assert "ended with different models: apart" in result.stdout
    local, apart = json.loads(Path("my results/cells.json").read_text())
    assert local["start"] == apart["start"]
    assert [site["examples"] for site in local["data"]["sites"]] == [5, 6]
    assert local["beforeFinalMean"]["lossMean"] < local["samples"][-1]["lossMean"]
    for cell in Path("my results").glob("runs/*"):
        assert events(cell / "site-0", "step")[0]["by"] < events(cell / "site-1", "step")[0]["by"]
    assert PYTHON not in Path("my results/report.html").read_text()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"command": "echo no such module >&2; exit 3"}, "site-0 ended with exit code 3: no such module"),
        ({"links": {"kind": "relative", "stepsToSendInt8Model": 5}}, "links.stepMs"),
        ({"command": "true"}, "without calling murmur_mesh.start"),
        ({"command": "sleep 1000", "timeLimit": 0.1}, "time limit"),
        ({"run": {"steps": 5, "batch": 3}}, "got batch: your own loop decides"),
    ],
)
def test_a_failure_is_named(changes, message):
    result = run(**changes)
    assert result.returncode != 0
    assert message in result.stderr
