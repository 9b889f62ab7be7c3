import pickle
import sys

import pytest
import torch
from support import LOCAL, network

import murmur_mesh

QUESTION = "The run began with --secure. Go on? If so,"


@pytest.mark.parametrize(
    ("flag", "argument"),
    [
        ("--migrate", "migrate=True"),
        ("--no-final-mean", "final_mean=False"),
        ("--wait-timeout 1m", "wait_timeout='1m'"),
        ("--round 2; if not, add --directory runs/x", "settings={'round': 2}; if not, pass directory='runs/x'"),
        ("--set shards=2", "settings={'shards': 2}"),
    ],
)
def test_a_question_names_the_argument_that_says_yes(monkeypatch, flag, argument):
    peer = f"print('murmur: {QUESTION} add {flag}'); raise SystemExit(38)"
    monkeypatch.setattr("murmur_mesh._bridge.peer_process.murmur_command", lambda: [sys.executable, "-c", peer])
    with pytest.raises(murmur_mesh.AnswerNeeded) as raised:
        murmur_mesh.start(network(), None)
    shared = pickle.loads(pickle.dumps(raised.value))  # as other ranks get it
    assert (str(shared), shared.exit_code) == (f"{QUESTION} pass {argument}", 38)


def test_the_peer_accepts_migrate():
    model = network()
    with murmur_mesh.start(model, torch.optim.SGD(model.parameters()), migrate=True, **LOCAL) as swarm:
        assert "--migrate" in swarm._connection.session.peer.process.args
