"""The table's rows. The averaging rule's constants may be chosen on TUNING, and never on HELD_OUT."""

from dataclasses import dataclass, field
from functools import partial
from typing import Literal

from image_problems import cnn, mirrored, mlp, resnet
from recipe import Recipe, sgd, two_rates
from text_problems import decoder, encoder, gpt


@dataclass(frozen=True)
class Swarm:
    ratio: float
    """R: the steps that a site's link needs to send one byte a trained parameter."""
    step_seconds: float
    """The device time, to which a step is padded."""
    settings: dict[str, object] = field(default_factory=lambda: {"averaging.algorithm": "sparse"})


@dataclass(frozen=True)
class Row:
    recipe: Recipe
    swarm: Swarm
    rates: list[float]
    """Of several, all arms use the one at which pooled training has the best validation score."""
    metric: Literal["accuracy", "loss"] = "accuracy"


TUNING = {
    "encoder-full": Row(
        Recipe(partial(encoder), sites=4, data="disjoint", steps=200, batch=8),
        Swarm(ratio=20, step_seconds=0.4),
        rates=[5e-4],
    ),
    "encoder-lora": Row(
        Recipe(partial(encoder, rank=8), sites=4, data="disjoint", steps=200, batch=8),
        Swarm(ratio=0.02, step_seconds=0.3, settings={}),
        rates=[3e-3],
    ),
    "gpt-fast": Row(
        Recipe(partial(gpt), sites=2, data="alike", steps=300, batch=4),
        Swarm(ratio=0.2, step_seconds=0.2),
        rates=[1.5e-3, 3e-3, 6e-3],
        metric="loss",
    ),
    "digits-ten": Row(
        Recipe(partial(mlp, width=1024), sites=10, data="disjoint", steps=80, batch=16),
        Swarm(ratio=5, step_seconds=1.0),
        rates=[2e-3],
    ),
    "sgd-decay": Row(
        Recipe(partial(mlp, width=512), sites=5, data="alike", steps=200, batch=32, optimizer=sgd),
        Swarm(ratio=50, step_seconds=0.2),
        rates=[0.1],
    ),
    "short": Row(
        Recipe(partial(mirrored, width=1280), sites=2, data="alike", steps=40, batch=128),
        Swarm(ratio=280, step_seconds=0.33),
        rates=[2e-5],
        metric="loss",
    ),
}
HELD_OUT = {
    "causal-lora": Row(
        Recipe(partial(decoder, rank=16), sites=4, data="disjoint", steps=60, batch=2),
        Swarm(ratio=5, step_seconds=0.8),
        rates=[1.5e-3, 6e-3, 2.4e-2],
        metric="loss",
    ),
    "resnet": Row(
        Recipe(partial(resnet), sites=2, data="alike", steps=40, batch=16),
        Swarm(ratio=50, step_seconds=1.5),
        rates=[1e-3],
    ),
    "two-rates": Row(
        Recipe(partial(mirrored, width=512), sites=3, data="disjoint", steps=100, batch=16, optimizer=two_rates),
        Swarm(ratio=20, step_seconds=0.4),
        rates=[1e-3],
    ),
    "gpt-long": Row(
        Recipe(partial(gpt), sites=3, data="alike", steps=600, batch=2),
        Swarm(ratio=50, step_seconds=0.2),
        rates=[1.5e-3, 3e-3, 6e-3],
        metric="loss",
    ),
    "encoder-short": Row(
        Recipe(partial(encoder), sites=3, data="alike", steps=30, batch=16),
        Swarm(ratio=0.2, step_seconds=1.2),
        rates=[4e-3, 8e-3, 1.6e-2],
    ),
    "cnn-six": Row(
        Recipe(partial(cnn), sites=6, data="disjoint", steps=80, batch=8, optimizer=sgd),
        Swarm(ratio=0.02, step_seconds=0.5),
        rates=[0.06, 0.2, 0.6],
    ),
}
ODD_SITE = {
    "encoder-odd": Row(
        Recipe(partial(encoder, rank=8), sites=4, data="odd", steps=200, batch=8),
        Swarm(ratio=17, step_seconds=0.3),
        rates=[3e-3],
    ),
}
ROWS = TUNING | HELD_OUT | ODD_SITE
