"""The epsilon of privacy ledgers, by Opacus's accountants."""

import json
import sys
from typing import Any

from opacus.accountants import PRVAccountant, RDPAccountant


def epsilons(spent: list[dict[str, Any]], delta: float) -> dict[str, float]:
    rdp, prv = RDPAccountant(), PRVAccountant()
    rdp.history = prv.history = [(each["noise"], each["rate"], each["steps"]) for each in spent]
    return {"rdp": rdp.get_epsilon(delta, alphas=list(range(2, 129))), "prv": prv.get_epsilon(delta)}


if __name__ == "__main__":
    json.dump([epsilons(**ledger) for ledger in json.load(sys.stdin)], sys.stdout)
