import pytest
from support import LOCAL, NETWORK, PATIENT, network, together, train_step
from torch.optim import SGD

import murmur_mesh
from murmur_mesh import MurmurError, MurmurWarning


def test_a_run_fails_if_its_local_tensors_cannot_be_saved_at_the_end():
    swarm = murmur_mesh.start(network(), None, local="3", **LOCAL)
    swarm.step(1.0)
    (swarm.directory / "local.pt.tmp").mkdir()
    with pytest.warns(MurmurWarning, match="could not be saved"), pytest.raises(MurmurError, match="lacks") as caught:
        swarm.close()
    assert caught.value.exit_code == 31


@pytest.mark.cold
def test_a_loop_that_goes_far_beyond_its_steps_is_ended():
    models = network(), network()
    optimizers = [SGD(model.parameters(), lr=0.01) for model in models]
    # Up to a third of the first loop's steps follow the other's last one, which may rightly count that site as missing.
    options = {"total_steps": 20, "allow_missing": True, **NETWORK}
    a = murmur_mesh.start(models[0], optimizers[0], settings=PATIENT, directory="a", **options)
    b = murmur_mesh.join(models[1], optimizers[1], a.invitation, directory="b", **options)

    def train(site):
        with (a, b)[site] as swarm:
            for _ in range((200, 20)[site]):
                swarm.step(train_step(models[site], optimizers[site]))

    with pytest.warns(MurmurWarning) as warned:
        together(train, [0, 1])
    assert 20 < a.steps <= 31
    assert a.result.model == b.result.model
    assert any("after the end of the run" in str(each.message) for each in warned)
