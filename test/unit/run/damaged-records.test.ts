import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readRevocations } from '../../../src/run/access/run-key.ts'
import { runPaths } from '../../../src/run/checkpoint/run-directory.ts'
import { readRedaction } from '../../../src/run/own-data/data-record.ts'
import { folderWith } from '../../support/data-files.ts'

/** These records protect a site, so a damaged one must not pass for none. */
const READERS = {
  'own-data.json': readRedaction,
  'revoked.json': (directory: string) => readRevocations(runPaths(directory)),
}

for (const [name, read] of Object.entries(READERS))
  test(`${name} may be missing, but is named if it is damaged or unreadable`, async t => {
    const directory = folderWith({})
    t.is(await read(directory), undefined)
    for (const damaged of ['', '{"run": "a', '{}']) {
      const { message } = await t.throwsAsync(read(folderWith({ [name]: damaged })), { code: 'RECORD_INVALID' })
      t.true(message.includes(`${name} is damaged`))
    }
    mkdirSync(join(directory, name))
    await t.throwsAsync(read(directory), { code: 'STORAGE_FAILED' })
  })
