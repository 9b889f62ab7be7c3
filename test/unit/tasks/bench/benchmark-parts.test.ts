import test from 'ava'
import { benchmarkParts } from '../../../../src/tasks/bench/benchmark-parts.ts'

const { signal } = new AbortController()

for (const links of [undefined, { bandwidth: 1000, latency: 1 }]) {
  test(`stages are timed beside whole models, on ${links ? 'modelled' : 'real'} links`, async t => {
    const result = await benchmarkParts(
      { division: { kind: 'stage', count: 2 }, peers: 2, preset: 'tiny', links },
      signal,
    )
    const { stages, peers, fractionOfIdeal, bytesPerToken, callMs } = result
    t.deepEqual([stages, peers], [2, 2])
    t.true(fractionOfIdeal > 0)
    // Twice around: int8 there, float16 back, 32 values a token; and headers, which count much for so few.
    t.true(bytesPerToken > 2 * 3 * 32 && bytesPerToken < 2 * 2 * 3 * 32, `${bytesPerToken}`)
    t.true(callMs.p50 > 0 && callMs.p95 >= callMs.p50)
  })
}
