"""Sites that differ in classes, size and speed, judged by the model that each ends with."""

import time

import numpy as np
import pytest
import torch
from support import LOCAL, PATIENT, together
from torch import nn
from torch.nn.functional import cross_entropy

import murmur_mesh
from murmur_mesh._tensors.entry import Entry
from murmur_mesh._tensors.moments import Moments
from murmur_mesh._tensors.parameters import Parameters

CENTRES = 0.7 * torch.randn(6, 20, generator=torch.Generator().manual_seed(7))


def examples(count, classes):
    generator = torch.Generator().manual_seed(count)
    labels = torch.tensor(classes)[torch.randint(len(classes), (count,), generator=generator)]
    return CENTRES[labels] + torch.randn(count, 20, generator=generator), labels


class Site:
    def __init__(self, classes, steps, pause=0.0):
        torch.manual_seed(0)
        self.model = nn.Sequential(nn.Linear(20, 32), nn.ReLU(), nn.Linear(32, 6))
        self.optimizer = torch.optim.AdamW(self.model.parameters(), 0.01)
        self.inputs, self.labels = examples(16 * steps, classes)
        self.classes, self.steps, self.pause, self.swarm = classes, steps, pause, None

    def loss(self, rows=slice(None)):
        return cross_entropy(self.model(self.inputs[rows]), self.labels[rows])

    def train(self):
        schedule = torch.optim.lr_scheduler.LinearLR(self.optimizer, 1, 0.02, self.steps)
        for rows in torch.arange(len(self.labels)).split(16):
            self.optimizer.zero_grad()
            (loss := self.loss(rows)).backward()
            self.optimizer.step()
            schedule.step()
            time.sleep(self.pause)
            if self.swarm:
                self.swarm.step(loss)
        self.last = self.accuracy(self.classes)
        if self.swarm:
            self.swarm.close()

    def accuracy(self, classes=range(6)):
        inputs, labels = examples(3000, list(classes))
        return (self.model(inputs).argmax(1) == labels).float().mean().item()


def run(sites, options, settings=None):
    for name, site in zip("abc", sites, strict=False):
        own = {**LOCAL, "name": name, "wait_for": len(sites), **options(site)}
        if name == "a":
            site.swarm = murmur_mesh.start(site.model, site.optimizer, settings=PATIENT | (settings or {}), **own)
        else:
            site.swarm = murmur_mesh.join(site.model, site.optimizer, sites[0].swarm.invitation, **own)
    together(Site.train, sites)
    return [site.swarm.result for site in sites]


def test_unequal_sites_end_with_one_model_near_the_pooled_one():
    sites = [Site([0, 1], 400), Site([2, 3], 200, 0.02), Site([4, 5], 80, 0.2)]
    results = run(sites, lambda site: {"total_steps": site.steps, "examples": len(site.labels), "evaluate": site.loss})
    (pooled := Site(list(range(6)), 680)).train()
    assert min(site.accuracy() for site in sites) > pooled.accuracy() - 0.05
    assert len({result.model for result in results}) == 1
    assert (sorted(results[0].shared_with), results[0].missing, results[0].remedy) == (["b", "c"], {}, None)

    def train(model, steps):
        site = Site([4, 5], steps)
        site.model, site.optimizer = model, torch.optim.AdamW(model.parameters(), 0.01)
        site.train()

    inputs, labels = examples(500, list(range(6)))
    scores = lambda model: model(inputs).argmax(1) == labels  # noqa: E731
    found = murmur_mesh.compare(lambda: Site([0], 1).model, train, scores, sites[2].swarm.directory, 80)
    wins = [score - found.scores["alone"] > found.margins[name] for name, score in found.scores.items()]
    assert wins == [False, False, True, True]
    assert found.advice.startswith("Joining paid")


def test_sparse_sites_share_statistics_and_keep_local_tensors():
    sites = [Site([0, 1, 2], 200, 0.02), Site([3, 4, 5], 100, 0.04)]
    for site, mean in zip(sites, [1e6, 3e6], strict=True):
        site.model.register_buffer("running_mean", torch.zeros(2))
        site.model.register_buffer("own", torch.tensor([mean]))
        site.model.register_forward_hook(lambda model, _, output: (model.running_mean.copy_(model.own), output)[1])
        site.accuracy = lambda _: None  # a forward pass would change the statistic again
    options = {"local": "own", "roles": {"running_mean": "statistic"}}
    results = run(sites, lambda site: {"total_steps": site.steps, **options}, {"averaging.algorithm": "sparse"})
    assert [result.shared_with for result in results] == [["b"], ["a"]]
    assert [site.model.own.item() for site in sites] == [1e6, 3e6]
    assert sites[0].model.running_mean.tolist() == sites[1].model.running_mean.tolist()
    assert 1.2e6 < sites[0].model.running_mean[0] < 2.8e6
    assert all(map(torch.equal, *(site.model.parameters() for site in sites)))
    assert Site.accuracy(sites[0]) > 0.8


