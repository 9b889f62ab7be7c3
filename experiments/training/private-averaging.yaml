# Which algorithm should a private run get? Run `murmur experiment` on this file, in a folder with MNIST's two test files.
name: private-averaging
question: How do algorithm and learning rate interact when each of four sites adds noise?
baseline: pairwise 0.04
measure: accuracy
seeds: 1
samples: 2
peers: 4
privacy: { epsilon: 2 }
run:
  model: { kind: mlp, hidden: [16] }
  data:
    { kind: images, images: mnist-t10k-images-idx3-ubyte.gz, labels: mnist-t10k-labels-idx1-ubyte.gz, partitions: 8 }
  batch: 64
  steps: 60
  sites: {}
  evaluation: { every: 1000000000, batches: 15 }
  checkpoint: { every: 1000000000 }
  schedule: { kind: cosine, warmup: 5 }
  optimizer: { beta1: 0.5 }
compute: { base: 500, stragglers: { probability: 0 } }
links: { kind: lan }
arms:
  - name: alone 0.04
    peers: 1
    run: { optimizer: { learningRate: 0.04 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - name: pairwise 0.04
    run: { optimizer: { learningRate: 0.04 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - { name: sparse 0.04, run: { optimizer: { learningRate: 0.04 }, averaging: { algorithm: sparse } } }
  - { name: all-reduce 0.04, run: { optimizer: { learningRate: 0.04 }, averaging: { algorithm: all-reduce } } }
  - name: alone 0.08
    peers: 1
    run: { optimizer: { learningRate: 0.08 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - name: pairwise 0.08
    run: { optimizer: { learningRate: 0.08 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - { name: sparse 0.08, run: { optimizer: { learningRate: 0.08 }, averaging: { algorithm: sparse } } }
  - { name: all-reduce 0.08, run: { optimizer: { learningRate: 0.08 }, averaging: { algorithm: all-reduce } } }
  - name: alone 0.16
    peers: 1
    run: { optimizer: { learningRate: 0.16 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - name: pairwise 0.16
    run: { optimizer: { learningRate: 0.16 }, averaging: { algorithm: pairwise, secondMoment: local } }
  - { name: sparse 0.16, run: { optimizer: { learningRate: 0.16 }, averaging: { algorithm: sparse } } }
  - { name: all-reduce 0.16, run: { optimizer: { learningRate: 0.16 }, averaging: { algorithm: all-reduce } } }
