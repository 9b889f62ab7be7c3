import test from 'ava'
import { gossipsubSettings } from '../../../../src/tasks/demo/gossipsub.ts'

test('the demo averages through gossipsub, unless a setting asks for another algorithm', t => {
  const chosen = (key: string, value: string) => gossipsubSettings([{ key, value, from: '--set' }])[0]?.value
  t.is(chosen('steps', '10'), 'fragments')
  t.is(chosen('averaging.staleness', '{policy: bounded, bound: 3}'), 'fragments')
  t.is(chosen('averaging.topology', 'ring'), 'fragments')
  t.is(chosen('averaging.algorithm', 'pairwise'), undefined)
  t.is(chosen('averaging.codec', 'float16'), undefined)
  t.is(chosen('averaging.module', 'rule.mjs'), undefined)
})
