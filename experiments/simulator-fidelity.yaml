name: simulator-fidelity
question: How accurate is the simulator?
description: >-
  Every cell runs with real processes on this machine, and again in virtual time with the speeds and links that the real run
  recorded. Loss curves and times must agree within 15%.
baseline: gossip
fidelity: { tolerance: 0.15 }
# In the steep part of the curves. Where they are flat, 1% of loss is 20% of time.
target: 2.9
seeds: 3
samples: 16
peers: 2
run:
  model: { layers: 2, width: 48, heads: 4, context: 48 }
  batch: 8
  steps: 400
  optimizer: { learningRate: 0.003 }
  schedule: { kind: constant, warmup: 20 }
  evaluation: { every: 1000000000, batches: 16 }
  heartbeat: { interval: 1, timeout: 10 }
  shards: 2
arms:
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 10, codec: int8 } }
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
