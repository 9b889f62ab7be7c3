# Claim: 32 sites with different classes learn together under sparse averaging, also on narrow links.
name: many-sites
question: What do 32 sites learn, and send, when every update goes to every site?
description: >-
  Thirty-two sites classify noisy seven-segment digits. Each has few of the classes (Dirichlet, alpha 0.1), and makes 100 steps of 0.8 s.
  All-reduce has a fast link, and stands for pooled data. All arms have one untuned learning rate.
baseline: all-reduce
seeds: 1
samples: 2
peers: 32
run:
  model: { kind: mlp, hidden: [256] }
  data: { kind: images, images: "builtin:digits", partition: dirichlet, alpha: 0.1, partitions: 32 }
  batch: 8
  steps: 100
  sites: {}
  optimizer: { kind: adamw, learningRate: 0.01 }
  evaluation: { every: 1000000000, batches: 64 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 4, timeout: 20 }
compute: { base: 800, stragglers: { probability: 0 } }
links: { kind: uniform, latency: 20, up: 0.9, down: 0.9 }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
    links: { kind: uniform, latency: 0, up: 100000, down: 100000 }
  - name: sparse
    run: { averaging: { algorithm: sparse } }
  - name: pairwise
    run: { averaging: { algorithm: pairwise } }
