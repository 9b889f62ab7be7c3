# A first experiment, small enough for two minutes. All arms have one learning rate;
# sync-vs-gossip and training/different-data.yaml tune it for each.
name: quick-comparison
question: Does gossip learn more than all-reduce in equal time, with a straggler, and with different data at each peer?
description: >-
  Four peers train a tiny GPT on links of 100 Mb/s and 10 ms. All-reduce averages every gradient, pairwise gossip averages with one
  random partner, and the gossipsub arm publishes the model to all peers and averages with all at once. With different data, they instead classify
  digits, of which each has its own. Both kinds of gossip then pool their second moments, as sites do by default.
measure: loss at equal time
baseline: all-reduce
seeds: 3
samples: 12
peers: 4
run:
  model: { layers: 1, width: 16, heads: 2, context: 16 }
  batch: 48
  steps: 120
  shards: 1
  # Without decay, so that arms compare fairly at any moment.
  schedule: { kind: constant, warmup: 10 }
  optimizer: { learningRate: 0.03 }
  evaluation: { every: 1000000000, batches: 4 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100, stragglers: { probability: 0 } }
links: { kind: uniform, latency: 10, up: 100 }
arms:
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: pairwise gossip
    run: { averaging: { algorithm: pairwise, every: 5 } }
  - name: gossipsub
    run: { averaging: { algorithm: fragments, every: 5 } }
conditions:
  case:
    equal peers: {}
    straggler: { compute: { speeds: { peer-0003: 0.2 } } }
    different data:
      run:
        model: { kind: mlp, hidden: [48] }
        data: { kind: images, images: "builtin:digits", partition: dirichlet, alpha: 0.01, partitions: 4 }
        sites: {}
        batch: 16
        optimizer: { kind: adamw, learningRate: 0.01 }
        evaluation: { batches: 40 }
