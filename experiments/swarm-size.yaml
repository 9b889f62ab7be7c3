name: swarm-size
question: With stragglers and churn, does gossip or all-reduce reach a loss sooner as the swarm grows?
description: >-
  Peers divide one set of digits, with eight images a step each, so more peers make a larger batch. A step takes a second, and one in
  twenty takes three times as long. One peer in twenty fails every minute, for 20 seconds, and one dies in the first second.
  Both arms have the same learning rate.
measure: time to target
across: { peers: ["8", "256"] }
baseline: all-reduce
target: 1.2
stopAtTarget: true
seeds: 3
timeLimit: 600
samples: 60
run:
  model: { kind: mlp, hidden: [32] }
  data: { kind: images, images: "builtin:digits", partitions: 8 }
  batch: 8
  steps: 120
  optimizer: { kind: adamw, learningRate: 0.03 }
  schedule: { kind: constant, warmup: 5 }
  evaluation: { every: 1000000000, batches: 16 }
  checkpoint: { every: 10 }
compute: { base: 1000, stragglers: { probability: 0.05, slowdown: [2, 2] } }
links: { kind: wan }
churn: { up: 60, down: 20, share: 0.05, firstDeath: 0.5 }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: gossip
    run: { averaging: { algorithm: pairwise } }
conditions:
  peers:
    "8": { peers: 8 }
    "32": { peers: 32 }
    "256": { peers: 256 }
