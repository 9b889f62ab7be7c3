"""The table and the figure of compare.py."""

from dataclasses import dataclass
from pathlib import Path
from statistics import mean

from arms import Arm, yardstick
from tasks import TASKS

Curve = list[dict[str, float]]
LINKS = {"slow": "R = 50", "fast": "1 Gb/s", "none": "none"}
PANELS = {
    "digits": ("Disjoint data: MNIST digits", "Test accuracy", (0.3, 1.0)),
    "text": ("Shared corpus: Moby-Dick", "Test loss, nats per byte", (1.8, 3.0)),
}


@dataclass(frozen=True)
class Result:
    rate: float
    curves: list[Curve]  # one for each seed


def time_ratio(task: str, curve: Curve, own: Curve) -> float:
    """An arm's time over murmur's, to the worse of their two final scores. Both reach that."""
    better = TASKS[task].better
    ends = curve[-1]["score"], own[-1]["score"]
    goal = ends[1] if better(ends) == ends[0] else ends[0]
    theirs, ours = (
        next(point["seconds"] for point in each if better(point["score"], goal) == point["score"])
        for each in (curve, own)
    )
    return theirs / ours


def table(results: dict[Arm, Result]) -> str:
    """Means over the seeds, with ranges."""

    def spread(values: list[float], digits: int) -> str:
        return f"{mean(values):.{digits}f} ({min(values):.{digits}f} to {max(values):.{digits}f})"

    rows = [["Task", "Link", "System", "Rate", "Score", "Steps", "Seconds", "MB", "Time to the same score"]]
    rows.append(["---"] * len(rows[0]))
    for arm in sorted(results, key=lambda arm: (arm.task, list(LINKS).index(arm.link))):
        curves, own = results[arm].curves, results[yardstick(arm)].curves
        rows.append(
            [
                *(arm.task, LINKS[arm.link], arm.name, f"{results[arm].rate:.2g}"),
                spread([curve[-1]["score"] for curve in curves], 3),
                *(f"{mean(curve[-1][key] for curve in curves):,.0f}" for key in ("step", "seconds", "MB")),
                spread([time_ratio(arm.task, *pair) for pair in zip(curves, own, strict=True)], 1),
            ]
        )
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def draw(results: dict[Arm, Result], path: Path) -> None:
    """Each seed's curve on the slow link, beside the arms that need no link."""
    from matplotlib import rcParams
    from matplotlib.figure import Figure

    rcParams.update({"svg.fonttype": "none", "axes.spines.top": False, "axes.spines.right": False})
    figure = Figure(figsize=(10, 4), layout="constrained")
    figure.suptitle("Three sites on slow links (R = 50), three seeds", fontweight="bold")
    for axes, (task, (title, label, limits)) in zip(figure.subplots(1, len(PANELS)), PANELS.items(), strict=True):
        axes.set(title=title, xlabel="Seconds", ylabel=label, ylim=limits)
        shown = [arm for arm in results if arm.task == task and arm.link != "fast"]
        for number, arm in enumerate(shown):
            for seed, curve in enumerate(results[arm].curves):
                axes.plot(
                    [point["seconds"] for point in curve],
                    [point["score"] for point in curve],
                    color=f"C{number}",
                    linestyle="--" if arm.link == "none" else "-",
                    linewidth=1.2,
                    marker="o",
                    markersize=4,
                    markevery=[-1],
                    label=None if seed else arm.name,
                )
        axes.legend(loc="lower right", frameon=False, ncols=1 + len(shown) // 5)
    figure.savefig(path, metadata={"Date": None})
