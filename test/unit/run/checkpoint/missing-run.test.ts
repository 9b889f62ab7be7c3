import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { findEventFiles } from '../../../../src/dashboard/sources/find-event-files.ts'
import { readCheckpoint } from '../../../../src/run/checkpoint/checkpoint.ts'

test('the error for a missing run names those beside it', async t => {
  const folder = mkdtempSync(join(tmpdir(), 'murmur-missing-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const missing = join(folder, 'my-gp')
  await t.throwsAsync(readCheckpoint(missing), { code: 'STORAGE_FAILED', message: /\(ENOENT\)$/ })
  for (const name of ['my-gpt-2', 'my-gpt', 'other']) mkdirSync(join(folder, name))
  for (const name of ['my-gpt-2', 'my-gpt']) writeFileSync(join(folder, name, 'run.yaml'), '')
  const expected = { code: 'STORAGE_FAILED', message: /; the runs beside it are my-gpt, my-gpt-2$/ }
  await t.throwsAsync(readCheckpoint(missing), expected)
  await t.throwsAsync(findEventFiles(missing), expected)
})
