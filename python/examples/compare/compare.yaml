name: compare
question: What does gossip do to my model?
command: python train.py
baseline: all-reduce
seeds: 3
samples: 10
peers: 2
run: { steps: 200 }
links: { kind: uniform, latency: 25, up: 100, down: 100 }
environment: { LEARNING_RATE: 0.001 }
arms:
  - name: gossip
  - name: all-reduce
    run: { averaging: { algorithm: all-reduce } }
  - name: local SGD
    run: { averaging: { algorithm: local-sgd, every: 20 } }
  - name: DiLoCo
    run: { averaging: { algorithm: diloco, every: 20 } }
  - name: alone with all data
    peers: 1
    run: { steps: 400 }
