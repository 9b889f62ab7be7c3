from pathlib import Path

import pytest
import torch
from support import NETWORK, PATIENT, murmur, together

import murmur_mesh

X = torch.randn(200, 4, generator=torch.Generator().manual_seed(0))
KILOGRAMS = 75 + 5 * X.sum(1, keepdim=True)


def build():
    return torch.nn.Linear(4, 1)


def train(model, steps, unit=1, swarm=None):
    optimizer = torch.optim.SGD(model.parameters(), 0.05)
    for _ in range(steps):
        (loss := (model(X[:100]) - unit * KILOGRAMS[:100]).square().mean()).backward()
        optimizer.step()
        optimizer.zero_grad()
        if swarm:
            swarm.step(loss)
    if swarm:
        swarm.close()


def errors(model):
    return (model(X[100:]) - KILOGRAMS[100:]).square()


def test_the_report_reveals_a_partner_that_records_pounds():
    models, options = [build(), build()], {"total_steps": 60, "wait_for": 2, **NETWORK}
    settings = PATIENT | {"averaging.algorithm": "local-sgd"}
    a = murmur_mesh.start(models[0], None, directory="a", settings=settings, **options)
    b = murmur_mesh.join(models[1], None, a.invitation, directory="b", share_loss=False, **options)
    with pytest.raises(murmur_mesh.MurmurError, match="finished run"):
        murmur_mesh.compare(build, train, errors, "a", 60)
    together(lambda site: train(*site), [(models[0], 60, 1, a), (models[1], 60, 2.2, b)])
    assert 'joining paid. To find out: murmur_mesh.compare(build, train, scores, "a"' in murmur("report", "a").stdout

    with pytest.raises(murmur_mesh.MurmurError, match="one score for each"):
        murmur_mesh.compare(build, train, lambda model: errors(model).mean(), "a", 60)
    assert "lower_is_better" in murmur_mesh.compare(build, train, errors, "a", 60).advice
    for site in "ab":
        found = murmur_mesh.compare(build, train, errors, site, 60, lower_is_better=True)
        assert found.scores["alone"] < 1 < 1000 < found.scores["together"] < found.scores["base"]
        assert found.recommended == "alone"
        murmur("report", site, "--html", page := Path(f"{site}.html"))
        assert ("labels and units" in page.read_text()) == (site == "a")
    text = murmur("report", "b").stdout
    assert found.advice in text
    assert "Not compared" not in text
