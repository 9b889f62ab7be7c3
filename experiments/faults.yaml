# Claim: gossip among hundreds of peers hardly notices a fault every two seconds. These are the faults of `murmur chaos`.
name: faults
question: How much higher is the loss if something fails every two seconds?
description: >-
  The faults of murmur chaos in virtual time: peers are killed, replaced, paused and slowed down, links are slow or cut in one or
  both directions. Heartbeats are 10 s apart, because each costs n^2 messages.
across: { faults: ["none", "every 2 s"] }
baseline: gossip
seeds: 3
samples: 6
peers: 256
timeLimit: 3600
run:
  model: { layers: 1, width: 16, heads: 1, context: 16 }
  data: { partitions: 16 }
  batch: 2
  steps: 30
  optimizer: { learningRate: 0.01 }
  schedule: { kind: constant, warmup: 5 }
  evaluation: { every: 1000000000, batches: 8 }
  checkpoint: { every: 10 }
  heartbeat: { interval: 10, timeout: 30 }
  limits: { peers: 512 }
  shards: 1
compute: { base: 4000 }
links: { kind: uniform, latency: 20 }
arms:
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 5 } }
conditions:
  faults:
    none: {}
    every 2 s: { faults: { every: 2 } }
