# Claim: gossip loses little when peers fail and return. Synchronous training stalls at every failure until the other peers detect
# it. A killed peer resumes from its checkpoint; if it is far behind the swarm, it fetches the swarm's parameters.
name: churn
question: How much higher is the loss if peers fail and return?
description: >-
  Half of the peers are killed at random moments and restarted. They are down for 0%, 10% or 30% of the time.
across: { downtime: ["0%", "30%"] }
baseline: local SGD
seeds: 5
samples: 20
peers: 8
timeLimit: 2000
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  evaluation: { every: 1000000000, batches: 4 }
  heartbeat: { interval: 2, timeout: 10 }
  steps: 300
  schedule: { kind: constant, warmup: 30 }
  optimizer: { learningRate: 0.03 }
  checkpoint: { every: 50 }
compute: { base: 100 }
links: { kind: wan }
arms:
  - name: local SGD
    run: { averaging: { algorithm: local-sgd, every: 10 } }
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 5 } }
conditions:
  downtime:
    "0%": {}
    "10%": { churn: { up: 18, down: 2, share: 0.5 } }
    "30%": { churn: { up: 7, down: 3, share: 0.5 } }
