"""Formats results as a table. A cell is the mean of the seeds; a score also has their standard deviation."""

import numpy as np
from comparison import ARMS
from results import Result
from rows import HELD_OUT, ROWS, TUNING

OVERLOADED = 1.1  # steps that overrun their device time make the link seem faster than R says
COLUMNS = [
    *("Row", "Set", "Sites", "Steps", "R", "Rate"),
    *(arm.title() for arm in ARMS),
    *("Loop / device", "Ending", "MB", "One hash", "Warnings"),
]
HEADER = f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|"


def line(name: str, seeds: list[dict[str, Result]], failures: list[str]) -> str:
    row = ROWS[name]
    cells = {
        "Row": name,
        "Set": "tuning" if name in TUNING else "held out" if name in HELD_OUT else "",
        "Sites": f"{row.recipe.sites} {row.recipe.data}",
        "Steps": str(row.recipe.steps),
        "R": str(row.swarm.ratio),
    }
    arms = {arm: [seed[arm] for seed in seeds] for arm in seeds[0]} if seeds else {}
    for arm, results in arms.items():
        cells["Rate"] = f"{results[0]['rate']}{' (best)' if len(row.rates) > 1 else ''}"
        cells[arm.title()] = score([result[row.metric] for result in results], row.metric)
    if swarms := arms.get("swarm", []):
        loop, ending, megabytes = (np.mean([each[key] for each in swarms]) for key in ("loop", "ending", "MB"))
        cells |= {"Loop / device": f"{loop:.2f}", "Ending": f"{ending:.0f} s", "MB": f"{megabytes:.1f}"}
        if (device := max(each["device"] for each in swarms)) > OVERLOADED:
            cells["Loop / device"] += f" (overload {device:.2f})"
        cells["One hash"] = "yes" if all(each["one_hash"] for each in swarms) else "**no**"
    reasons = sorted({reason for each in swarms for reason in each["warnings"]})
    cells["Warnings"] = ", ".join(reasons + failures).replace("\n", " ").replace("|", r"\|")
    return f"| {' | '.join(cells.get(column, '') for column in COLUMNS)} |"


def score(values: list[float], metric: str) -> str:
    form = ".1%" if metric == "accuracy" else ".3f"
    return f"{np.mean(values):{form}}" + (f" ± {np.std(values, ddof=1):{form}}" if len(values) > 1 else "")
