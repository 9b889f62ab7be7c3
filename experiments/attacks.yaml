# Claim: with a fifth of the peers attacking, the averaged model of the honest ones is within 2% of the loss of a run without attackers,
# whatever they do, and without attackers clipping costs at most 0.5%. Attackers know all parameters and this defence.
name: attacks
question: How much do attackers harm the honest peers?
description: >-
  One of five peers keeps to the protocol and lies. Loss of the averaged model of the others, with partners clipped and with
  every partner followed.
measure: loss at equal tokens
baseline: clipping
seeds: 5
samples: 2
peers: 5
timeLimit: 2000
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 16
  steps: 120
  shards: 1
  optimizer: { learningRate: 0.03 }
  schedule: { kind: cosine, warmup: 20, final: 0.02 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: wan }
arms:
  - name: clipping
    run: { averaging: { algorithm: pairwise, every: 5, aggregation: clipping } }
  - name: mean
    run: { averaging: { algorithm: pairwise, every: 5, aggregation: mean } }
conditions:
  attack:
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
    # Two identities of one machine, next to four honest peers.
    sybils: { peers: 6, attack: { kind: sign-flip, attackers: 2 } }
    none of four: { peers: 4 }
    one of four: { peers: 4, attack: { kind: sign-flip, attackers: 1 } }
    none of ten: { peers: 10 }
    two of ten: { peers: 10, attack: { kind: sign-flip, attackers: 2 } }
    two colluding of ten: { peers: 10, attack: { kind: collusion, attackers: 2 } }
