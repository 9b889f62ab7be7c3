# Claim: if one peer is five times slower than the others, gossip reaches the target loss at least three times faster than
# synchronous training, which waits for that peer. Links are fast, so that only the slow peer makes the difference.
name: stragglers
question: Which algorithm reaches a target loss first if one peer is slow?
description: >-
  Eight peers on fast links, all equally fast or one of them five times slower. Each makes its own steps, as in a real run.
  Paced gossip waits for the slow peer, as sites with their own data do.
baseline: all-reduce
target: 2.7
stopAtTarget: true
seeds: 5
samples: 40
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  steps: 300
  sites: { pace: free }
  schedule: { kind: constant, warmup: 30 }
  optimizer: { learningRate: 0.03 }
compute: { base: 100, stragglers: { probability: 0 } }
links: { kind: lan }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: local SGD
    run: { averaging: { algorithm: local-sgd, every: 10 } }
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 5 } }
  - name: paced gossip
    run: { sites: { pace: together }, averaging: { algorithm: pairwise, every: 5 } }
conditions:
  one peer:
    as fast as the others: {}
    5 times slower: { compute: { speeds: { peer-0007: 0.2 } } }
