import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { readIdx } from '../../../../../src/compute/data/images/idx.ts'
import { idx } from '../../../../../src/experiment/simulation/drawn-digits.ts'
import { folderWith } from '../../../../support/data-files.ts'

test('a large IDX file is in memory once, and is read again when it has changed', async t => {
  const filled = (value: number) => idx([5_000_000], new Uint8Array(5_000_000).fill(value))
  const folder = folderWith({ large: filled(1) })
  const first = readIdx('large', 1, folder)
  t.true(readIdx('large', 1, folder).values.buffer === first.values.buffer)
  await setTimeout(50) // the file system's clock is coarse
  writeFileSync(join(folder, 'large'), filled(2))
  t.deepEqual([first.values[0], readIdx('large', 1, folder).values[0]], [1, 2])
})
