from support import events
from test_sites import Site, run


def test_sites_that_validate_on_their_own_classes_complete_every_round_and_take_the_mean():
    sites = [Site([0, 1, 2], 95), Site([3, 4, 5], 95)]
    results = run(sites, lambda site: {"evaluate": site.loss}, {"averaging.algorithm": "diloco", "averaging.every": 10})
    assert [result.shared_with for result in results] == [["b"], ["a"]]
    for site in sites:
        # The final mean alone would give them one model.
        rounds = {each["id"] for each in events(site.swarm.directory, "exchange") if each["outcome"] == "ok"}
        assert len(rounds) >= 9
        assert site.accuracy() > 0.7
