name: site-attacks
question: How much does one Byzantine site of five harm sites with disjoint examples?
description: >-
  Four honest sites hold nearly disjoint classes of noisy digits, and the fifth has a copy of the first one's. They keep pace, share
  moments and take the final mean, with the default defence. Measured on the models that the honest sites leave with.
baseline: gossip
seeds: 3
samples: 1
peers: 5
timeLimit: 5000
run:
  model: { kind: mlp, hidden: [48] }
  data: { kind: images, images: "builtin:digits", partition: dirichlet, alpha: 0.01, partitions: 4 }
  batch: 16
  optimizer: { kind: adamw, learningRate: 0.05 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 4, timeout: 20 }
  steps: 300
  sites: {}
compute: { base: 200 }
links: { kind: uniform, latency: 20 }
arms:
  - name: gossip
conditions:
  attack:
    none of four: { peers: 4 }
    none: {}
    sign flip: { attack: { kind: sign-flip, attackers: 1 } }
    scaling: { attack: { kind: scaling, attackers: 1 } }
    noise: { attack: { kind: noise, attackers: 1 } }
    a little is enough: { attack: { kind: a-little-is-enough, attackers: 1 } }
    inner product: { attack: { kind: inner-product, attackers: 1 } }
    label flip: { attack: { kind: label-flip, attackers: 1 } }
    stale replay: { attack: { kind: stale-replay, attackers: 1 } }
    free riding: { attack: { kind: free-riding, attackers: 1 } }
    gradient ascent: { attack: { kind: gradient-ascent, attackers: 1 } }
    betrayal: { attack: { kind: betrayal, attackers: 1 } }
    collusion: { attack: { kind: collusion, attackers: 1 } }
    false moments: { attack: { kind: false-moments, attackers: 1 } }
    stalling: { attack: { kind: stalling, attackers: 1 } }
    rushing: { attack: { kind: rushing, attackers: 1 } }
    none by examples: { run: { sites: { weights: examples } } }
    false size: { run: { sites: { weights: examples } }, attack: { kind: false-size, attackers: 1 } }
