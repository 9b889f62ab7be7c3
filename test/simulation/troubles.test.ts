import test from 'ava'
import { ALGORITHMS, judgeTroubles } from '../lives/learning/troubles.ts'

for (const algorithm of ALGORITHMS)
  for (const length of ['time', 'steps'] as const)
    test.serial(`under ${algorithm}, a run of ${length} names a site whose own class is lost`, async t => {
      const { lines, findings } = await judgeTroubles(algorithm, length)
      t.log(lines)
      t.deepEqual(findings, [])
    })
