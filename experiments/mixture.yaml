# Claim: where each expert is trained by one peer and copied by the others now and then, the loss is at most 0.01 nats above that of
# peers that train all experts and average everything, for at most a third of the bytes.
name: mixture
question: Does training each expert at one peer cost loss, against averaging all of them?
description: >-
  Four peers with a GPT whose layers choose one of eight experts for every token, on Moby-Dick. Half of the feed-forward units are shared
  by all tokens. In one arm all peers train all experts and average everything. In the next each trains two experts; every 25 steps it
  updates its copies of the others, and sends their gradients back. It averages less often, to stay within a third of the bytes. Two
  arms do without that feedback, or without shared units. The dense GPT computes as much for a token.
measure: loss at equal tokens
baseline: averaged
margin: 0.01
seeds: 5
samples: 4
peers: 4
run:
  model: { layers: 2, width: 64, heads: 4, context: 128 }
  data: { partitions: 4 }
  batch: 4
  steps: 1000
  # An exchange takes a few steps of two peers. The averaged arm keeps up with nine shards at this pace, but not with 17.
  averaging: { every: 40 }
  evaluation: { every: 1000000000, batches: 32 }
  checkpoint: { every: 1000000000 }
  heartbeat: { interval: 5, timeout: 20 }
compute: { base: 400 }
links: { kind: wan }
arms:
  - name: averaged
    run: { model: { experts: 8, route: token, copyEvery: 0 } }
  - name: copied
    run: { model: { experts: 8, route: token }, averaging: { every: 53 } }
  - name: copied, no feedback
    run: { model: { experts: 8, route: token, feedback: false, copyShare: 1 } }
  - name: copied, no shared units
    run: { model: { experts: 8, route: token, shared: 0 }, averaging: { every: 53 } }
  - name: dense
