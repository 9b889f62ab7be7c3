# Claim: gossip is within 0.01 nats of synchronous all-reduce at equal tokens, with at least 100 times fewer bytes. The model is
# tiny, and a peer's batch is large for it. Where the batch of one peer is mostly noise, eight of them together learn more from
# each token, whatever the algorithm.
name: sync-vs-gossip
question: Which algorithm reaches the lowest loss in equal time on links of the internet?
description: >-
  Synchronous all-reduce, gossip and other algorithms, each with the best of four learning rates, compared at equal tokens, time
  and bytes.
measure: loss at equal time
baseline: all-reduce
margin: 0.01
seeds: 5
samples: 20
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  data: { paths: [], partitions: 8 }
  batch: 64
  steps: 500
  shards: 1
  schedule: { kind: cosine, warmup: 30, final: 0.02 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: wan }
tuning:
  seed: 1000
  candidates:
    - run: { optimizer: { learningRate: 0.03 } }
    - run: { optimizer: { learningRate: 0.06 } }
    - run: { optimizer: { learningRate: 0.12 } }
    - run: { optimizer: { learningRate: 0.24 } }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: local SGD
    run: { averaging: { algorithm: local-sgd, every: 10 } }
  - name: DiLoCo
    run: { averaging: { algorithm: diloco, every: 20 } }
  - name: NoLoCo
    run: { averaging: { algorithm: noloco, every: 20 } }
  - name: Moshpit
    run: { averaging: { algorithm: moshpit, every: 10, groupSize: 4 } }
  - name: D-PSGD
    run: { averaging: { algorithm: d-psgd, every: 5, topology: ring } }
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 5, codec: int8 } }
  - name: gossip every 40 steps
    run: { averaging: { algorithm: pairwise, every: 40, codec: int8 } }
  - name: push-sum
    run: { averaging: { algorithm: push-sum, every: 5 } }
  - name: SPARTA
    run: { averaging: { algorithm: sparta, every: 1, fraction: 0.2 } }
  - name: EASGD
    run: { averaging: { algorithm: easgd, every: 20 } }
  - name: parameter server
    run: { averaging: { algorithm: parameter-server, every: 5, serverLearningRate: 0.125 } }
  - name: CHOCO
    run: { averaging: { algorithm: choco, every: 5, fraction: 0.1, gamma: 0.1 } }
  - name: fragments
    run: { averaging: { algorithm: fragments } }
  - name: no averaging
    run: { averaging: { algorithm: none } }
