# Claim: on links that are slow for the model, sparse updates learn more than pairwise gossip, and nobody waits.
name: slow-links
question: Which algorithm learns most when the link is slow for the model?
description: >-
  Eight peers train a GPT of 0.12 M parameters on parts of one text. R is the number of steps in which a link sends one byte a parameter:
  about 50 for GPT-2 small on a GPU at 100 Mb/s. All-reduce always has a fast link. DiLoCo waits for its rounds, so compare its time too.
baseline: all-reduce, AdamW
measure: loss at equal tokens
target: 2.4
seeds: 3
samples: 6
peers: 8
run:
  model: { layers: 2, width: 64, heads: 2, context: 32 }
  batch: 4
  steps: 300
  shards: 4
  evaluation: { every: 1000000000, batches: 24 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 20 }
compute: { base: 100, stragglers: { probability: 0 } }
arms:
  - name: all-reduce, AdamW
    run:
      optimizer: { kind: adamw }
      averaging: { algorithm: all-reduce }
    links: { kind: uniform, latency: 0, up: 100000, down: 100000 }
  - name: sparse, AdamW
    run:
      optimizer: { kind: adamw }
      averaging: { algorithm: sparse }
  - name: pairwise, AdamW
    run:
      optimizer: { kind: adamw }
      averaging: { algorithm: pairwise }
  - name: DiLoCo top-k, AdamW
    run:
      optimizer: { kind: adamw }
      averaging: { algorithm: diloco, every: 10, compressor: top-k, fraction: 0.02, codec: int8, outerMomentum: 0.5 }
  - name: all-reduce, Muon
    run:
      optimizer: { kind: muon }
      averaging: { algorithm: all-reduce }
    links: { kind: uniform, latency: 0, up: 100000, down: 100000 }
  - name: sparse, Muon
    run:
      optimizer: { kind: muon }
      averaging: { algorithm: sparse }
  - name: pairwise, Muon
    run:
      optimizer: { kind: muon }
      averaging: { algorithm: pairwise }
  - name: DiLoCo top-k, Muon
    run:
      optimizer: { kind: muon }
      averaging: { algorithm: diloco, every: 10, compressor: top-k, fraction: 0.02, codec: int8, outerMomentum: 0.5 }
conditions:
  R:
    "1": { links: { kind: relative, stepsToSendInt8Model: 1 } }
    "10": { links: { kind: relative, stepsToSendInt8Model: 10 } }
    "50": { links: { kind: relative, stepsToSendInt8Model: 50 } }
    "200": { links: { kind: relative, stepsToSendInt8Model: 200 } }
