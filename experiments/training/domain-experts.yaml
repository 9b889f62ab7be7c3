# domain-texts.ts writes the text to runs/domains. Run both from the repository's root.
name: domain-experts
question: With a domain at each peer and a slow link, do pinned experts learn more than a dense model?
description: >-
  Four peers train a GPT on a novel, plays, questions to a bank and descriptions of products and places. A peer of a dense model has
  one of these texts. An expert's host trains on the sequences that the router assigns to its expert, which are mostly of one text.
  A link needs 50 steps to send one byte for each parameter of the dense model. All arms have the default optimizer and learning rate.
measure: loss at equal tokens
baseline: dense, pairwise
seeds: 3
samples: 10
peers: 4
run:
  model: { layers: 2, width: 48, heads: 2, context: 64 }
  data: { paths: [runs/domains], format: text, partition: document, partitions: 4 }
  batch: 4
  steps: 500
  sites: {}
  evaluation: { every: 1000000000, batches: 48 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 2, timeout: 20 }
compute: { base: 100, stragglers: { probability: 0 } }
links: { kind: relative, stepsToSendInt8Model: 50 }
arms:
  - name: dense, pairwise
    run: { averaging: { algorithm: pairwise, secondMoment: local } }
  - name: dense, sparse
    run: { averaging: { algorithm: sparse } }
  - name: experts, pairwise
    run:
      model: { experts: 4 }
      # The router numbers its clusters freely, so each host finds its text in the whole corpus.
      data: { partitions: 1 }
      averaging: { algorithm: pairwise, secondMoment: local }
  # A control, since an expert's host sees some text of other domains: here every peer has all four.
  - name: dense, mixed text
    run:
      data: { partition: iid }
      averaging: { algorithm: pairwise, secondMoment: local }
