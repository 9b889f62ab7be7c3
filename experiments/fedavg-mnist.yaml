# The 2NN of McMahan et al. 2017 (arXiv:1602.05629), Table 1, at C = 0.1, E = 1 and B = 10. MNIST's files are expected where
# torchvision.datasets.MNIST(".", download=True) puts them. experiments/README.md says how the learning rates were chosen.
name: fedavg-mnist
question: How many averaging rounds does FedAvg need for 97% on MNIST, and where is gossip after as many examples?
measure: rounds to target accuracy
target: 0.97
stopAtTarget: true
seeds: 3
peers: 100
test: [MNIST/raw/t10k-images-idx3-ubyte, MNIST/raw/t10k-labels-idx1-ubyte]
run:
  model: { kind: mlp, hidden: [200, 200] }
  data:
    kind: images
    images: MNIST/raw/train-images-idx3-ubyte
    labels: MNIST/raw/train-labels-idx1-ubyte
    validation: 0.001
  batch: 10
  steps: 6000 # Six steps of every site are the examples of one averaging round.
  shards: 1
  optimizer: { kind: sgd, momentum: 0, learningRate: 0.2 }
  schedule: { kind: constant }
  gradientClip: 0
arms:
  - { name: FedAvg, fedavg: { share: 0.1, epochs: 1 } }
  - { name: gossip, run: { steps: 600, averaging: { algorithm: pairwise } } }
conditions:
  data:
    alike: {}
    of two digits: { run: { data: { partition: classes, classesPerPartition: 2 } } }
