import { join } from 'node:path'
import test from 'ava'
import { readStarts } from '../../../../src/experiment/real/site-starts.ts'
import { folderWith } from '../../../support/data-files.ts'

const start = JSON.stringify({ parameters: 3, checksum: 'ab', examples: 7 })

test('a site without a note of its start is left out of the comparison', async t => {
  t.deepEqual(await readStarts([folderWith({ 'start.json': start }), folderWith({})]), {
    start: { parameters: 3, checksum: 'ab' },
    data: {
      sites: [
        { site: 0, examples: 7 },
        { site: 1, examples: undefined },
      ],
    },
  })
})

test('a damaged note is named, because the arms could then start from different weights unnoticed', async t => {
  for (const damaged of [start.slice(0, 20), '{}']) {
    const folder = folderWith({ 'start.json': damaged })
    const { message } = await t.throwsAsync(readStarts([folder]), { code: 'RECORD_INVALID' })
    t.true(message.startsWith(join(folder, 'start.json')))
  }
})
