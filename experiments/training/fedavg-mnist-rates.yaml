# Chooses the learning rates of the built-in fedavg-mnist: with another seed, on held-out training images, and without the test set.
name: fedavg-mnist-rates
question: Which learning rate suits FedAvg and gossip on MNIST?
measure: accuracy
seeds: [1000]
samples: 1
peers: 100
run:
  model: { kind: mlp, hidden: [200, 200] }
  data: { kind: images, images: MNIST/raw/train-images-idx3-ubyte, labels: MNIST/raw/train-labels-idx1-ubyte }
  batch: 10
  steps: 216 # 40 averaging rounds
  shards: 1
  optimizer: { kind: sgd, momentum: 0 }
  schedule: { kind: constant }
  gradientClip: 0
  evaluation: { batches: 300 }
arms:
  - { name: FedAvg, fedavg: { share: 0.1, epochs: 1 } }
  - { name: gossip, run: { steps: 60, averaging: { algorithm: pairwise } } }
conditions:
  data:
    alike: {}
    of two digits: { run: { data: { partition: classes, classesPerPartition: 2 } } }
  rate:
    "0.05": { run: { optimizer: { learningRate: 0.05 } } }
    "0.1": { run: { optimizer: { learningRate: 0.1 } } }
    "0.2": { run: { optimizer: { learningRate: 0.2 } } }
    "0.4": { run: { optimizer: { learningRate: 0.4 } } }
