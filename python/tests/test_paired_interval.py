import pytest
import torch

from murmur_mesh._swarm.paired_interval import paired_interval


@pytest.mark.parametrize(
    ("wins", "losses", "count", "expected"),
    [(1, 7, 21, (-0.517, -0.026)), (0, 0, 12, (-0.242, 0.242)), (12, 0, 12, (0.515, 1))],
)
def test_right_and_wrong_answers_get_a_score_interval(wins, losses, count, expected):
    ours, theirs = torch.zeros(2, count, dtype=torch.float64)
    ours[:wins] = 1
    theirs[wins : wins + losses] = 1
    assert paired_interval(ours, theirs) == pytest.approx(expected, abs=1e-3)


def test_other_scores_get_the_normal_interval():
    assert paired_interval(torch.tensor([1.0, 3.0]), torch.zeros(2)) == pytest.approx((0.04, 3.96), abs=1e-3)
