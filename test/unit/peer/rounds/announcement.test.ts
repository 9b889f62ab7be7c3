import test from 'ava'
import { encodeBase64 } from '../../../../src/core/base64.ts'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { announce, readAnnouncement, verified } from '../../../../src/peer/rounds/announcement.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { folderWith } from '../../../support/data-files.ts'

const key = new SigningKey()
const specification = '{"name":"weekly","version":5}'
const round = { number: 1, run: '1'.repeat(32), specification, addresses: [], deadline: 0, minimum: 1, isOver: false }

test('sites of 0.6.0 and 0.7.0 find a format that is too new for them in every announced round', async t => {
  const paths = runPaths(folderWith({}))
  for (const changes of [{ round }, {}]) {
    await announce(paths, key, changes)
    const announcement = (await readAnnouncement(paths))!
    t.is(announcement.round?.specification, specification)
    // Release 0.6.0 reads the first field, and 0.7.0 the second. Neither reads formats above 6.
    const signed = JSON.parse(announcement.text).round
    t.deepEqual([signed.specification, signed.settings], ['{"version":7}', '{"version":7}'])
  }
})

test('the rounds that 0.6.0 and 0.7.0 announced keep their specification', t => {
  for (const fields of [{}, { specification: '{"version":6}', settings: specification }]) {
    const text = JSON.stringify({ sequence: 1, round: { ...round, ...fields }, removed: [] })
    const signature = encodeBase64(key.sign(`murmuration announcement 1\n${text}`))
    t.is(verified({ text, signature }, key.publicKey)?.round?.specification, specification)
  }
})
