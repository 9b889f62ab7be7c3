# Slow links make deltas about ten steps old.
name: staleness
question: Should peers damp, refuse or fully apply late deltas?
description: >-
  Links are so slow that an exchange takes many steps. All staleness policies are compared.
baseline: full weight
margin: 0.01
seeds: 5
samples: 20
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  steps: 300
  schedule: { kind: cosine, warmup: 30 }
  optimizer: { learningRate: 0.03 }
compute: { base: 50 }
links: { kind: uniform, latency: 150, up: 20, down: 20, jitter: 0.3 }
arms:
  - name: full weight
    run: { averaging: { algorithm: pairwise, every: 5, staleness: { policy: none } } }
  - name: refusal after 20 steps
    run: { averaging: { algorithm: pairwise, every: 5, staleness: { policy: bounded, bound: 20 } } }
  - name: polynomial damping
    run: { averaging: { algorithm: pairwise, every: 5, staleness: { policy: polynomial, exponent: 0.5 } } }
  - name: damping after 10 steps
    run: { averaging: { algorithm: pairwise, every: 5, staleness: { policy: hinge, bound: 10, slope: 0.1 } } }
  - name: refusal of all late deltas
    run: { averaging: { algorithm: pairwise, every: 5, staleness: { policy: drop } } }
