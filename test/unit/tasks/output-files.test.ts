import { chmodSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { writePage } from '../../../src/tasks/output-files.ts'
import { folderWith } from '../../support/data-files.ts'

const withModes = process.platform === 'win32' ? test.skip : test

withModes('a private page that overwrites a public one can be read only by its owner', async t => {
  const path = join(folderWith({ 'report.html': 'a longer, earlier page' }), 'report.html')
  chmodSync(path, 0o644)
  await writePage(path, 'public', { isPrivate: false })
  t.is(statSync(path).mode & 0o777, 0o644)
  await writePage(path, 'private', { isPrivate: true })
  t.is(statSync(path).mode & 0o777, 0o600)
  t.is(readFileSync(path, 'utf8'), 'private')
})
