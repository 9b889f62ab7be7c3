# How much of the difference to all-reduce at equal tokens comes from infrequent exchanges, and how much disappears with longer
# training? Links are fast, so that exchanges keep up with the steps. Heartbeats are far apart, so that the bytes are those of
# exchanges.
name: local-steps
question: Does gossip reach the loss of all-reduce at equal token counts if it exchanges more often or trains longer?
description: >-
  Gossip every 5, 20 and 50 local steps against all-reduce, in short and in four times longer training, each with the better of
  two learning rates.
baseline: all-reduce
margin: 0.01
seeds: 3
samples: 20
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  schedule: { kind: cosine, warmup: 30, final: 0.02 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 30, timeout: 120 }
compute: { base: 100 }
links: { kind: lan }
tuning:
  seed: 1000
  candidates:
    - run: { optimizer: { learningRate: 0.03 } }
    - run: { optimizer: { learningRate: 0.1 } }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: gossip every 50 steps
    run: { averaging: { algorithm: pairwise, every: 50 } }
  - name: gossip every 20 steps
    run: { averaging: { algorithm: pairwise, every: 20 } }
  - name: gossip every 5 steps
    run: { averaging: { algorithm: pairwise, every: 5 } }
conditions:
  steps:
    "500": { run: { steps: 500 } }
    "2000": { run: { steps: 2000 } }
