# Claim: int8 has no higher loss than float32, with a quarter of the bytes. int4 and sparse deltas have a somewhat higher loss.
name: compression
question: Which compression of exchanges leaves the lowest loss at equal token counts?
description: >-
  Pairwise gossip with values of 32, 16, 8 and 4 bits, and with a random 5% of the parameters at a time (SPARTA).
baseline: float32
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
compute: { base: 100 }
links: { kind: wan }
arms:
  - name: float32
    run: { averaging: { algorithm: pairwise, every: 5, codec: float32 } }
  - name: float16
    run: { averaging: { algorithm: pairwise, every: 5, codec: float16 } }
  - name: int8
    run: { averaging: { algorithm: pairwise, every: 5, codec: int8 } }
  - name: int4
    run: { averaging: { algorithm: pairwise, every: 5, codec: int4 } }
  - name: SPARTA with 5%
    run: { averaging: { algorithm: sparta, every: 1, fraction: 0.05 } }
