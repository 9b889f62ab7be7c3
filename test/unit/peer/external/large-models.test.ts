import test from 'ava'
import type { TelemetryEvent } from '../../../../src/core/events/telemetry.ts'
import { layoutEvenly } from '../../../../src/core/model/layout.ts'
import { takeAll } from '../../../../src/peer/ending/shard-group-mean.ts'
import { MemoryNeed } from '../../../../src/peer/external/memory-need.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'

const { signal } = new AbortController()
const layout = layoutEvenly([{ name: 'w', part: 'model', shape: [7e9] }], 'auto')
const specification = parseSpecification('averaging: { algorithm: sparse }')

test('a peer states what 7 B parameters need, and refuses them on a small machine', t => {
  const events: TelemetryEvent[] = []
  const need = (memory: number, computesOnCpu = false) =>
    new MemoryNeed(
      { record: event => void events.push(event) },
      { specification, layout, computesOnCpu, free: { memory, disk: 1e11 } },
    )
  t.throws(() => need(32e9), { code: 'USAGE', message: /needs at least 46 GB .* 32 GB are free.*pairwise/ })
  t.throws(() => need(50e9).add(5e9), { message: /at least 51 GB/ })
  t.throws(() => need(50e9, true), { message: /at least 88 GB/ })
  need(50e9).announce()
  t.like(events, [
    { detail: 'this peer needs about 46.2 GB of memory and up to 140 GB of disk' },
    { reason: 'disk-short' },
  ])
})

test('a final mean counts only if every piece has it, and only for the sites in all of them', async t => {
  const take = (...pieces: [outcome: 'ok' | 'timed-out' | 'no-partner', members: string][]) =>
    takeAll(
      pieces.map(([outcome, ids]) => ({
        isPiece: true,
        take: async () => ({ outcome, members: [...ids], peers: ids.length, distance: 0 }),
      })),
      new Float32Array(),
      { furthest: 1, weight: undefined },
      signal,
    )
  for (const failure of ['timed-out', 'no-partner'] as const)
    t.deepEqual(await take(['ok', 'ab'], [failure, '']), { taken: [], failure })
  t.deepEqual((await take(['ok', 'abc'], ['ok', 'ab'])).taken[0]!.members, ['a', 'b'])
})
