import test from 'ava'
import { createAverager } from '../../../../src/exchange/algorithms/registry.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'

const runOf = (algorithm: string, topology: unknown) =>
  parseSpecification(JSON.stringify({ averaging: { algorithm, topology } }))

for (const algorithm of ['pairwise', 'sparta', 'push-sum', 'fragments'] as const)
  test(`under ${algorithm}, a topology's plain name is its kind`, t => {
    for (const kind of ['ring', 'torus', 'random-neighbours'])
      t.is(runId(runOf(algorithm, kind)), runId(runOf(algorithm, { kind })))
    t.notThrows(() => createAverager({ algorithm, topology: 'ring' }))
    t.throws(() => runOf(algorithm, 'rign'), {
      message: /`averaging.topology` to be one of .*ring, .* a mapping with the key `kind`, got "rign"/,
    })
    t.throws(() => runOf(algorithm, { kind: 'random-neighbours', degree: 0 }), {
      message: /`averaging.topology.degree` to be an integer >= 1/,
    })
  })

test('a run of fragments without a topology has no such key, so that stored runs keep their id', t => {
  t.false('topology' in runOf('fragments', undefined).averaging)
})
