# Declared before the runs: at equal tokens, gossip ends within 0.01 nats of all-reduce with the same optimizer, and better than
# all-reduce with AdamW.
name: equal-tokens
question: Does gossip learn as much as synchronous all-reduce from the same tokens?
description: >-
  The default model, 0.83 M parameters with a context of 64, on Moby-Dick: four peers on links of 100 Mb/s and 50 ms. Gossip with
  the default settings, the same on a LAN, gossip that sends a hundredth of the bytes of all-reduce, and both with AdamW. Muon has
  its default learning rates, AdamW the best of those tried.
measure: loss at equal tokens
baseline: all-reduce
margin: 0.01
seeds: 5
samples: 10
peers: 4
run:
  steps: 500
  evaluation: { every: 1000000000, batches: 16 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: uniform, latency: 50, up: 100, down: 100 }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: gossip
    run: { averaging: { algorithm: pairwise } }
  - name: gossip on a LAN
    run: { averaging: { algorithm: pairwise } }
    links: { kind: lan }
  - name: gossip every 36 steps
    run: { averaging: { algorithm: pairwise, every: 36 } }
  - name: all-reduce, AdamW
    run: { averaging: { algorithm: all-reduce }, optimizer: { kind: adamw, learningRate: 0.008 } }
  - name: gossip, AdamW
    run: { averaging: { algorithm: pairwise }, optimizer: { kind: adamw, learningRate: 0.008 } }
