import { mkdtempSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { hashFile } from '../../../../src/core/files/hash-file.ts'
import { runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { openNamedTokenizer } from '../../../../src/run/model/run-tokenizer.ts'
import { convertedFolder } from '../../../../src/run/model-files/converted-folder.ts'
import { identifyModels } from '../../../../src/run/model-files/identify-models.ts'
import { ModelCache } from '../../../../src/run/model-files/model-cache.ts'
import { fetchOwnModels } from '../../../../src/run/model-files/own-models.ts'
import { parseSpecification } from '../../../../src/run/specification/parse.ts'
import { filesIn, MockHub, REPOSITORY } from '../../../support/mock-hub.ts'
import { tinyModelFolder } from '../../../support/tiny-model-folder.ts'
import { processFolder } from '../../../support/tiny-text.ts'
import { FIRST_FREE, tokenFolder } from '../../../support/token-folders.ts'

const root = processFolder()
const newFolder = (): string => mkdtempSync(join(root, 'f-'))
const signal = new AbortController().signal

test('a folder is converted again only if it has changed, or its copy is damaged', async t => {
  const [folder, cache] = [await tinyModelFolder(t), new ModelCache(newFolder())]
  let conversions = 0
  const convert = () => convertedFolder(folder, cache, { signal, onProgress: () => conversions++ })
  const first = await convert()
  t.deepEqual([await convert(), conversions], [first, 1])
  truncateSync((await cache.find(first))!, 100)
  t.deepEqual([await convert(), conversions], [first, 2])
  writeFileSync(join(folder, 'chat_template.jinja'), 'another')
  t.not((await convert()).sha256, first.sha256)
})

test("a run of an earlier release goes on with a folder's bare tokenizer.json", async t => {
  const [folder, directory] = [await tokenFolder({ 'added_tokens.json': { '<case>': FIRST_FREE } }), newFolder()]
  const naming = (sha256?: string): string => JSON.stringify({ data: { tokenizer: { file: folder, sha256 } } })
  const vocabulary = async (): Promise<number | undefined> => {
    const { data } = await fetchOwnModels(parseSpecification(naming()), { directory }, { signal })
    return data.kind === 'text' ? (await openNamedTokenizer(data.tokenizer, '.')).vocabulary : undefined
  }
  t.is(await vocabulary(), FIRST_FREE + 1)
  writeFileSync(runPaths(directory).specification, naming(await hashFile(join(folder, 'tokenizer.json'), signal)))
  t.is(await vocabulary(), FIRST_FREE)
})

test("names in a peer's run.yaml are neither downloaded nor opened", async t => {
  const folder = await tinyModelFolder(t)
  const hub = await MockHub.start(t, filesIn(folder))
  const { identity, specification: path } = runPaths(newFolder())
  writeFileSync(identity, '')
  const fetch = (settings: object, overrides: { key: string; value: string; from: string }[] = []) => {
    const given = parseSpecification(JSON.stringify(settings), { overrides })
    return fetchOwnModels(given, { path, overrides }, { signal, env: hub.machine() }, new ModelCache(newFolder()))
  }
  const content = await convertedFolder(folder, new ModelCache(newFolder()), { signal })
  for (const teacher of [REPOSITORY, folder].flatMap(file => [{ file }, { file, ...content }])) {
    await t.throwsAsync(fetch({ teacher }), { code: 'MODEL_MISSING' })
  }
  await fetch({ data: { tokenizer: { file: REPOSITORY } } })
  t.is(hub.requests.length, 0)
  t.like(await fetch({}, [{ key: 'teacher', value: REPOSITORY, from: '--set' }]), { teacher: content })
})

test('a base that is named without its owner gets a hint, and a missing file gets none', async t => {
  const identify = (base: string) =>
    identifyModels(parseSpecification(JSON.stringify({ base })), newFolder(), new ModelCache(newFolder()), signal)
  await t.throwsAsync(identify('distilgpt2'), { code: 'MODEL_MISSING', message: /as in <owner>\/distilgpt2$/ })
  await t.throwsAsync(identify('small.gguf'), { code: 'MODEL_MISSING', message: /small\.gguf$/ })
})
