import test from 'ava'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const parse = (more: object) => parseSpecification(JSON.stringify({ heartbeat: { scope: 'neighbours' }, ...more }))

test('heartbeats among neighbours are refused where peers have to know the whole swarm', t => {
  t.is(parse({}).heartbeat.scope, 'neighbours')
  t.false('scope' in parse({ heartbeat: {} }).heartbeat)
  for (const more of [
    { tokens: 100_000 },
    { stages: 2 },
    { averaging: { algorithm: 'choco' } },
    { averaging: { topology: { kind: 'ring' } } },
  ]) {
    t.throws(() => parse(more), { message: /heartbeat.scope.*needs every peer to know all others/ })
  }
})
