# training/fedavg-reference.ts checks the FedAvg arm against a plain PyTorch loop.
name: fedavg
question: How do FedAvg, all-reduce and gossip compare at 20 sites with two classes each?
description: >-
  Twenty sites classify noisy seven-segment digits, in 150 steps of 0.2 s on links of 100 Mb/s and 20 ms. FedAvg averages all sites
  after every five steps of plain SGD. The other arms use AdamW, so FedAvg runs with that too. Both kinds of gossip average as a new
  run does by default. Each arm's learning rate is chosen on the validation data of a separate seed.
measure: accuracy
target: 0.7
baseline: FedAvg
seeds: 3
samples: 15
peers: 20
run:
  model: { kind: mlp, hidden: [48] }
  data: { kind: images, images: "builtin:digits", partition: classes, classesPerPartition: 2 }
  sites: {}
  batch: 40
  steps: 150
  shards: 1
  schedule: { kind: linear, warmup: 10 }
  optimizer: { kind: adamw }
  evaluation: { every: 1000000000, batches: 15 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 4, timeout: 20 }
compute: { base: 200, stragglers: { probability: 0 } }
links: { kind: uniform, latency: 20, up: 100 }
tuning:
  candidates:
    - run: { optimizer: { learningRate: 0.06 } }
    - run: { optimizer: { learningRate: 0.12 } }
    - run: { optimizer: { learningRate: 0.24 } }
arms:
  - name: FedAvg
    run:
      averaging: { algorithm: local-sgd, every: 5 }
      sites: { weights: examples }
      optimizer: { kind: sgd, momentum: 0 }
      gradientClip: 0
    candidates:
      - run: { optimizer: { learningRate: 0.4 } }
      - run: { optimizer: { learningRate: 0.8 } }
      - run: { optimizer: { learningRate: 1.6 } }
  - name: FedAvg with AdamW
    run: { averaging: { algorithm: local-sgd, every: 5 }, sites: { weights: examples } }
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce }, sites: { weights: examples } }
  - name: pairwise
    run: { averaging: { algorithm: pairwise } }
    candidates:
      - run: { optimizer: { learningRate: 0.03 } }
      - run: { optimizer: { learningRate: 0.06 } }
      - run: { optimizer: { learningRate: 0.12 } }
  - name: gossipsub
    run: { averaging: { algorithm: fragments } }
