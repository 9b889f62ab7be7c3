name: eight-devices
question: How much sooner do eight sites, with steps padded to 100 ms, reach a loss than one?
command: python train_gpt.py
baseline: alone
target: 1.95
seeds: 1
samples: 30
links: { kind: uniform, latency: 10, up: 100, down: 100 }
environment: { RATE: 0.003, DEVICE_SECONDS: 0.1 }
arms:
  - { name: alone, peers: 1, run: { steps: 2600 } }
  - { name: eight sites, peers: 8, run: { steps: 1300 } }
  - { name: DiLoCo, peers: 8, run: { steps: 600, averaging: { algorithm: diloco, every: 10 } } }
  - { name: frequent gossip, peers: 8, run: { steps: 600, averaging: { every: 5 } }, environment: { RATE: 0.006 } }
