"""Each synchronous rule in NumPy, for four sites that descend their own quadratics. Prints the largest deviation."""

import json
import sys

import numpy as np

given = json.load(sys.stdin)
rule, every = given.get("module") or given["algorithm"], given["every"]
curvature, target, weights = (np.array(given[key]) for key in ("curvature", "target", "weights"))
path = np.array(given["paths"]).swapaxes(0, 1)  # before each step, and after the final mean
eye = np.eye(4)
mean = np.tile(weights / weights.sum(), (4, 1))
ring = (eye + np.roll(eye, 1, 0) + np.roll(eye, -1, 0)) / 3
pairs = [(eye + eye[np.arange(4) ^ bits]) / 2 for bits in (1, 2, 3)]
options = given.get("options", {})
star = np.array([[1, 1, 1, 1], [1, 3, 0, 0], [1, 0, 3, 0], [1, 0, 0, 3]]) / 4
exponential = (eye + np.roll(eye, 1, 0) + np.roll(eye, 2, 0)) / 3
graph = {"ring": ring, "star": star, "static-exponential": exponential}[options.get("topology", "ring")]
beta, mu = options.get("beta", 0.9), options.get("mu", 0.9)

x = outer = public = path[0]
momentum = tracker = gradient = np.zeros_like(x)
deviations = []
for step in range(1, len(path)):
    before, previous, rate = x, gradient, given["rates"][step - 1]
    gradient = curvature * (x - target)
    x = x - rate * (mean @ gradient if rule == "all-reduce" else gradient)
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
            choices = 0.5 * momentum + 0.7 * (np.array(pairs) @ x - outer)
            momentum = choices[abs(outer + choices - path[step]).max((1, 2)).argmin()]
            x = outer = outer + momentum
        case "quasi-global-momentum.mjs":
            x = graph @ (before - rate * (gradient + beta * momentum))
            momentum = mu * momentum + (1 - mu) * (before - x) / rate
        case "gradient-tracking.mjs":
            tracker = graph @ tracker + gradient - previous
            x = graph @ (before - rate * tracker)
    deviations.append(abs((mean @ x if step == len(path) - 1 else x) - path[step]).max())
print(max(deviations))
