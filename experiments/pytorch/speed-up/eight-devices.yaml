name: eight-devices
question: How much sooner do eight sites, with steps padded to 200 ms, reach a loss than one?
description: Each arm's schedule is only long enough to end below the target.
command: python train_gpt.py
baseline: alone
target: 1.96
seeds: 1
samples: 30
links: { kind: uniform, latency: 10, up: 100, down: 100 }
environment: { RATE: 0.006, DEVICE_SECONDS: 0.2 }
arms:
  - { name: alone, peers: 1, run: { steps: 2200 } }
  - { name: eight sites, peers: 8, run: { steps: 900, averaging: { every: 2 } }, environment: { RATE: 0.015 } }
