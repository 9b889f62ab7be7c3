import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { findTextFiles } from '../../../src/compute/data/text-input.ts'
import { runPaths } from '../../../src/run/checkpoint/run-directory.ts'
import { mayReadOtherText } from '../../../src/run/migrations/changed-text.ts'
import { type TextChange, textChangeOf } from '../../../src/run/migrations/own-data.ts'
import { recordData } from '../../../src/run/own-data/confirm-text.ts'
import { readDataRecord, readRedaction, writeDataRecord } from '../../../src/run/own-data/data-record.ts'
import { parseCanonical } from '../../../src/run/specification/canonical.ts'
import { parseSpecification } from '../../../src/run/specification/parse.ts'
import { canonicalJson, canonicalSpecification, idOfCanonical, runId } from '../../../src/run/specification/run-id.ts'
import { folderWith } from '../../support/data-files.ts'

const CLEAN = 'The parcel left the depot.\n'.repeat(3000)

test('only files that every reader took as they are go without a question', async t => {
  const asks = async (change: TextChange, files: Record<string, string>, isInPlace = true): Promise<boolean> =>
    await mayReadOtherText(change, await findTextFiles({ paths: [folderWith(files)], directory: '.' }, {}), isInPlace)
  for (const [files, any, lineEnds] of [
    [{ 'a.txt': CLEAN, 'b.md': 'b', 'empty.txt': '' }, false, false],
    [{ 'a.txt': `${CLEAN}late\r\n` }, true, true],
    [{ 'a.txt': `${CLEAN}late\r\n`, 'b.txt': 'early\r\n' }, true, false],
    [{ 'a.csv': 'text\na\n' }, true, false],
    [{ 'a.txt': 'a', 'b.bin': '\0\0\0' }, true, false],
    [{ 'bus.txt': 'a', 'train.txt': 'b' }, true, false],
  ] as const)
    t.deepEqual([await asks('any', files), await asks('line-ends', files)], [any, lineEnds], Object.keys(files).join())
  t.false(await asks('line-ends', { 'a.txt': `${CLEAN}late\r\n` }, false))
})

test("an old data record keeps its redaction and its open question when it is written in today's version", async t => {
  const redaction = { replace: true }
  for (const [version, reader, change] of [
    [1, undefined, 'any'],
    [3, undefined, 'any'],
    [4, 5, 'any'],
    [4, undefined, 'line-ends'],
    [5, undefined, 'conversations'],
    [6, undefined, undefined],
  ] as const) {
    const directory = folderWith({})
    const path = join(directory, 'own-data.json')
    writeFileSync(path, JSON.stringify({ version, directory, run: 'a', reading: { reader, redaction } }))
    await writeDataRecord(directory, (await readDataRecord(directory, 'a'))!)
    t.like(JSON.parse(readFileSync(path, 'utf8')), { version: 6, unconfirmed: change, reading: { redaction } })
  }
})

test('a site that only keeps the model for a while still redacts afterwards', async t => {
  const [paths, run] = [runPaths(folderWith({})), parseSpecification('')]
  const start = { trains: false, isAgreed: false }
  await recordData(paths, run, { reading: { redaction: { replace: true } } }, start)
  await recordData(paths, run, {}, start)
  t.like(await readRedaction(paths.root), { replace: true })
})

test('a stored run with a reader or without paths keeps its id, but a file with them is refused', t => {
  const today = JSON.parse(canonicalSpecification(parseSpecification('')))
  const stored = (data: object): string => canonicalJson({ ...today, version: 8, data: { ...today.data, ...data } })
  const [withReader, withoutPaths] = [stored({ reader: 3 }), stored({ paths: [] })]
  for (const text of [withReader, withoutPaths]) t.is(runId(parseCanonical(text)), idOfCanonical(text))
  t.like(parseCanonical(withoutPaths), { data: { paths: ['own:documents'] } })
  t.is(textChangeOf({ unconfirmed: 'line-ends' }, withReader), 'any')
  t.is(textChangeOf({}, withReader), undefined)
  t.throws(() => parseSpecification('data: {reader: 3}'), { message: /`data\.reader`/ })
  t.throws(() => parseSpecification('data: {paths: []}'), { message: /`data\.paths` .*remove it .* --data/ })
})
