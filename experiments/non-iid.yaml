name: non-iid
question: How much higher is the loss if every peer has its own chapters?
description: >-
  Every peer gets equal chunks of all chapters of Moby-Dick, or shares of each chapter drawn from a Dirichlet distribution (alpha 0.1): most of
  some chapters, nothing of others. That is a mild difference; `fedavg` has a severe one.
across: { text: [mixed, own chapters] }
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
    own chapters: { run: { data: { partition: dirichlet, alpha: 0.1 } } }
