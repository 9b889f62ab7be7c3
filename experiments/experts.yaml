# Claim: a model whose sequences each take one of four experts has at most the loss of the dense model at equal tokens, though
# less than half of its parameters are averaged by all peers. A step computes the same graph and takes the same time.
name: experts
question: Do experts, one at each peer, lower the loss at equal tokens?
description: >-
  Four peers with the same dense GPT, against four peers that each host the feed-forward layers for one cluster of the text. Peers
  average everything else. The clusters are found without labels, and the first 32 tokens of a sequence choose its expert, in
  training and in evaluation.
measure: loss at equal tokens
baseline: dense
seeds: 5
samples: 10
peers: 4
run:
  model: { layers: 2, width: 64, heads: 4, context: 128 }
  batch: 4
  steps: 500
  averaging: { every: 20 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 10 }
compute: { base: 100 }
links: { kind: wan }
arms:
  - name: dense
  - name: experts
    run: { model: { experts: 4 } }
