# Claim: sites that differ in labels, size and speed end with a better model if they keep pace, or weigh their means, than if they run freely.
name: unequal-sites
question: Which rule gives the best model when sites differ in data, size and speed?
description: >-
  Sixteen sites classify noisy seven-segment digits. Each has few of the classes and its own number of examples (Dirichlet, alpha 0.1).
  Speeds differ up to 20-fold and change during the run. The last measurement is of the models that the sites leave with.
baseline: all-reduce
seeds: 3
samples: 10
peers: 16
run:
  model: { kind: mlp, hidden: [48] }
  data: { kind: images, images: "builtin:digits", partition: dirichlet, alpha: 0.1, partitions: 16 }
  batch: 16
  optimizer: { kind: adamw, learningRate: 0.05 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 4, timeout: 20 }
compute: { base: 200, speed: [0.2, 4], changeEvery: 120 }
links: { kind: uniform, latency: 20 }
arms:
  - name: all-reduce
    run: { steps: 300, sites: {}, averaging: { algorithm: all-reduce } }
  - name: local SGD
    run: { steps: 300, sites: {}, averaging: { algorithm: local-sgd, every: 5 } }
  - name: paced gossip
    run: { steps: 300, sites: {} }
  - name: gossip with a deadline
    run: { time: 120s, sites: {} }
  - name: free gossip
    run: { steps: 300, sites: { pace: free } }
