name: non-iid
question: How much higher is the loss if every peer has its own kind of text?
description: >-
  Every peer gets equal chunks of all sources, or shares of each source drawn from a Dirichlet distribution (alpha 0.1): most of
  some sources, nothing of others.
across: { text: [mixed, of its own kind] }
baseline: all-reduce
margin: 0.01
seeds: 5
samples: 20
peers: 8
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  data: { paths: [], partitions: 8 }
  steps: 300
  sites: {}
  schedule: { kind: cosine, warmup: 30 }
  optimizer: { learningRate: 0.03 }
compute: { base: 100 }
links: { kind: lan }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: local SGD
    run: { averaging: { algorithm: local-sgd, every: 10 } }
  - name: gossip
    run: { averaging: { algorithm: pairwise, every: 5 } }
  - name: no averaging
    run: { averaging: { algorithm: none } }
conditions:
  text:
    mixed: {}
    of its own kind: { run: { data: { partition: dirichlet, alpha: 0.1 } } }
