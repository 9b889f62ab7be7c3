name: sparse-gradients
question: How much of each gradient must be sent at once if the rest is sent later?
description: >-
  All-reduce with all values in float32 and int8, with the largest 10% and 1%, and with a random 10%. What is left out is added
  to later gradients.
baseline: float32
margin: 0.01
seeds: 5
samples: 10
peers: 4
run:
  steps: 300
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 16
  optimizer: { learningRate: 0.03 }
  schedule: { kind: cosine, warmup: 20, final: 0.02 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 10, timeout: 40 }
compute: { base: 100 }
links: { kind: lan }
arms:
  - name: float32
    run: { averaging: { algorithm: all-reduce } }
  - name: int8
    run: { averaging: { algorithm: all-reduce, codec: int8 } }
  - name: int8, largest 10%
    run: { averaging: { algorithm: all-reduce, codec: int8, compressor: top-k, fraction: 0.1 } }
  - name: int8, largest 1%
    run: { averaging: { algorithm: all-reduce, codec: int8, compressor: top-k, fraction: 0.01 } }
  - name: int8, random 10%
    run: { averaging: { algorithm: all-reduce, codec: int8, compressor: random-k, fraction: 0.1 } }
