# Claim: 8 peers reach the target loss at least 6 times sooner than one, and 16 at least 10 times.
name: strong-scaling
question: How much sooner do more peers reach the same loss?
description: >-
  The default model, 0.83 M parameters. On a local network 16 peers make 1,200 steps each, 8 peers 2,000, and one peer alone 12,000: a tenth
  and a sixth as long. Batches of 8 windows for each peer. The lone peer has the whole text, and the best of four learning rates; the others have
  the default ones. A cell ends at the target; all of them take some four hours of a core.
measure: time to target
across: { peers: ["1", "16"] }
baseline: gossip
target: 1.5
stopAtTarget: true
seeds: 5
samples: 20
run:
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: lan }
arms:
  - name: gossip
    run: { averaging: { algorithm: pairwise } }
conditions:
  peers:
    "1": { peers: 1, run: { steps: 12000, optimizer: { learningRate: 0.0014 }, data: { partitions: 1 } } }
    "8": { peers: 8, run: { steps: 2000 } }
    "16": { peers: 16, run: { steps: 1200 } }
