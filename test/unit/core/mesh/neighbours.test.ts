import test from 'ava'
import { neighboursOf } from '../../../../src/core/mesh/neighbours.ts'

const ids = Array.from({ length: 256 }, (_, i) => `peer-${i}`)
const graphOf = (peers: string[]) =>
  new Map(
    peers.map(id => [
      id,
      neighboursOf(
        id,
        peers.filter(each => each !== id),
      ),
    ]),
  )
const graph = graphOf(ids)

test('each of 256 peers has at most nine neighbours, and reaches all others in five hops', t => {
  for (const [id, near] of graph) {
    let reached = new Set([id])
    for (let hop = 0; hop < 5; hop++) reached = new Set([...reached].flatMap(each => [each, ...graph.get(each)!]))
    t.true(near.length <= 9 && reached.size === 256, id)
  }
})

test('a peer that leaves changes the neighbours of only those that had it', t => {
  for (const [id, near] of graphOf(ids.slice(1)))
    if (!graph.get(id)!.includes(ids[0]!)) t.deepEqual(near, graph.get(id)!)
})
