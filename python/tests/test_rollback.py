import pytest
import torch
from support import LOCAL, PATIENT, events, murmur, together, until

import murmur_mesh

X = torch.randn(256, 8, generator=torch.Generator().manual_seed(0))
Y = X.sum(1, keepdim=True)


def loss_of(model):
    return (model(X) - Y).square().mean()


class Site:
    def __init__(self, name, enter, *arguments, **options):
        self.model = torch.nn.Linear(8, 1)
        self.optimizer = torch.optim.SGD(self.model.parameters(), 0.01)
        options |= {
            "name": name,
            "directory": name,
            "total_steps": 100_000,
            "evaluate": lambda: loss_of(self.model).item(),
        }
        self.swarm = enter(self.model, self.optimizer, *arguments, **LOCAL, **options)

    def train(self, steps, target=Y, rate=0.01):
        self.optimizer.param_groups[0]["lr"] = rate
        for _ in range(steps):
            (self.model(X) - target).square().mean().backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            self.swarm.step(loss_of(self.model).item())


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("algorithm", ["sparse", "pairwise"])
def test_one_order_returns_all_sites_from_a_spike_to_the_best_model(algorithm):
    settings = PATIENT | {"averaging.algorithm": algorithm, "averaging.every": 5, "evaluation.every": 20}
    a = Site("a", murmur_mesh.start, settings=settings)
    b = Site("b", murmur_mesh.join, a.swarm.invitation)
    assert "--to" in murmur("rollback", "a").stderr
    together(lambda site: site.train(250), [a, b])
    together(lambda site: site.train(150, target=-Y), [a, b])
    assert loss_of(b.model) > 10
    until(lambda: "loss-spike" in [event["reason"] for event in events("a", "warning")])
    assert "Loss spike" in murmur("status", "a").stdout

    b.swarm.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    assert "lacks the key" in murmur("rollback", "b").stderr
    assert murmur("rollback", "a").returncode == 0
    b = Site("b", murmur_mesh.join, a.swarm.invitation)

    def idle(site):
        """Learns nothing, so only the rollback can mend the model."""
        with site.swarm:
            site.train(100, rate=0)
            if site is a:
                murmur("stop", "a")
            site.train(100_000, rate=0)

    together(idle, [a, b])
    assert loss_of(a.model) == loss_of(b.model) < 1
    assert a.swarm.result.remedy is None
    assert {event["kind"] for event in events("b", "incident")} == {"spike", "restart", "rollback"}
    assert "has ended" in murmur("rollback", "a").stderr
    for folder, is_good in ("best", True), ("own-model", False):
        murmur_mesh.load(a.model, f"a/{folder}")
        assert (loss_of(a.model) < 1) == is_good
