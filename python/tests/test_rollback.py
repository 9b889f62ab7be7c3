import json

import pytest
import torch
import torch.distributed as dist
from support import LOCAL, PATIENT, events, murmur, together, until
from test_sharding import build, run_ranks, train_step, weights

import murmur_mesh
from murmur_mesh._bridge.membership import Session
from murmur_mesh._swarm.turns import Turns

X = torch.randn(256, 8, generator=torch.Generator().manual_seed(0))
Y = X.sum(1, keepdim=True)


def loss_of(model):
    return (model(X) - Y).square().mean()


class Mistakes:
    """Declared state: counts the steps on wrong targets, as the model's local buffer does."""

    count = 0

    def state_dict(self):
        return {"count": self.count}

    def load_state_dict(self, state):
        self.count = state["count"]


class Site:
    def __init__(self, name, enter, *arguments, **options):
        self.model = torch.nn.Linear(8, 1)
        self.model.register_buffer("mistakes", torch.zeros(()))
        self.declared = Mistakes()
        self.optimizer = torch.optim.SGD(self.model.parameters(), 0.01)
        options |= {
            "name": name,
            "directory": name,
            "local": ["mistakes"],
            "state": {"mistakes": self.declared},
            "total_steps": 100_000,
            "evaluate": lambda: loss_of(self.model).item(),
        }
        self.swarm = enter(self.model, self.optimizer, *arguments, **LOCAL, **options)

    def mistakes(self):
        assert self.model.mistakes == self.declared.count
        return self.declared.count

    def keeps_good_model(self):
        kept = json.loads((self.swarm.directory / "baseline.json").read_text()).get("kept")
        return kept is not None and kept["loss"] < 0.5

    def exchanges(self):
        return sum(event["outcome"] == "ok" for event in events(self.swarm.directory, "exchange"))

    def train(self, steps, target=Y, rate=0.01):
        self.optimizer.param_groups[0]["lr"] = rate
        for _ in range(steps):
            (self.model(X) - target).square().mean().backward()
            self.optimizer.step()
            self.optimizer.zero_grad()
            self.model.mistakes += target is not Y
            self.declared.count += target is not Y
            self.swarm.step(loss_of(self.model).item())


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("algorithm", ["sparse", "pairwise"])
def test_one_order_returns_all_sites_to_the_best_model_with_their_own_state_and_can_be_undone(algorithm):
    settings = PATIENT | {"averaging.algorithm": algorithm, "averaging.every": 5, "evaluation.every": 20}
    a = Site("a", murmur_mesh.start, settings=settings)
    b = Site("b", murmur_mesh.join, a.swarm.invitation)
    assert "--to" in murmur("rollback", "a").stderr
    together(lambda site: site.train(250), [a, b])

    def has_good_model():
        together(lambda site: site.train(1), [a, b])
        return a.keeps_good_model() and b.keeps_good_model()

    # The peers average and score in the background, so on a busy machine their best model is still an early one.
    until(has_good_model)
    together(lambda site: site.train(50, target=-Y), [a, b])
    exchanged = {site: site.exchanges() for site in (a, b)}

    def has_shared_mistakes():
        """The first further exchange may have begun before the mistakes."""
        together(lambda site: site.train(1, rate=0), [a, b])
        return all(site.exchanges() >= before + 2 for site, before in exchanged.items())

    # Until then the common model is still good, and each new score of it would keep a state with more mistakes.
    until(has_shared_mistakes)
    together(lambda site: site.train(100, target=-Y), [a, b])
    assert loss_of(b.model) > 10
    until(lambda: "loss-spike" in [event["reason"] for event in events("a", "warning")])
    assert "Loss spike" in murmur("status", "a").stdout

    b.swarm.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    assert "lacks the key" in murmur("rollback", "b").stderr
    assert murmur("rollback", "a").returncode == 0
    b = Site("b", murmur_mesh.join, a.swarm.invitation)

    seen = {a: [], b: []}

    def idle(site):
        """Learns nothing, so only a rollback changes the model."""
        with site.swarm:
            for count, order in enumerate([["rollback", "a", "--to", "a/own-model"], ["rollback", "a"], ["stop", "a"]]):
                waited = 0
                while min(map(len, seen.values())) <= count:
                    assert site.swarm.steps < 5000
                    kinds = [event["kind"] for event in events(site.swarm.directory, "incident")]
                    site.train(10, rate=0)
                    waited += 10
                    if kinds.count("rollback") > len(seen[site]):
                        seen[site].append((loss_of(site.model).item() < 1, site.mistakes()))
                if order[0] == "stop":
                    # A site that took the last rollback late is named as missing, unless it is back for as long.
                    site.train(300 + waited, rate=0)
                if site is a:
                    assert murmur(*order).returncode == 0
            site.train(100_000, rate=0)

    together(idle, [a, b])
    for best, undone, again in seen.values():
        assert best[0]
        assert best[1] < 100  # a site may have scored the last good model some steps late
        assert (undone, again) == ((False, 150), best)
    assert loss_of(a.model) == loss_of(b.model) < 1
    assert a.swarm.result.remedy is None
    assert {event["kind"] for event in events("b", "incident")} == {"spike", "restart", "rollback"}
    assert "has ended" in murmur("rollback", "a").stderr
    for folder, is_good in ("best", True), ("own-model", False):
        murmur_mesh.load(a.model, f"a/{folder}", state={"mistakes": a.declared})
        assert a.mistakes() == (seen[a][0][1] if is_good else 150)
        assert (loss_of(a.model) < 1) == is_good


def order_rollback(swarm):
    """Returns when the peer has written to this rank."""
    assert murmur("rollback", "site").returncode == 0
    until(lambda: swarm._training.parameters._pending)


def order_after_leader_decides(swarm, patch):
    once = [order_rollback]

    def may_continue(session, decide=Session.may_continue):
        if (goes_on := decide(session)) and once:
            once.pop()(swarm)
        return goes_on

    patch.setattr(Session, "may_continue", may_continue)


def order_before_other_rank_commits(swarm, patch):
    def spread(turns, turn, commit=Turns._spread):
        if turn.is_last and dist.get_rank() == 1:
            patch.undo()
            order_rollback(swarm)
        commit(turns, turn)

    patch.setattr(Turns, "_spread", spread)


def order_between_steps(*_):
    if dist.get_rank() == 0:
        assert murmur("rollback", "site").returncode == 0


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("order", [order_between_steps, order_after_leader_decides, order_before_other_rank_commits])
def test_sharded_ranks_of_an_unpaced_loop_return_to_exactly_what_they_scored(order):
    def rank():
        model, optimizer = build("fsdp")
        scored = []

        def evaluate():
            """Falls once and then rises, so the first trained candidate stays the best."""
            scored.append(weights(model))
            return len(scored) if len(scored) > 1 else 10

        options = {"directory": "site", "local": "1.weight", "evaluate": evaluate, **LOCAL}
        with murmur_mesh.start(model, optimizer, settings={"evaluation.every": 10}, **options) as swarm:
            while len(scored) < 6:
                swarm.step(train_step(model, optimizer))
            order(swarm, pytest.MonkeyPatch())
            before = 0
            while before < swarm.steps < 2000:
                before = swarm.steps
                swarm.step(train_step(model, optimizer))
            assert any(weights(model).equal(each) for each in scored[1:4])

    run_ranks(rank)
