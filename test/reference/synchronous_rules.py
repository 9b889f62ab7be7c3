"""Each synchronous rule in NumPy, for four sites that descend their own quadratics. Prints the largest deviation."""

import json
import sys

import numpy as np

given = json.load(sys.stdin)
rule, every = given["algorithm"], given["every"]
curvature, target, weights = (np.array(given[key]) for key in ("curvature", "target", "weights"))
path = np.array(given["paths"]).swapaxes(0, 1)  # before each step, and after the final mean
eye = np.eye(4)
mean = np.tile(weights / weights.sum(), (4, 1))
ring = (eye + np.roll(eye, 1, 0) + np.roll(eye, -1, 0)) / 3
pairs = [(eye + eye[np.arange(4) ^ bits]) / 2 for bits in (1, 2, 3)]

x = outer = public = path[0]
momentum, deviations = np.zeros_like(x), []
for step in range(1, len(path)):
    gradient = curvature * (x - target)
    x = x - 0.1 * (mean @ gradient if rule == "all-reduce" else gradient)
    match rule if step % every == 0 else None:
        case "local-sgd":
            x = mean @ x
        case "d-psgd":
            x = ring @ x
        case "moshpit":
            x = pairs[step // every % 2] @ x
        case "choco":
            change = x - public
            public = public + change * (abs(change) >= np.sort(abs(change))[:, [-given["kept"]]])
            x = x + 0.3 * (ring @ public - public)
        case "diloco":
            change = outer - mean @ x
            momentum = 0.9 * momentum + change
            x = outer = outer - 0.7 * (change + 0.9 * momentum)
        case "noloco":  # The pairs are random, so the closest of the three matchings counts.
            options = 0.5 * momentum + 0.7 * (np.array(pairs) @ x - outer)
            momentum = options[abs(outer + options - path[step]).max((1, 2)).argmin()]
            x = outer = outer + momentum
    deviations.append(abs((mean @ x if step == len(path) - 1 else x) - path[step]).max())
print(max(deviations))
