# Claim: where tokens prefer a peer's own experts, half as many pass copies and half as many updates of the copies are needed, for at
# most 0.01 nats. The mean meets that for 16 experts without feedback. It does not for eight, nor with feedback.
name: local-preference
question: Does it cost loss to prefer a peer's own experts, and to update the copies half as often?
description: >-
  The four peers of the experiment mixture, each of which trains four of 16 experts, without feedback. In one arm tokens choose freely, and copies are
  updated every 25 steps. In the other half as many tokens pass copies, which are updated every 50 steps.
measure: loss at equal tokens
baseline: free choice
margin: 0.01
seeds: 5
samples: 4
peers: 4
run:
  model: { layers: 2, width: 64, heads: 4, context: 128, experts: 16, route: token, feedback: false }
  data: { partitions: 4 }
  batch: 4
  steps: 1000
  averaging: { every: 40 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 5, timeout: 20 }
compute: { base: 400 }
links: { kind: wan }
arms:
  - name: free choice
    run: { model: { copyShare: 1, copyEvery: 25 } }
  - name: half the traffic
    run: { model: { copyShare: 0.5, copyEvery: 50 } }
