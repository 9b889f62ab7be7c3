import test from 'ava'
import { encodeBase64 } from '../../../../src/core/bytes/base64.ts'
import { SigningKey } from '../../../../src/network/access/signatures.ts'
import { announce, readAnnouncement, verified } from '../../../../src/peer/rounds/announcement.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { folderWith } from '../../../support/data-files.ts'

const key = new SigningKey()
const specification = '{"name":"weekly","version":5}'
const round = { number: 1, run: '1'.repeat(32), specification, addresses: [], deadline: 0, minimum: 1, isOver: false }

test('a round is signed with its specification, also when a later announcement repeats it', async t => {
  const paths = runPaths(folderWith({}))
  for (const changes of [{ round }, {}]) {
    await announce(paths, key, changes)
    t.deepEqual(JSON.parse((await readAnnouncement(paths))!.text).round, round)
  }
})

test('the rounds that 0.6.0 to 0.9.0 announced keep their specification and their text', t => {
  const decoy = '{"version":7}'
  for (const fields of [
    {},
    { specification: decoy, settings: specification },
    { specification: decoy, settings: decoy, canonical: specification },
  ]) {
    const text = JSON.stringify({ sequence: 1, round: { ...round, ...fields }, removed: [] })
    const signature = encodeBase64(key.sign(`murmuration announcement 1\n${text}`))
    t.like(verified({ text, signature }, key.publicKey), { text, round })
  }
})
