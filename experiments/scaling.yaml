name: scaling
question: Does the consensus distance of gossip grow with the number of peers?
description: >-
  Every peer makes the same number of steps with the same batch size and a constant learning rate, so the cause of the distance
  is the same for all sizes; the tokens grow with the swarm. There are sixteen partitions; peers that share one read it in
  different orders. Heartbeats are 300 s apart, because each costs n^2 messages; therefore the first step starts after three
  minutes, which the idle share includes.
measure: consensus distance
across: { peers: ["16", "1024"] }
baseline: gossip
seeds: 3
samples: 12
run:
  model: { layers: 1, width: 32, heads: 2, context: 32 }
  data: { partitions: 16 }
  batch: 2
  steps: 200
  optimizer: { learningRate: 0.003 }
  schedule: { kind: constant, warmup: 10 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 300, timeout: 1500 }
  limits: { peers: 1024 }
  shards: 1
compute: { base: 500 }
links: { kind: wan }
arms:
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 10, codec: int8 } }
conditions:
  peers:
    "4": { peers: 4 }
    "16": { peers: 16 }
    "64": { peers: 64 }
    "256": { peers: 256 }
    "1024": { peers: 1024 }
