import test from 'ava'
import { benchmarkExchange } from '../../../../src/tasks/bench/benchmark-exchange.ts'

test('pairs, then all peers by pairs and in one group, are timed beside bare connections', async t => {
  const times = await benchmarkExchange({ parameters: 1000, peers: 4, codec: 'int8' }, new AbortController().signal)
  const { pairMs, allMs, groupMs, bareMs, fraction } = times
  t.true(pairMs > 0 && allMs > pairMs && groupMs > 0 && bareMs > 0)
  t.is(fraction, bareMs / pairMs)
})

test('a signal ends it', async t => {
  const init = { parameters: 1000, peers: 2, codec: 'float32' } as const
  await t.throwsAsync(benchmarkExchange(init, AbortSignal.abort(new Error('enough'))), { message: 'enough' })
})

test('more than the memory holds is refused before a process starts', async t => {
  const init = { parameters: 1e12, peers: 2, codec: 'int8' } as const
  await t.throwsAsync(benchmarkExchange(init, new AbortController().signal), { code: 'USAGE', message: /need 88 TB/ })
})
