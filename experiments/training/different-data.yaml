# The case "different data" of quick-comparison, with each arm at its best learning rate.
name: different-data
question: How much of the pooled second moment's gain is step length?
description: Four peers classify digits, of which each has its own. Each arm's learning rate is chosen on a separate seed.
baseline: all-reduce
seeds: 3
samples: 2
peers: 4
run:
  model: { kind: mlp, hidden: [48] }
  data: { kind: images, images: "builtin:digits", partition: dirichlet, alpha: 0.01, partitions: 4 }
  sites: {}
  batch: 16
  steps: 120
  shards: 1
  schedule: { kind: constant, warmup: 10 }
  optimizer: { kind: adamw }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100, stragglers: { probability: 0 } }
links: { kind: uniform, latency: 10, up: 100 }
tuning:
  seed: 100
  candidates:
    - { run: { optimizer: { learningRate: 0.005 } } }
    - { run: { optimizer: { learningRate: 0.01 } } }
    - { run: { optimizer: { learningRate: 0.02 } } }
    - { run: { optimizer: { learningRate: 0.04 } } }
    - { run: { optimizer: { learningRate: 0.08 } } }
    - { run: { optimizer: { learningRate: 0.16 } } }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: pairwise gossip
    run: { averaging: { algorithm: pairwise, every: 5, secondMoment: local } }
  - name: gossip, pooled moment
    run: { averaging: { algorithm: pairwise, every: 5, secondMoment: pooled } }
