import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { DistinctDetails } from '../../../../src/compute/data/personal/distinct-details.ts'
import { confirmExposure } from '../../../../src/run/own-data/confirm-exposure.ts'
import type { Exposure } from '../../../../src/run/own-data/consent-gate.ts'
import { acceptPending, hasPending } from '../../../../src/run/own-data/consent-record.ts'
import { folderWith, inputs } from '../../../support/data-files.ts'

function exposing(values: readonly string[]): Exposure {
  const details = new DistinctDetails()
  for (const text of values) details.add({ kind: 'mail', text, start: 0, end: text.length }, { path: 'a.txt' })
  return { audience: 'invited', inFiles: details.list() }
}

const asks = (message: RegExp) => ({ code: 'ANSWER_NEEDED', message })

test("a service's --no-redact answers once, and `accept` agrees only to what was shown", async t => {
  const root = folderWith({})
  const round = async (...values: string[]) =>
    await (await confirmExposure(root, exposing(values), { keepsDetails: true, isUnattended: true }))()
  await round()
  await t.throwsAsync(round('a'), asks(/1 e-mail address .*murmur accept.*add --redact$/))
  t.regex((await acceptPending(root))!, /1 e-mail address /)
  await round('a')
  await t.throwsAsync(round('a', 'b', 'b'), asks(/new personal details: 2 e-mail addresses/))
  t.true(hasPending(root))
  await round('a')
  t.is(await acceptPending(root), undefined)
})

test('a repeated --no-redact covers only the details that a question has shown', async t => {
  const root = folderWith({})
  const start = async (...values: string[]) =>
    await (await confirmExposure(root, exposing(values), { keepsDetails: true }))()
  await start('a')
  await start('a')
  await t.throwsAsync(start('a', 'b'), asks(/new personal details: 1 e-mail.*earlier --no-redact.*add --no-redact$/))
  await t.throwsAsync(start('a', 'b', 'c'), asks(/new personal details: 2 e-mail/))
  await t.notThrowsAsync(start('a', 'b', 'c'))
  t.false(hasPending(root))
})

test('an answer about files does not cover settings, and one about a base no wider audience', async t => {
  const root = folderWith({})
  const { inFiles = [] } = exposing(['a'])
  const models = [{ name: 'base', sharedWith: 'nobody', hash: 'ab' }] as const
  const exposure = { audience: 'invited', inFiles, models } as const
  await (await confirmExposure(root, exposure, { keepsDetails: true, shareModel: true }))()
  await confirmExposure(root, exposure, {})
  await t.throwsAsync(confirmExposure(root, { ...exposure, inSettings: inFiles }, {}), asks(/^The run's settings/))
  await t.throwsAsync(confirmExposure(root, { ...exposure, audience: 'anyone' }, {}), asks(/^The model in base/))
})

test('a new detail is noticed behind more than are told apart', async t => {
  const [root, many] = [folderWith({}), Array.from({ length: 50_010 }, (_, i) => `${i}`)]
  const exposure = exposing(many)
  t.is(exposure.inFiles!.length, 50_001)
  await (await confirmExposure(root, exposure, { keepsDetails: true }))()
  await t.throwsAsync(confirmExposure(root, exposing([...many, 'new']), {}), asks(/new personal details/))
})

test('a --no-redact of 0.10.0 covers the files that were shared under it, and no others', async t => {
  const root = folderWith({})
  cpSync(join(inputs, '../stored/22090865/lora-a'), root, { recursive: true })
  const { fingerprint } = JSON.parse(readFileSync(join(root, 'own-data.json'), 'utf8'))
  await confirmExposure(root, exposing(['a']), { fingerprint })
  const edited = { fingerprint: { ...fingerprint, content: 'other' } }
  await t.throwsAsync(confirmExposure(root, exposing(['a']), edited), asks(/personal details/))
})
