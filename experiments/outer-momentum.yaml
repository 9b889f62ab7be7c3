# A compressor delays part of each update, which acts like momentum. Does DiLoCo still need its own momentum beside it?
name: outer-momentum
question: Which outer momentum suits DiLoCo, with and without a compressor?
description: >-
  Outer momentum 0.9, 0.5 and none (local SGD), with all values or only the largest 10% of them sent in each round.
baseline: momentum 0.9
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
  - name: momentum 0.9
    run: { averaging: { algorithm: diloco, every: 10 } }
  - name: momentum 0.9, largest 10%
    run: { averaging: { algorithm: diloco, every: 10, compressor: top-k, fraction: 0.1 } }
  - name: momentum 0.5
    run: { averaging: { algorithm: diloco, every: 10, outerMomentum: 0.5 } }
  - name: momentum 0.5, largest 10%
    run: { averaging: { algorithm: diloco, every: 10, outerMomentum: 0.5, compressor: top-k, fraction: 0.1 } }
  - name: no momentum
    run: { averaging: { algorithm: local-sgd, every: 10 } }
  - name: no momentum, largest 10%
    run: { averaging: { algorithm: local-sgd, every: 10, compressor: top-k, fraction: 0.1 } }