def test_a_large_model_averages_sparsely_by_default():
    with murmur_mesh.start(nn.Linear(4000, 2600), None, **LOCAL) as swarm:
        assert "algorithm: sparse" in (swarm.directory / "run.yaml").read_text()


def test_a_loop_without_a_plan_keeps_its_work_and_both_sites_are_told():
    sites = [Site([0, 1, 2], 60, 0.02), Site([3, 4, 5], 200, 0.08)]
    early, late = run(sites, lambda _: {"linger": 3})
    assert sites[0].accuracy([0, 1, 2]) > sites[0].last / 2
    assert (early.final_mean, early.not_shared_with, late.missing) == (False, ["b"], {"a": "stopped-early"})
    assert "total_steps=" in early.remedy
    assert "total_steps=" in late.remedy


@pytest.mark.parametrize("planned", [0, 1])
def test_a_site_with_a_plan_waits_for_one_without_that_it_has_not_averaged_with(planned):
    sites = [Site([0, 1, 2], 3, 1), Site([3, 4, 5], 3, 1)]
    sites[planned].pause = 0
    settings = {"averaging.every": 1000, "heartbeat.interval": 2}
    results = run(
        sites, lambda site: {"total_steps": None if site.pause else site.steps, "wait_timeout": "30s"}, settings
    )
    assert [result.shared_with for result in results] == [["b"], ["a"]]
    torch.testing.assert_close(sites[0].model.state_dict(), sites[1].model.state_dict())


def test_a_loop_finds_the_deadline_in_its_progress():
    with murmur_mesh.start(nn.Linear(2, 2), None, settings={"time": "1s"}, **LOCAL) as swarm:
        while swarm.progress < 1 and swarm.steps < 6000:
            time.sleep(0.01)
            swarm.step(1.0)
        assert swarm.progress == 1


@pytest.mark.parametrize("count", [0, 2.5, "7", float("nan")])
def test_a_plan_must_be_a_count(count):
    with pytest.raises(murmur_mesh.MurmurError, match="total_steps to be a whole number"):
        murmur_mesh.start(nn.Linear(2, 2), None, total_steps=count, **LOCAL)


def test_moments_are_bias_corrected_and_two_partners_within_a_step_both_count():
    weight = nn.Parameter(torch.zeros(2))
    optimizer = torch.optim.Adam([weight])
    moments = Moments(Parameters([Entry("weight", lambda: weight)]), lambda: [optimizer])
    weight.grad = torch.tensor([2.0, -4.0])
    optimizer.step()
    assert moments.read("first", 0, 2) == pytest.approx([2, -4])
    moments.mix("second", 0, np.float32([100, 0]), 0.5)
    moments.mix("second", 0, np.float32([0, 0]), 0.5)
    moments.commit()
    assert moments.read("second", 0, 2) == pytest.approx([26, 4])


def adam_of_bitsandbytes(weights):
    import bitsandbytes

    return bitsandbytes.optim.AdamW32bit(weights)


@pytest.mark.parametrize(
    ("make", "is_sparse", "before", "after"),
    [
        (torch.optim.Adagrad, True, [4, 0], [6, 4]),
        (torch.optim.SparseAdam, True, [4, 0], [6, 4]),
        (lambda weights: torch.optim.SGD(weights, momentum=0.9), True, [0, 0], [0, 0]),
        (adam_of_bitsandbytes, False, [4, 0], [6, 4]),
    ],
    ids=["Adagrad", "SparseAdam", "sparse momentum", "bitsandbytes"],
)
def test_second_moments_of_an_embedding_table(make, is_sparse, before, after):
    table = nn.Embedding(2, 1, sparse=is_sparse)
    optimizer = make([table.weight])
    moments = Moments(Parameters([Entry("weight", lambda: table.weight)]), lambda: [optimizer])
    table(torch.tensor([0, 0])).sum().backward()
    for _ in range(3):
        optimizer.step()
    assert moments.read("second", 0, 2) == pytest.approx(before, rel=1e-3)
    for moment in "first", "second":
        moments.mix(moment, 0, np.float32([8, 8]), 0.5)
    moments.commit()
    assert moments.read("second", 0, 2) == pytest.approx(after, rel=1e-3)
