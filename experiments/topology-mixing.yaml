# How many rounds does each topology need, and does a failed exchange cost one exchange or a whole round?
name: topology-mixing
question: Which topology brings 1,024 peers to consensus in the fewest rounds, with and without failures?
description: >-
  Vectors are averaged without training. Random matching also runs with 16,384 peers.
measure: rounds to consensus
baseline: random matching
seeds: 5
peers: 1024
conditions:
  failed exchanges:
    "0%": { mixing: { failures: 0 } }
    "1%": { mixing: { failures: 0.01 } }
    "10%": { mixing: { failures: 0.1 } }
    "20%": { mixing: { failures: 0.2 } }
# Without seeded matching: it needs as many rounds as random pairs.
arms:
  - name: random matching
    mixing: { topology: random-pairs }
  - name: random matching of 16,384
    peers: 16384
    mixing: { topology: random-pairs }
  - name: one-peer exponential graph
    mixing: { topology: one-peer-exponential }
  - name: static exponential graph
    mixing: { topology: static-exponential }
  - name: hypercube
    mixing: { topology: hypercube }
  - name: random grouping by 32
    mixing: { topology: groups, size: 32 }
  - name: grid of 32 x 32
    mixing: { topology: grid, dimensions: 2 }
  - name: regions with leaders
    mixing: { topology: regions, regions: 32, every: 4 }
  - name: ring
    mixing: { topology: ring }
  - name: star
    mixing: { topology: star }
  - name: complete graph
    mixing: { topology: complete }
