"""The keywords of `start` and `join`."""

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TypedDict

from .._base.errors import MurmurError
from .._tensors.entry import Role
from .declared import Stateful
from .evaluation import Evaluation


class Options(TypedDict, total=False):
    """Keyword arguments of `start` and `join`. `murmur bridge --help` explains those without a description."""

    directory: str | os.PathLike[str] | None
    """Holds identity, records and checkpoints; the same one resumes.

    Default: that of this script's unfinished run, or else a new one below runs/.
    """
    resume: bool
    """Without `directory`: False always begins a new run, and True resumes even after the script has been edited."""
    evaluate: Callable[[], Evaluation] | None
    """Returns the validation loss, or {"loss": ..., "count": ..., "accuracy": ...} with metrics of your choice.

    They go into the run's report, and the loss protects against a poisoned final mean. The callbacks use their
    trainer's validation, unless this is None.
    """
    total_steps: int | None
    """Optimizer steps of the whole loop. With it, sites keep pace with each other and share optimizer moments.

    `swarm.batches` goes on to the largest site's number. A far shorter loop that cannot do so gets `AnswerNeeded`.
    """
    own_steps: bool
    """True makes exactly `total_steps`, however many the other sites make."""
    examples: int | None
    """This site's training examples, for a run that weighs sites by them."""
    skip_steps: bool
    """True lets a late site skip what is over. Its loop must use `swarm.batches`, or start at `swarm.steps`."""
    step: int | None
    """For a loop that has restored a checkpoint of its own: the peer's checkpoint is then not loaded."""
    state: Mapping[str, Stateful] | None
    """Objects with a `state_dict`, such as an EMA or a scheduler, to save and restore with the model at this site."""
    local: str | Sequence[str]
    """Patterns such as "head.*": these tensors never leave the site, and are saved in `directory`.

    A setting or a tensor in a plain attribute that is named here may differ between sites.
    """
    roles: Mapping[str, Role]
    """Patterns of tensors that are "trained", "statistic", "constant" or "local", where the default is wrong."""
    labels: Iterable[object] | None
    """What the outputs mean, in order; a site with others is refused.

    Default: the config's `id2label`, and the `classes` of the loader's data set.
    """
    features: Iterable[object] | None
    """The same for the inputs, such as a table's columns."""
    tokenizer: object | None
    """A tokenizer or processor, a dictionary from tokens to ids, or a list of tokens; a site with others is refused.

    The callbacks find it themselves, unless this is None.
    """
    secure: bool
    """`start` makes a run with secure aggregation, and `join` refuses one without it. It takes four sites."""
    share_loss: bool
    """False keeps losses from the peer, and so from partners and records. Default: True, except under Opacus.

    False also turns `evaluate` off, unless `share_metrics` is True.
    """
    share_metrics: bool | Sequence[str]
    """False keeps losses and metrics from other sites, but records and reports them here.

    Under Opacus, True shares the results of `evaluate`, and never the training loss. A list counts as True, and names
    further metrics that a callback may send beside the criterion and the well-known ones.
    """
    rule: str | os.PathLike[str] | None
    """Your copy of the file that the run's `averaging.module` names."""
    accept_exposure: bool
    """True lets `join` take part although the run is public, so that anyone gets this site's updates."""
    share_settings: bool
    """True lets `start` send the run's settings although they hold personal details."""
    migrate: bool
    """True goes on with a stored run that cannot train exactly as it began. `AnswerNeeded` says when, and why."""
    tensorboard: str | os.PathLike[str] | None
    quiet: bool
    """Prints only warnings."""
    name: str
    wait_for: int
    """The number of sites, this one included, that must be there before training. Default: 2 for a founder."""
    wait_for_links: bool
    """True lets `start` go on although slow links make the run very long. `AnswerNeeded` says how long."""
    allow_missing: bool
    """True ends without `SiteMissing` when a site has been lost."""
    wait_timeout: str
    min_sites: int
    trial: bool
    start_over: bool
    """True begins a round from the script's own model, with the same directory, key and sites."""
    keep_rounds: int
    health: str | int
    linger: float
    final_mean: bool
    moments: str
    listen: str | Sequence[str] | None
    announce: str | Sequence[str] | None
    bootstrap: str | Sequence[str] | None
    mdns: bool
    relay: bool
    region: str
    dashboard: bool | int
    dashboard_host: str


def take_plan(options: Options) -> dict[str, int]:
    plan: dict[str, int] = {"skips": bool(options.pop("skip_steps", False))}
    for name, count in ("total_steps", options.pop("total_steps", None)), ("examples", options.pop("examples", None)):
        if count is None:
            continue
        if not hasattr(count, "__float__") or not 1 <= count < 2**53 or count != int(count):
            raise MurmurError(f"Expected {name} to be a whole number of at least 1, got {count!r}")
        plan[name.removeprefix("total_")] = int(count)
    return plan
