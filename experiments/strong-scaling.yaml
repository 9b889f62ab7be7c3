# Claim: 8 peers reach the target loss at least 6 times sooner than one, and 16 at least 10 times.
name: strong-scaling
question: How much sooner do more peers reach the same loss?
description: >-
  On a local network 16 peers make 1,200 steps each, 8 peers 2,000, and one peer alone 12,000: a tenth and a sixth as long. Batches of 8 windows
  for each peer.
measure: time to target
across: { peers: ["1", "16"] }
baseline: gossip
target: 1.6
seeds: 1
samples: 20
run:
  model: { layers: 2, width: 64, heads: 4, context: 64 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  schedule: { kind: cosine, warmup: 50, final: 0.02 }
compute: { base: 100 }
links: { kind: lan }
arms:
  - name: gossip
    run: { averaging: { algorithm: pairwise } }
conditions:
  peers:
    "1": { peers: 1, run: { steps: 12000, optimizer: { learningRate: 0.008 } } }
    "8": { peers: 8, run: { steps: 2000, optimizer: { learningRate: 0.032 } } }
    "16": { peers: 16, run: { steps: 1200, optimizer: { learningRate: 0.032 } } }
