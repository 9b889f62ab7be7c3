name: two-cores
question: How much sooner do two sites with a core each reach a loss than one?
description: Each arm's schedule is only long enough to end below the target.
command: python train_gpt.py
baseline: alone
target: 1.86
seeds: 3
samples: 30
links: { kind: uniform, latency: 10, up: 100, down: 100 }
environment: { RATE: 0.006, PIN: 1 }
arms:
  - { name: alone, peers: 1, run: { steps: 4000 } }
  - { name: two sites, peers: 2, run: { steps: 2600 } }
