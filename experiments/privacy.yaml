# Claim: peers that protect their data pay with a higher loss, and with more the smaller their budget is.
name: privacy
question: What does it cost in loss to limit what peers reveal about their data?
description: >-
  Four peers with text of their own that average by gossip. Each protects its data by DP-SGD with the given epsilon, or not at all.
baseline: without protection
seeds: 5
samples: 10
peers: 4
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 128
  shards: 1
  evaluation: { every: 1000000000, batches: 2 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  steps: 150
  schedule: { kind: cosine, warmup: 15 }
  optimizer: { learningRate: 0.03 }
  averaging: { algorithm: pairwise, every: 5 }
compute: { base: 100, stragglers: { probability: 0 } }
links: { kind: lan }
arms:
  - name: without protection
  - name: epsilon 8
    privacy: { epsilon: 8 }
  - name: epsilon 2
    privacy: { epsilon: 2 }
