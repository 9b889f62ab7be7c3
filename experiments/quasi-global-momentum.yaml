# Lin et al. 2021 (arXiv:2102.04761), in small: MNIST and an MLP stand for CIFAR-10 and ResNet-20, and the rates are not tuned.
# MNIST's files are expected where torchvision.datasets.MNIST(".", download=True) puts them.
# training/skewed-ring.py is the same in plain PyTorch.
name: quasi-global-momentum
question: Which method gives the sites the best models of their own, on a ring with skewed labels?
description: >-
  Sixteen sites on a ring classify MNIST, with labels dealt out by a Dirichlet distribution (alpha 0.1). They gossip after each of
  150 steps. The averaged model, which no site holds, hides how far their own models are apart.
measure: accuracy of the mean site
baseline: local momentum
seeds: 3
samples: 3
peers: 16
test: [MNIST/raw/t10k-images-idx3-ubyte, MNIST/raw/t10k-labels-idx1-ubyte]
run:
  model: { kind: mlp, hidden: [32] }
  data:
    kind: images
    images: MNIST/raw/train-images-idx3-ubyte
    labels: MNIST/raw/train-labels-idx1-ubyte
    partition: dirichlet
    alpha: 0.1
  optimizer: { kind: sgd, momentum: 0, learningRate: 0.1 }
  schedule: { kind: constant }
  gradientClip: 0
  batch: 32
  steps: 150
  evaluation: { every: 1000000000 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 4, timeout: 20 }
# Equal machines, so that every site makes exactly 150 steps.
compute: { base: 100, spread: 0, stragglers: { probability: 0 } }
links: { kind: lan }
arms:
  - name: D-PSGD
    run: { averaging: { algorithm: d-psgd, topology: ring } }
  - name: local momentum
    run:
      averaging: { algorithm: d-psgd, topology: ring }
      optimizer: { momentum: 0.9, learningRate: 0.05 }
  - name: QG momentum
    run:
      averaging: { module: rules/quasi-global-momentum.mjs, every: 1 }
      optimizer: { learningRate: 0.05 }
  - name: D²
    run: { averaging: { module: rules/d2.mjs, every: 1 } }
