name: two-cores
question: How much sooner do two sites with a core each reach a loss than one?
command: python train_gpt.py
baseline: alone
target: 1.95
seeds: 1
samples: 30
links: { kind: uniform, latency: 10, up: 100, down: 100 }
environment: { RATE: 0.003, PIN: 1 }
arms:
  - { name: alone, peers: 1, run: { steps: 3000 } }
  - { name: two sites, peers: 2, run: { steps: 1800 } }
