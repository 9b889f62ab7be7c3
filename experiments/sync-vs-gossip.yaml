# Claim: gossip is within 0.01 nats of synchronous all-reduce at equal tokens, with at least 100 times fewer bytes. The model is
# tiny, and a peer's batch is large for it. Where the batch of one peer is mostly noise, eight of them together learn more from
# each token, whatever the algorithm.
name: sync-vs-gossip
question: Which algorithm reaches the lowest loss in equal time on links of the internet?
description: >-
  Synchronous all-reduce, gossip and other algorithms, each with its own tuned learning rate, compared at equal tokens, time
  and bytes. Three arms compare synchronous averaging with gossip for a model in two pipeline stages.
measure: loss at equal time
baseline: all-reduce
margin: 0.01
seeds: 5
samples: 20
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  steps: 500
  shards: 1
  schedule: { kind: cosine, warmup: 30, final: 0.02 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: wan }
# Each rate had the lowest final loss on seed 1000, in factors of two, with a worse one on each side. Only "no averaging" has the
# lowest that was tried. That search trained on the documentation of murmur's dependencies, with clipping and random Moshpit groups,
# and has been repeated on Moby-Dick, with this file's defaults, only for `fragments`.
# To tune again: `tuning: {seed: 1000, candidates: [{run: {optimizer: {learningRate: 0.06}}}, ...]}`.
arms:
  - name: all-reduce
    run:
      averaging: { algorithm: all-reduce }
      optimizer: { learningRate: 0.12 }
  - name: local SGD
    run:
      averaging: { algorithm: local-sgd, every: 10 }
      optimizer: { learningRate: 0.12 }
  - name: DiLoCo
    run:
      averaging: { algorithm: diloco, every: 20 }
      optimizer: { learningRate: 0.24 }
  - name: NoLoCo
    run:
      averaging: { algorithm: noloco, every: 20 }
      optimizer: { learningRate: 0.12 }
  - name: Moshpit
    run:
      averaging: { algorithm: moshpit, every: 10, groupSize: 4 }
      optimizer: { learningRate: 0.12 }
  - name: D-PSGD
    run:
      averaging: { algorithm: d-psgd, every: 5, topology: ring }
      optimizer: { learningRate: 0.12 }
  - name: gossip
    run:
      averaging: { algorithm: pairwise, every: 5, codec: int8 }
      optimizer: { learningRate: 0.24 }
  - name: gossip every 40 steps
    run:
      averaging: { algorithm: pairwise, every: 40, codec: int8 }
      optimizer: { learningRate: 0.12 }
  - name: push-sum
    run:
      averaging: { algorithm: push-sum, every: 5 }
      optimizer: { learningRate: 0.12 }
  - name: SPARTA
    run:
      averaging: { algorithm: sparta, every: 1, fraction: 0.2 }
      optimizer: { learningRate: 0.12 }
  - name: EASGD
    run:
      averaging: { algorithm: easgd, every: 20 }
      optimizer: { learningRate: 0.03 }
  - name: parameter server
    run:
      averaging: { algorithm: parameter-server, every: 5, serverLearningRate: 0.125 }
      optimizer: { learningRate: 0.12 }
  - name: CHOCO
    run:
      averaging: { algorithm: choco, every: 5, fraction: 0.1, gamma: 0.1 }
      optimizer: { learningRate: 0.12 }
  - name: fragments
    run:
      averaging: { algorithm: fragments }
      optimizer: { learningRate: 0.12 }
  # The same eight sites, each with a second peer for the later of two pipeline stages. A stage's hosts average among themselves,
  # synchronously or by gossip. These rates are those of the whole model, and were not tuned again.
  - name: local SGD in stages
    peers: 16
    run:
      stages: 2
      averaging: { algorithm: local-sgd, every: 10 }
      optimizer: { learningRate: 0.12 }
  - name: sparse in stages
    peers: 16
    run:
      stages: 2
      averaging: { algorithm: sparse }
      optimizer: { learningRate: 0.12 }
  - name: gossip in stages
    peers: 16
    run:
      stages: 2
      averaging: { algorithm: pairwise, every: 5, codec: int8 }
      optimizer: { learningRate: 0.24 }
  - name: no averaging
    run:
      averaging: { algorithm: none }
      optimizer: { learningRate: 0.015 }
