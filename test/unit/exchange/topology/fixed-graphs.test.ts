import test from 'ava'
import { createAverager } from '../../../../src/exchange/algorithms/registry.ts'
import type { Sharing } from '../../../../src/exchange/topology/mixing.ts'
import { spectralGap } from '../../../../src/exchange/topology/spectral-gap.ts'
import { createTopology } from '../../../../src/exchange/topology/topologies.ts'

const graph = (init: Parameters<typeof createTopology>[0], length: number) =>
  createTopology(init).mixing(
    Array.from({ length }, (_, i) => `${i}`),
    0,
  ) as Sharing

const path = { kind: 'edges' as const, edges: [0, 1, 2, 2].map(node => [node, node + 1]) }

test('spectral gaps equal their closed forms', t => {
  const wave = (n: number) => 1 - Math.cos((2 * Math.PI) / n)
  for (const [init, peers, gap] of [
    ['ring', 1, 1],
    ['ring', 3, 1],
    ['ring', 300, (2 / 3) * wave(300)],
    ['star', 12, 1 / 12],
    ['static-exponential', 16, 2 / 5],
    ['torus', 20, (2 / 5) * wave(5)],
    ['torus', 7, (2 / 3) * wave(7)],
    [path, 4, (2 / 3) * wave(8)],
  ] as const) {
    const found = spectralGap(graph(init, peers))
    t.true(Math.abs(found / gap - 1) < 1e-6, `${JSON.stringify(init)} of ${peers}: ${found} for ${gap}`)
  }
})

test('a random regular graph is regular and connected at any size, and an expander that its seed chooses', t => {
  for (const degree of [3, 4, 7]) {
    for (let peers = 1; peers <= 21; peers++) {
      const found = graph({ kind: 'random-regular', degree }, peers)
      const most = Math.min(degree, peers - 1)
      t.deepEqual(found.shares.map(({ length }) => length).sort(), [
        most - ((most * peers) % 2),
        ...Array(peers - 1).fill(most),
      ])
      t.true(spectralGap(found) > 0.01)
    }
  }
  t.true(spectralGap(graph('random-regular', 200)) > 0.09)
  t.deepEqual(graph('random-regular', 20), graph({ kind: 'random-regular', seed: 0 }, 20))
  t.notDeepEqual(graph('random-regular', 20), graph({ kind: 'random-regular', seed: 1 }, 20))
})

test('a wrong graph is refused with its cause', t => {
  t.throws(() => graph(path, 5), { message: 'The edge list connects 4 peers, but there are 5' })
  for (const [topology, message] of [
    [{ edges: [[1, 2]] }, /numbered from 0, got no edge for peer 0$/],
    [
      {
        edges: [
          [0, 1],
          [0, 3],
        ],
      },
      /got no edge for peer 2$/,
    ],
    [
      {
        edges: [
          [0, 1],
          [2, 3],
        ],
      },
      /got no path from peer 0 to peer 2$/,
    ],
    [{ edges: [[0, -1]] }, /topology.edges.*integer >= 0/],
    [{ edges: [[0, 1, 0.5]] }, /topology.edges.*a list of 2/],
    [{ kind: 'edges' }, /`topology.edges` to be a list/],
    [{ kind: 'random-regular', degre: 3 }, /did you mean `topology.degree`/],
    ['tours', /one of ring, .*torus, random-regular, random-neighbours, or a mapping/],
  ] as const)
    t.throws(() => createAverager({ algorithm: 'd-psgd', topology } as never), { message })
})
