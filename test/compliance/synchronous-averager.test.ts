import { allReduce } from '../../src/exchange/algorithms/all-reduce.ts'
import { choco } from '../../src/exchange/algorithms/choco.ts'
import { dPsgd } from '../../src/exchange/algorithms/d-psgd.ts'
import { diloco } from '../../src/exchange/algorithms/diloco.ts'
import { localSgd } from '../../src/exchange/algorithms/local-sgd.ts'
import { moshpit } from '../../src/exchange/algorithms/moshpit.ts'
import { noloco } from '../../src/exchange/algorithms/noloco.ts'
import { synchronousSuite } from './synchronous-averager.ts'

synchronousSuite('local SGD', () => localSgd({ every: 10, timeout: 20 }), { exact: true })
for (const init of [{ codec: 'int8' }, { compressor: 'top-k' }] as const) {
  const name = Object.values(init).join()
  const exact = { exact: true, toTheBit: true } // peers that begin apart have no reference, and send all
  synchronousSuite(`local SGD, ${name}`, () => localSgd({ every: 10, timeout: 20, ...init }), exact)
  synchronousSuite(`DiLoCo, ${name}`, () => diloco({ every: 10, timeout: 20, ...init }), exact)
}
synchronousSuite('Moshpit, int8', () => moshpit({ every: 10, timeout: 20, groupSize: 2, codec: 'int8' }), {
  exact: false,
})
synchronousSuite('DiLoCo', () => diloco({ every: 10, timeout: 20 }), { exact: false })
synchronousSuite('all-reduce', () => allReduce({ every: 10, timeout: 20 }), { exact: true })
synchronousSuite('NoLoCo', () => noloco({ every: 10, timeout: 20, aggregation: 'mean' }), {
  exact: false,
  toTheBit: true,
})
synchronousSuite('NoLoCo, int8', () => noloco({ every: 10, timeout: 20, codec: 'int8', aggregation: 'mean' }), {
  exact: false,
  toTheBit: true,
})
synchronousSuite('Moshpit', () => moshpit({ every: 10, timeout: 20, groupSize: 2 }), { exact: false })
synchronousSuite('Moshpit, grid', () => moshpit({ every: 10, timeout: 20, groupSize: 2, grid: true }), { exact: false })
for (const topology of [
  'ring',
  'star',
  'complete',
  'static-exponential',
  'one-peer-exponential',
  'matching',
] as const) {
  synchronousSuite(`D-PSGD, ${topology}`, () => dPsgd({ every: 10, timeout: 20, topology }), {
    exact: false,
    toTheBit: true,
  })
}
for (const compressor of ['top-k', 'random-k'] as const) {
  const settings = { every: 10, timeout: 20, gamma: 0.5, fraction: 0.1, compressor, aggregation: 'mean' } as const
  synchronousSuite(`CHOCO, ${compressor}`, () => choco(settings), { exact: false, toTheBit: true })
}
