name: hierarchy
question: Does it pay to average mostly within a region if links between regions are slow?
description: >-
  Four regions with fast links inside and slow links between them. Partners are random peers of the whole swarm, mostly peers of
  the same region, whose leaders exchange between regions, or the neighbours on a ring.
measure: loss at equal bytes
baseline: gossip anywhere
margin: 0.01
seeds: 5
samples: 20
peers: 16
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 64
  shards: 1
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
  steps: 300
  schedule: { kind: cosine, warmup: 30 }
  optimizer: { learningRate: 0.03 }
compute: { base: 100 }
links: { kind: regions, regions: 4, between: { latency: 150, bandwidth: 5 } }
arms:
  - name: gossip anywhere
    run: { averaging: { algorithm: pairwise, every: 5 } }
  - name: gossip by region
    run: { averaging: { algorithm: pairwise, every: 5, topology: { kind: regions, every: 4 } } }
  - name: gossip on a ring
    run: { averaging: { algorithm: pairwise, every: 5, topology: { kind: ring } } }
