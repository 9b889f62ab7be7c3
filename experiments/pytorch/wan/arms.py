"""The rows of compare.py's table: each system as its users would set it for the link."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from site_loop import Site, alone, fedavg, murmur, power_sgd, streaming_diloco
from tasks import SITES

STEPS = 400
ADAMW_RATE, SGD_RATE = 0.003, 0.1


@dataclass(frozen=True)
class Arm:
    task: str
    link: str  # "fast", "slow" or "none"
    name: str
    train: Callable[[Site], None]
    first_rate: float = ADAMW_RATE
    hosts: int = SITES
    steps: int = STEPS
    is_synchronous: bool = True  # then time does not change what it learns, and it is tuned without padding or link

    @property
    def is_murmur(self) -> bool:
        return self.name.startswith("murmur")


def arms_of(task: str) -> list[Arm]:
    """On the slow link, Flower and torchft run twice: in murmur's time, and with all that the time limit allows."""
    arm, served = partial(Arm, task), SITES + 1
    own = [
        arm("slow", "murmur, sparse", partial(murmur, algorithm="sparse"), is_synchronous=False),
        arm("fast", "murmur, pairwise", partial(murmur, algorithm="pairwise"), is_synchronous=False),
        arm("fast", "murmur, all-reduce", partial(murmur, algorithm="all-reduce")),
    ]
    if task == "digits":
        return [
            *own,
            # Its one upload and download leave time for a quarter of the steps.
            arm("slow", "Flower FedAvg, 1 round", partial(fedavg, rounds=1), SGD_RATE, served, STEPS // 4),
            arm("slow", "Flower FedAvg, 4 rounds", partial(fedavg, rounds=4), SGD_RATE, served),
            arm("fast", "Flower FedAvg, 100 rounds", partial(fedavg, rounds=100), SGD_RATE, served),
            arm("none", "pooled data", partial(alone, pooled=True), hosts=1),
        ]
    return [
        *own,
        arm("slow", "DDP, PowerSGD rank 1", partial(power_sgd, rank=1)),
        arm("fast", "DDP, PowerSGD rank 8", partial(power_sgd, rank=8)),
        # The link carries each fragment once, while training goes on.
        arm("slow", "torchft, once", partial(streaming_diloco, every=STEPS, delay=90, local_share=0.8), hosts=served),
        arm("slow", "torchft, every 80", partial(streaming_diloco, every=80, delay=5), hosts=served),
        arm("fast", "torchft, every 20", partial(streaming_diloco, every=20, delay=1), hosts=served),
        arm("none", "alone", alone, hosts=1),
        arm("none", "alone, twice the steps", alone, hosts=1, steps=2 * STEPS),
    ]


ARMS = [*arms_of("digits"), *arms_of("text")]


def yardstick(arm: Arm) -> Arm:
    """The murmur arm whose time limits this one. An arm that needs no link is compared with the slow link's."""
    link = "fast" if arm.link == "fast" else "slow"
    return next(each for each in ARMS if (each.task, each.link) == (arm.task, link))
